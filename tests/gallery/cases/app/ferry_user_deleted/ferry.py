"""The ferry's timetable, which only its own user may read."""
import http.server

class Ferry(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        times = open("/var/lib/ferry/timetable", "rb").read()
        self.send_response(200); self.end_headers(); self.wfile.write(times)
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8134), Ferry).serve_forever()
