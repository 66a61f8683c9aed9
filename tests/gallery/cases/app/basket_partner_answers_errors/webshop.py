"""The web shop: baskets live in memory, payments go through the partner's API."""
import http.server, json, logging, urllib.parse, urllib.request
logging.basicConfig(filename="/var/log/webshop/webshop.log", level=logging.INFO,
                    format="%(asctime)s %(levelname)s %(message)s")
PARTNER = "http://10.20.0.5:8443/v2/status"
baskets = {}

class Shop(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def answer(self, status, body):
        body = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        if url.path == "/health":
            try:
                urllib.request.urlopen(PARTNER, timeout=2).read()
                self.answer(200, {"status": "ok"})
            except Exception as error:
                logging.error("payment provider %s failed: %s", PARTNER, error)
                self.answer(503, {"status": "degraded", "payments": str(error)})
        elif url.path.startswith("/basket/"):
            self.answer(200, baskets.get(url.path[8:], []))
        else:
            self.answer(404, {})
    def do_POST(self):
        item = self.rfile.read(int(self.headers["Content-Length"])).decode()
        baskets.setdefault(self.path[8:], []).append(item)
        self.answer(201, {})
logging.info("webshop is ready")
http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Shop).serve_forever()
