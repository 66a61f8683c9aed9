import http.server
def serve(port, answer, host="127.0.0.1", server=http.server.ThreadingHTTPServer):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            code, text = answer(self.path)
            self.send_response(code)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())
        def log_message(self, *args):
            pass
    server((host, port) if host else port, Handler).serve_forever()
