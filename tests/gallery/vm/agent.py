"""Runs the gallery's commands in the virtual machine, and relays its requests to the node's API."""

import contextlib
import os
import socket
import subprocess
import threading

ADDRESS = "10.0.2.15"
COMMAND_PORT = 7000
RELAY_PORT = 7001
API = ("127.0.0.1", 7117)


def execute(client):
    """Reads a script that ends with NUL. Responds with its exit code on one line, then its output."""
    script = b""
    while not script.endswith(b"\0"):
        received = client.recv(65536)
        if not received:
            return
        script += received
    # A file, not a pipe: a background process may keep the output open.
    with open(os.memfd_create("output"), "rb") as output:
        argv = ["bash", "-c", script[:-1]]
        code = subprocess.call(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        output.seek(0)
        client.sendall(b"%d\n" % (code if code >= 0 else 128 - code) + output.read())


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def relay(client):
    with socket.create_connection(API) as node:
        threading.Thread(target=copy, args=(client, node)).start()
        copy(node, client)


def respond(client, handler):
    with client, contextlib.suppress(OSError):
        handler(client)


def serve(port, handler):
    server = socket.create_server((ADDRESS, port))
    while True:
        client, _ = server.accept()
        threading.Thread(target=respond, args=(client, handler)).start()


threading.Thread(target=serve, args=(RELAY_PORT, relay)).start()
serve(COMMAND_PORT, execute)
