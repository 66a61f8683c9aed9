"""Greets as OpenSSH 10 does, and refuses 127.0.0.1 as it does while /run/penalty exists."""

from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer


class Greeter(StreamRequestHandler):
    def handle(self):
        if self.client_address[0] == "127.0.0.1" and Path("/run/penalty").exists():
            self.wfile.write(b"Not allowed at this time\r\n")
        else:
            self.wfile.write(b"SSH-2.0-OpenSSH_10.0p2\r\n")


ThreadingTCPServer(("", 22), Greeter).serve_forever()
