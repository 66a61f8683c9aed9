#!/usr/bin/env python3
"""Invoices: takes what the shop hands in, and has a process of its own send a month's."""

import hashlib
import os
import socket
import sys
import time

try:
    server = socket.create_server(("127.0.0.1", 8080))
except OSError as error:
    sys.exit(f"invoices are still being sent by another process: {error}")
os.set_inheritable(server.fileno(), True)
if os.fork() == 0:
    with open("/srv/sent", "a", buffering=1) as file:
        for customer in range(1000000):
            until = time.monotonic() + 0.02
            while time.monotonic() < until:
                invoice = hashlib.sha256(str(customer).encode()).hexdigest()
            file.write(f"{customer} {invoice}\n")
            time.sleep(0.08)
    sys.exit()
while True:
    client, _ = server.accept()
    client.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\ninvoices\n")
    client.close()
