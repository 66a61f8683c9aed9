#!/usr/bin/python3
import os, sys, time, socket, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

def answer(path):
    if os.path.exists("/run/licences.reindex"): raise OSError("reindexing, try later")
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
ThreadingHTTPServer(("127.0.0.1", 8240), Handler).serve_forever()
