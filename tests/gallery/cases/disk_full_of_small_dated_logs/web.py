import http.server, os, sys, threading, time
def serve(port, answer, host="127.0.0.1", threads=True):
    class H(http.server.BaseHTTPRequestHandler):
        def log_message(self, *a): pass
        def do_GET(self):
            try: code, body = 200, answer(self.path)
            except Exception as e:
                print("ERROR request failed:", e, file=sys.stderr, flush=True)
                code, body = 503, e
            try:
                self.send_response(code); self.end_headers(); self.wfile.write(str(body).encode())
            except OSError: pass
    (http.server.ThreadingHTTPServer if threads else http.server.HTTPServer)((host, port), H).serve_forever()
