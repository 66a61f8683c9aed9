#!/usr/bin/env python3
"""Somebody looked at what Redis does, and went home."""
import socket, time

s = socket.socket()
s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
s.connect(("127.0.0.1", 6379))
s.sendall(b"MONITOR\r\n")
time.sleep(36000)
