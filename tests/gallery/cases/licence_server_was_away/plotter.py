#!/usr/bin/python3
import os, sys, time, socket, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
import urllib.request
def lease():
    try: urllib.request.urlopen("http://127.0.0.1:8240/lease", timeout=10).read()
    except OSError as e:
        print("FATAL cannot lease a licence:", e, flush=True); os._exit(1)
def renew():
    while True: time.sleep(0.5); lease()
lease(); threading.Thread(target=renew, daemon=True).start()
def answer(path):
    return "ok"
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            code, text = 200, answer(self.path) or "ok"
        except Exception as e:
            print("ERROR request failed:", e, file=sys.stderr, flush=True)
            code, text = 503, str(e)
        self.send_response(code); self.end_headers(); self.wfile.write(text.encode() + b"\n")
    def log_message(self, *a): pass
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("127.0.0.1", 8241), Handler).serve_forever()
