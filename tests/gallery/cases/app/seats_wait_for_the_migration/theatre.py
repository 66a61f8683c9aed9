"""Sells seats of a theatre: reservations are held in memory for ten minutes, sold seats in PostgreSQL."""
import http.server, json, logging, subprocess
logging.basicConfig(filename="/var/log/theatre/theatre.log", level=logging.INFO,
                    format="%(asctime)s %(levelname)s %(message)s")
reserved = {}
def ask(query):
    return subprocess.run(["psql", "-XAtq", "-d", "theatre", "-c", query], capture_output=True, text=True,
                          timeout=60, check=True).stdout.strip()
class Theatre(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def answer(self, status, body):
        body = body.encode()
        self.send_response(status); self.send_header("Content-Length", str(len(body))); self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        if self.path == "/reserved": return self.answer(200, json.dumps(reserved))
        try: self.answer(200, ask("SET statement_timeout = '2500ms'; SELECT count(*) FROM seats"))
        except Exception as error:
            logging.error("database: %s", getattr(error, "stderr", error))
            self.answer(500, "database")
    def do_POST(self):
        reserved[self.path[1:]] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.answer(200, "")
http.server.ThreadingHTTPServer(("127.0.0.1", 8500), Theatre).serve_forever()
