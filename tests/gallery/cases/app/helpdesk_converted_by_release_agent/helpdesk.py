"""The help desk: tickets in a file of SQLite."""
import http.server, sqlite3
file = sqlite3.connect("/var/lib/helpdesk/helpdesk.db", timeout=60, isolation_level=None)
file.execute("CREATE TABLE IF NOT EXISTS tickets (id INTEGER PRIMARY KEY, text TEXT)")
file.execute("INSERT INTO tickets (text) VALUES ('help desk was started')")
class Desk(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        body = str(file.execute("SELECT count(*) FROM tickets").fetchone()[0]).encode()
        self.send_response(200); self.send_header("Content-Length", str(len(body))); self.end_headers()
        self.wfile.write(body)
http.server.HTTPServer(("127.0.0.1", 8090), Desk).serve_forever()
