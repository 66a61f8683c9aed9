"""A very small web server: serve(port, function of the path)."""
import http.server, sys
def serve(port, answer, host='127.0.0.1', sock=None):
    class Handler(http.server.BaseHTTPRequestHandler):
        timeout = 5
        def do_GET(self):
            try:
                code, body = 200, (answer(self.path) or 'ok')
            except Exception as e:
                code, body = 500, 'internal error'
                print(f'ERROR GET {self.path}: {type(e).__name__}: {e}', file=sys.stderr, flush=True)
            try:
                self.send_response(code); self.end_headers(); self.wfile.write(body.encode() + b'\n')
            except OSError:
                pass
        def log_message(self, *args): pass
    server = http.server.HTTPServer((host, port), Handler, bind_and_activate=sock is None)
    if sock: server.socket = sock
    server.serve_forever()
