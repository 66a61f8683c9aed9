"""The pictures: each of a megabyte, drawn as it is asked for."""
import http.server
import random


class Pictures(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        picture = b"pictures\n" if self.path == "/" else random.Random(self.path).randbytes(1 << 20)
        self.send_response(200)
        self.send_header("Content-Length", str(len(picture)))
        self.end_headers()
        self.wfile.write(picture)

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", 9000), Pictures).serve_forever()
