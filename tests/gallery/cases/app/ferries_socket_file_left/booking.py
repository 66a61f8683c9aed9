"""booking.py SOCKET: takes bookings from the web server before it."""
import http.server, os, signal, socketserver, sys

class Booking(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(b"12 places left\n")
    def address_string(self): return "nginx"
    def log_message(self, *_): pass

class Server(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    daemon_threads = True

signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
server = Server(sys.argv[1], Booking)
try:
    server.serve_forever()
finally:
    os.unlink(sys.argv[1])
