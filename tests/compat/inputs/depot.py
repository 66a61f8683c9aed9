"""A web service whose release is the directory in which this file is installed."""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import shelves


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        try:
            shelves.count()
        except ZeroDivisionError:
            self.send_error(500)
        else:
            self.send_response(200)
            self.end_headers()

    def log_message(self, *_: object) -> None:
        """Keeps the requests out of the output."""


server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
Path(sys.argv[2]).write_text(f"{os.getpid()}\n")
server.serve_forever()
