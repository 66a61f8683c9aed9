"""A small HTTP server: the handler gives a text, or raises for a 503."""
import http.server, sys
def serve(port, handler, host="127.0.0.1"):
    class H(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                code, body = 200, handler(self.path) or "ok"
            except Exception as e:
                code, body = 503, f"ERROR {type(e).__name__}: {e}"
                print(body, file=sys.stderr, flush=True)
            body = body.encode()
            self.send_response(code)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        def log_message(self, *a): pass
    http.server.ThreadingHTTPServer.request_queue_size = 128
    http.server.ThreadingHTTPServer((host, port), H).serve_forever()
