"""A server that answers nothing else for 45 s while it rebuilds its index."""

import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class Search(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/rebuild":
            time.sleep(45)
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"ok\n")


HTTPServer(("127.0.0.1", 8090), Search).serve_forever()
