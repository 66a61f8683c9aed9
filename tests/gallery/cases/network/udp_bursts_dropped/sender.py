"""Sends a batch of /run/batch datagrams to the collector every 2 s."""

import itertools
import socket
import time
from pathlib import Path

client = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for batch in itertools.count():
    size = int(Path("/run/batch").read_text() or 1)
    for _ in range(size):
        client.sendto(f"{batch} {size} {'x' * 1000}".encode(), ("127.0.0.1", 8125))
    time.sleep(2)
