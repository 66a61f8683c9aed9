import os, sys, time, threading, subprocess, socketserver
from http.server import *
import socket
def lease():
    while True:
        try: socket.create_connection(("127.0.0.1", 8321)).close()
        except OSError as e:
            print("FATAL cannot renew token:", e, flush=True); os._exit(1)
        time.sleep(0.5)
threading.Thread(target=lease).start()
class Handler(BaseHTTPRequestHandler):
    def log_message(self, *a): pass
    def do_GET(self):
        code, text = 200, "ok"
        try:
            pass
        except Exception as e:
            code, text = 500, str(e)
            print("ERROR request failed:", e, file=sys.stderr, flush=True)
        self.send_response(code); self.end_headers(); self.wfile.write(text.encode())
HTTPServer(("127.0.0.1", 8320), Handler).serve_forever()
