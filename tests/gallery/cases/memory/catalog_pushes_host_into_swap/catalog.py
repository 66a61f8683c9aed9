import http.server, threading, time

articles = []
grows = threading.Event()


def grow():
    grows.wait()
    while len(articles) < 140:
        articles.append(bytearray(b"x") * 10_000_000)
        time.sleep(0.02)


class Catalog(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/import":
            grows.set()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"articles\n")

    def log_message(self, *_):
        pass


threading.Thread(target=grow, daemon=True).start()
http.server.HTTPServer(("127.0.0.1", 8094), Catalog).serve_forever()
