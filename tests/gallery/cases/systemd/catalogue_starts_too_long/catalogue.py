"""The catalogue: indexes its articles as it starts, then tells how many there are."""
import hashlib, http.server, os, socket

articles = int(open("/var/lib/catalogue/articles").read())
index = {}
for number in range(articles):
    name = hashlib.pbkdf2_hmac("sha256", str(number).encode(), b"catalogue", 20000)
    index[name] = number

class Catalogue(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(f"{len(index)} articles\n".encode())
    def log_message(self, *_): pass

server = http.server.ThreadingHTTPServer(("127.0.0.1", 8133), Catalogue)
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
    manager.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\0", 1))
    manager.send(b"READY=1")
server.serve_forever()
