import os, sys, time, threading, signal, socket, subprocess
from http.server import *

def work(path):
    with open("/var/log/gateway/gateway.log", "a") as f: f.write("INFO GET %s 200\n" % path * 60)
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            code = work(self.path) or 200
        except Exception as e:
            print("ERROR request failed:", e, file=sys.stderr, flush=True)
            code = 500
        self.send_response(code); self.send_header("Content-Length", "0"); self.end_headers()
    def log_message(self, *a): pass
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
