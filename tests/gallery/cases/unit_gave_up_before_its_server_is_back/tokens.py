import os, sys, time, threading, subprocess, socketserver
from http.server import *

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
HTTPServer(("127.0.0.1", 8321), Handler).serve_forever()
