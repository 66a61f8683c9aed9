"""A service that answers 200, or 500 from SIGUSR1 until it is restarted.

Usage: shop.py PORT PID_FILE
"""

import os
import signal
import socket
import sys

# A benchmark runs 100 of these, so it avoids the cost of http.server.
responses = [b"200 OK"]
signal.signal(signal.SIGUSR1, lambda *_: responses.append(b"500 Internal Server Error"))
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
# Of two concurrent starts, only one gets here.
with open(sys.argv[2], "w") as pid_file:
    pid_file.write(str(os.getpid()))
while True:
    with server.accept()[0] as client:
        client.settimeout(2)
        try:
            if client.recv(65536):
                client.sendall(b"HTTP/1.0 %s\r\nContent-Length: 0\r\n\r\n" % responses[-1])
        except OSError:
            continue
