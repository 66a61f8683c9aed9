#!/usr/bin/python3
import http.server, os, signal, socket, sys, threading, time

def work(path):
    pass
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            work(self.path)
            code, text = 200, "ok"
        except Exception as error:
            code, text = 503, str(error)
            print("ERROR request failed:", error, file=sys.stderr, flush=True)
        self.send_response(code)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())
    def log_message(self, *args):
        pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
