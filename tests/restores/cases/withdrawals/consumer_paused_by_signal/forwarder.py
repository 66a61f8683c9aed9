"""Forwards the orders that Redis publishes. SIGUSR1 pauses that, and SIGUSR2 resumes it."""

import signal
import socket
import threading

may_run = threading.Event()
may_run.set()
signal.signal(signal.SIGUSR1, lambda *_: may_run.clear())
signal.signal(signal.SIGUSR2, lambda *_: may_run.set())
redis = socket.create_connection(("127.0.0.1", 6379))
redis.sendall(b"SUBSCRIBE orders\r\n")
while redis.recv(4096):
    may_run.wait()
    with open("/var/lib/exporter/forwarded", "a") as file:
        print("order", file=file)
