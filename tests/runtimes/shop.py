"""Serves a shop on a port and its API on the next one, and writes an access log.

On SIGUSR1, it takes on the fault that /srv/shop/fault names, until it is restarted.
"""

import http.server
import signal
import sys
import threading
from pathlib import Path

faults: set[str] = set()


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if "hang" in faults:
            threading.Event().wait()
        self.send_response(next((int(fault) for fault in faults if fault.isdigit()), 200))
        self.send_header("Content-Length", "3")
        self.end_headers()
        self.wfile.write(b"ok\n")


def take_on_fault(*_: object) -> None:
    faults.add(Path("/srv/shop/fault").read_text().strip())
    if "lost-listener" in faults:
        api.shutdown()
        api.server_close()


port = int(sys.argv[1])
front = http.server.ThreadingHTTPServer(("", port), Shop)
api = http.server.ThreadingHTTPServer(("", port + 1), Shop)
signal.signal(signal.SIGUSR1, take_on_fault)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
threading.Thread(target=api.serve_forever, daemon=True).start()
front.serve_forever()
