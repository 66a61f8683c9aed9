"""The stock database, on a host of its own, whose disk fails at some time."""
import os, socketserver, time
class Stock(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            while os.path.exists("/mnt/disk-fails"): time.sleep(0.2)
            self.wfile.write(b"42\n")
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("10.50.0.4", 5432), Stock).serve_forever()
