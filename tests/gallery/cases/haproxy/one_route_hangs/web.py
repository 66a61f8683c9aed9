"""A very small HTTP server: answer(path) returns a status and a text."""
import http.server, sys
def serve(port, answer, host="127.0.0.1", threads=True):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            try:
                status, text = answer(self.path)
            except Exception as error:
                print("ERROR %s: %s" % (self.path, error), file=sys.stderr)
                status, text = 500, str(error)
            try:
                self.send_response(status)
                self.send_header("Content-Length", str(len(text) + 1))
                self.end_headers()
                self.wfile.write(text.encode() + b"\n")
            except OSError:
                pass
        def log_message(self, *args):
            pass
    base = http.server.ThreadingHTTPServer if threads else http.server.HTTPServer
    type("Server", (base,), {"request_queue_size": 128})((host, port), Handler).serve_forever()
