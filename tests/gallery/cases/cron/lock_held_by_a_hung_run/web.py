import http.server
def handler(answer):
    class H(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            try: code, text = 200, str(answer(self.path))
            except Exception as e:
                code, text = 503, str(e)
                print("ERROR request failed:", e, flush=True)
            self.send_response(code); self.send_header("Content-Length", str(len(text) + 1)); self.end_headers()
            self.wfile.write(text.encode() + b"\n")
        def log_message(self, *a): pass
    return H
def serve(port, answer, host="127.0.0.1"):
    http.server.ThreadingHTTPServer.request_queue_size = 128
    http.server.ThreadingHTTPServer((host, port), handler(answer)).serve_forever()
