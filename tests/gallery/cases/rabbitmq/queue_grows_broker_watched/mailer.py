#!/usr/bin/env python3
"""Sends what is in the queue `mails`; with `write`, puts twenty a second there."""
import re, socket, sys, time

s = socket.create_connection(("127.0.0.1", 61613))


def send(command, body="", **headers):
    head = "".join(f"{k.replace('_', '-')}:{v}\n" for k, v in headers.items())
    s.sendall(f"{command}\n{head}\n{body}\0".encode())


send("CONNECT", accept_version="1.2", host="/", login="guest", passcode="guest")
s.recv(4096)
if "write" in sys.argv:
    while True:
        send("SEND", "an order is on its way", destination="/queue/mails")
        time.sleep(0.05)
send("SUBSCRIBE", id=0, destination="/queue/mails", ack="client", prefetch_count=10)
rest = b""
while got := s.recv(65536):
    *frames, rest = (rest + got).split(b"\0")
    for frame in frames:
        if mail := re.search(rb"\nack:(.+)", frame):
            send("ACK", id=mail[1].decode())
sys.exit("the broker is gone")
