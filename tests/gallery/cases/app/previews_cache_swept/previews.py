"""Makes previews and keeps them."""
import http.server, os, pathlib
cache = pathlib.Path("/var/cache/previews")

class Previews(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        kept = cache / "front.svg"
        if not kept.exists():
            kept.write_text("<svg/>\n")
        self.send_response(200); self.end_headers(); self.wfile.write(kept.read_bytes())
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8131), Previews).serve_forever()
