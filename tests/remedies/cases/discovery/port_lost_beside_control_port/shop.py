"""Serves on port 8080 until SIGUSR1, and on a control port for as long as it runs."""

import signal
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

front = ThreadingHTTPServer(("127.0.0.1", 8080), SimpleHTTPRequestHandler)
control = ThreadingHTTPServer(("127.0.0.1", 8090), SimpleHTTPRequestHandler)


def close_front(*_):
    front.shutdown()
    front.server_close()


signal.signal(signal.SIGUSR1, close_front)
threading.Thread(target=front.serve_forever).start()
control.serve_forever()
