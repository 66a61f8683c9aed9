import http.server, sys

CACHE = []


class App(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path.startswith("/price"):
            CACHE.append(bytearray(b"p" * 4_000_000))
        self.send_response(200)
        self.send_header("Content-Length", "3")
        self.end_headers()
        self.wfile.write(b"ok\n")

    def log_message(self, *_):
        pass


http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), App).serve_forever()
