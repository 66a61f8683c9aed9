"""A server that loads a shared library."""

import ctypes
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

library = ctypes.CDLL("/usr/local/lib/libreport.so.1")
ThreadingHTTPServer(("127.0.0.1", 8080), SimpleHTTPRequestHandler).serve_forever()
