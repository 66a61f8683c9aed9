"""The payment partner, on a host of its own."""
import http.server, os
class Partner(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        self.send_response(502 if os.path.exists("/mnt/partner-is-ill") else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()
http.server.ThreadingHTTPServer(("10.20.0.5", 8443), Partner).serve_forever()
