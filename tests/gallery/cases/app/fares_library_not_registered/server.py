#!/usr/bin/env python3
"""Tells fares; what is computed is in a library of the company's own."""
import ctypes, http.server
fare = ctypes.CDLL("libfare.so.1")

class Fares(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        out = ctypes.create_string_buffer(16)
        fare.uuid_generate(out)
        self.send_response(200); self.end_headers()
        self.wfile.write(b"fare " + out.raw.hex().encode() + b"\n")
    def log_message(self, *_): pass

http.server.ThreadingHTTPServer(("127.0.0.1", 8130), Fares).serve_forever()
