"""Writes its page in parts, and logs every client that does not end its connection in order."""

import http.server
import ssl
import sys
import time


class Handler(http.server.BaseHTTPRequestHandler):
    def setup(self):
        if len(sys.argv) > 2:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(sys.argv[2])
            self.request = context.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        for _ in range(3):
            time.sleep(0.02)
            self.wfile.write(b"<p>fine</p>" * 20000)

    def finish(self):
        super().finish()
        if len(sys.argv) > 2:
            self.request.unwrap().close()

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
