import socket

import web


def work(_):
    with socket.create_connection(("127.0.0.1", 6391)) as cache:
        cache.sendall(b"PING\r\n")
        if cache.recv(100) != b"+PONG\r\n":
            raise RuntimeError("no session")


web.serve(work)
