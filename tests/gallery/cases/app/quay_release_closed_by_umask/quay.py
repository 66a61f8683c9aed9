"""Which quay a ship is led to."""
import http.server
from berths import BERTHS

class Quay(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(f"{len(BERTHS)} berths\n".encode())
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8152), Quay).serve_forever()
