import http.server, os, signal, socket, sys, time

def serve(port, answer, tick=None, host="127.0.0.1"):
    class Handler(http.server.BaseHTTPRequestHandler):
        timeout = 3
        def do_GET(self):
            try:
                code, text = 200, answer(self.path)
            except Exception as error:
                code, text = 503, f"{type(error).__name__}: {error}"
                print("ERROR", text, file=sys.stderr, flush=True)
            body = f"{text}\n".encode()
            self.send_response(code)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        def log_message(self, *args):
            pass
    class Server(http.server.HTTPServer):
        request_queue_size = 128
        def service_actions(self):
            if tick:
                tick()
        def handle_error(self, *args):
            pass
    Server((host, port), Handler).serve_forever(0.1)

def answer(path):
    with open("/srv/dispatch/data/pending", "wb") as f:
        f.write(bytes(65536))
    os.remove("/srv/dispatch/data/pending")
    with open("/srv/dispatch/log/dispatch.log", "a") as f:
        f.write(f"INFO served {path}\n")
    return "ok"
serve(8441, answer)
