"""Visitors who leave the shop's page open, which waits for events."""
import socket
import time

held = []
for _ in range(600):
    visitor = socket.create_connection(("127.0.0.1", 8080), 5)
    visitor.sendall(b"GET /events HTTP/1.1\r\nHost: shop\r\n\r\n")
    held.append(visitor)
time.sleep(3600)
