"""Which berth is whose."""
import http.server, os

class Harbour(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers()
        self.wfile.write(f"{len(os.listdir('/var/lib/harbour'))} berths taken\n".encode())
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8138), Harbour).serve_forever()
