#!/usr/bin/env python3
"""The chat: gives back what is said, and keeps every connection until its client goes."""

import selectors
import socket
import sys
import time

server = socket.create_server(("127.0.0.1", 8080), backlog=128)
ready = selectors.DefaultSelector()
ready.register(server, selectors.EVENT_READ)
while True:
    for key, _ in ready.select():
        if key.fileobj is server:
            try:
                ready.register(server.accept()[0], selectors.EVENT_READ)
            except OSError as e:
                now = time.strftime("%Y-%m-%d %H:%M:%S")
                print(now, f"ERROR accept failed: [Errno {e.errno}] {e.strerror}", file=sys.stderr, flush=True)
                time.sleep(0.1)
            continue
        client = key.fileobj
        try:
            said = client.recv(4096)
            if said.startswith(b"GET"):
                client.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nthe chat\n")
                said = b""
            elif said:
                client.sendall(said)
        except OSError:
            said = b""
        if not said:
            ready.unregister(client)
            client.close()
