import os, sys, time, threading, socket, http.server
kept = []
open("/proc/self/comm", "w").write("pdfrender")
def answer(path):
    rss = int(open("/proc/self/statm").read().split()[1]) * 4096 >> 20
    if rss > 340:
        print(f"ERROR out of memory: {rss} MB resident, budget 340 MB; refusing work", file=sys.stderr)
        return 503, "out of memory"
    if path.startswith("/render"):
        kept.append(b"%" * (10 << 20))
    return 200, "ok"
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            code, text = answer(self.path)
        except Exception as e:
            print(f"ERROR {self.path}: {e!r}", file=sys.stderr)
            code, text = 500, str(e)
        try:
            self.send_response(code); self.send_header("Content-Length", str(len(text))); self.end_headers()
            self.wfile.write(text.encode())
        except OSError:
            pass
    def log_message(self, *a): pass
Server = http.server.ThreadingHTTPServer
Server.request_queue_size = 128
Server(("127.0.0.1", 8380), Handler).serve_forever()
