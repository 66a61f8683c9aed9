"""The shop: answers on a Unix socket that everybody may use, as gunicorn does."""
import http.server
import os
import socketserver

path = "/run/shop/shop.sock"


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"the shop\n")

    def log_message(self, *_):
        pass


if os.path.exists(path):
    os.unlink(path)
os.umask(0)
socketserver.ThreadingUnixStreamServer(path, Shop).serve_forever()
