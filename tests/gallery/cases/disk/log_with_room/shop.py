import http.server, os, time
log = open("/var/log/shop/debug.log", "ab", buffering=0)
class H(http.server.BaseHTTPRequestHandler):
    def log_message(self, *a): pass
    def do_GET(self):
        try:
            with open("/var/lib/shop/order", "wb") as f:
                f.write(b"x" * 65536); f.flush(); os.fsync(f.fileno())
            code, text = 200, b"ok\n"
        except OSError as e:
            code, text = 500, str(e).encode()
        if os.path.exists("/var/lib/shop/order"): os.unlink("/var/lib/shop/order")
        self.send_response(code); self.end_headers(); self.wfile.write(text)
http.server.HTTPServer(("127.0.0.1", 8080), H).serve_forever()
