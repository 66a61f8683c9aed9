"""Books debit and credit into two files, which must always fit together."""
import http.server, threading, time
def book():
    number = 0
    while True:
        number += 1
        for side in "debit", "credit":
            with open(f"/var/lib/bookings/{side}", "a") as file: file.write(f"{number}\n")
        time.sleep(0.05)
class Bookings(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        self.send_response(200); self.send_header("Content-Length", "0"); self.end_headers()
threading.Thread(target=book, daemon=True).start()
http.server.ThreadingHTTPServer(("127.0.0.1", 8600), Bookings).serve_forever()
