#!/usr/bin/env python3
import os, socket
server = socket.create_server(('127.0.0.1', 2626)); lost = []
while True:
    c, _ = server.accept()
    if os.path.exists('/run/gateway.hiccup'): os.unlink('/run/gateway.hiccup'); lost.append(c)
    else: c.sendall(b'220 ready\r\n'); c.close()
