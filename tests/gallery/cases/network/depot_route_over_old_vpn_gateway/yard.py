"""Which trucks stand in the yard: asks the depot on the LAN."""
import http.server, sys, urllib.request

class Yard(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, body = 200, urllib.request.urlopen("http://10.21.0.5:8140/trucks.txt", timeout=1.5).read()
        except OSError as error:
            print(f"ERROR the depot does not answer: {error}", file=sys.stderr, flush=True)
            status, body = 503, b"no depot\n"
        self.send_response(status); self.end_headers(); self.wfile.write(body)
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8139), Yard).serve_forever()
