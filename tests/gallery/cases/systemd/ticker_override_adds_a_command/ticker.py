"""ticker.py TOWN: what is new there."""
import http.server, sys

class Ticker(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(f"news of {sys.argv[1]}\n".encode())
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8142), Ticker).serve_forever()
