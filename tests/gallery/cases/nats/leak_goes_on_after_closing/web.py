import http.server, socketserver, sys
def serve(where, answer):
    """Serves answer(path) -> (status, text) on a port of loopback or on a Unix socket."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                status, text = answer(self.path)
            except Exception as error:
                print('ERROR request failed:', error, file=sys.stderr)
                status, text = 500, str(error)
            self.send_response(status); self.send_header('Content-Length', str(len(text))); self.end_headers()
            self.wfile.write(text.encode())
        def log_message(self, *_): pass
    if isinstance(where, str): server = socketserver.ThreadingUnixStreamServer(where, Handler)
    else: server = http.server.ThreadingHTTPServer(where if isinstance(where, tuple) else ('127.0.0.1', where), Handler)
    server.serve_forever()
