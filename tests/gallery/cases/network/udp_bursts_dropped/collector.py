"""Receives batches of datagrams, and records how much of the last complete one arrived."""

import socket
import time
from pathlib import Path

server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 8125))
server.setblocking(False)
current, size, received = b"", b"", 0
while True:
    try:
        batch, total, _ = server.recv(2048).split()
    except BlockingIOError:
        time.sleep(0.5)
        continue
    if batch != current:
        if current:
            Path("/run/received.new").write_text(f"{received} {size.decode()}\n")
            Path("/run/received.new").rename("/run/received")
        current, size, received = batch, total, 0
    received += 1
