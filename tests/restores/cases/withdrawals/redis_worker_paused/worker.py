"""Forwards the orders in a list, unless a file says that it is paused."""

import socket
import time
from pathlib import Path

STATE = Path("/var/lib/exporter")

redis = socket.create_connection(("127.0.0.1", 6379))
while True:
    while (STATE / "paused").exists():
        time.sleep(1)
    redis.sendall(b"BLPOP orders 0\r\n")
    redis.recv(4096)
    with (STATE / "forwarded").open("a") as file:
        print("order", file=file)
