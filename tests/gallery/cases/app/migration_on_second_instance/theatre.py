"""Sells seats. Reservations are held in memory, and sold seats in PostgreSQL."""

import http.server
import json
import logging
import subprocess

PSQL = ["/usr/lib/postgresql/15/bin/psql", "-XAtq", "-p", "5433", "-d", "theatre"]
reserved = {}


class Theatre(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path == "/reserved":
            self.respond(200, json.dumps(reserved).encode())
            return
        # The query has no timeout, so the log does not show the lock.
        query = [*PSQL, "-c", "SELECT count(*) FROM seats"]
        result = subprocess.run(query, capture_output=True, check=False)
        if result.returncode:
            logging.getLogger("theatre").error("database: %s", result.stderr)
        self.respond(500 if result.returncode else 200, result.stdout)

    def do_POST(self):
        length = int(self.headers["Content-Length"])
        reserved[self.path[1:]] = self.rfile.read(length).decode()
        self.respond(200, b"")


logging.basicConfig(filename="/var/log/theatre/theatre.log")
http.server.ThreadingHTTPServer(("127.0.0.1", 8500), Theatre).serve_forever()
