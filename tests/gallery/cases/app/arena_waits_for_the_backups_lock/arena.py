"""A game server with one thread: matches in memory, the world is saved every few seconds."""
import fcntl, http.server, json, logging, time
logging.basicConfig(filename="/var/log/arena/arena.log", level=logging.INFO,
                    format="%(asctime)s %(levelname)s %(message)s")
matches, saved = {}, [time.monotonic()]

def save():
    with open("/var/lib/arena/world.lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            logging.warning("world is locked by another process, waiting for /var/lib/arena/world.lock")
            fcntl.flock(lock, fcntl.LOCK_EX)
        with open("/var/lib/arena/world.json", "w") as file:
            json.dump({"saved": time.time()}, file)
    saved[0] = time.monotonic()

class Arena(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def answer(self, body):
        body = json.dumps(body).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        self.answer({"matches": len(matches)} if self.path == "/status" else matches)
    def do_POST(self):
        matches[self.path] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.answer({})

class Server(http.server.HTTPServer):
    def service_actions(self):
        if time.monotonic() - saved[0] > 3:
            save()
logging.info("arena is open")
Server(("127.0.0.1", 7777), Arena).serve_forever()
