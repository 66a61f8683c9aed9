"""A service that answers 200, or 500 from SIGUSR1 until it is restarted.

Usage: shop.py PORT PID_FILE
"""

import http.server
import os
import signal
import sys
from pathlib import Path


class Handler(http.server.BaseHTTPRequestHandler):
    status = 200

    def do_GET(self) -> None:
        self.send_response(Handler.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_HEAD = do_GET

    def log_message(self, format: str, *args: object) -> None:
        pass


signal.signal(signal.SIGUSR1, lambda *_: setattr(Handler, "status", 500))
server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
# Of two concurrent starts, only one gets here.
Path(sys.argv[2]).write_text(str(os.getpid()))
server.serve_forever()
