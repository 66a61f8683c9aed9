"""A till: one thread, the day's sales are in memory until it is counted in the evening."""
import http.server, socket
sales = []
stock = socket.create_connection(("127.0.0.1", 5439))
class Till(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def answer(self, body=b""):
        self.send_response(200); self.send_header("Content-Length", str(len(body))); self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        stock.sendall(b"how many\n")
        stock.recv(100)
        self.answer(str(len(sales)).encode())
    def do_POST(self):
        sales.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer()
http.server.HTTPServer(("127.0.0.1", 8200), Till).serve_forever()
