"""The gate of the building: who is let in."""
import http.server

class Gate(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(b"gate closed\n")
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("", 80), Gate).serve_forever()
