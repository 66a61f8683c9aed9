"""Forwards queued orders, unless a file says that it is paused. With an argument, sends them."""

import sys
import time
from pathlib import Path

import amqp

STATE = Path("/var/lib/exporter")

broker = amqp.Connection()
broker.open("orders")
while sys.argv[1:]:
    broker.publish("orders", b"order", wait=False)
    time.sleep(1)

broker.consume("orders", prefetch=1)
broker.socket.settimeout(None)
while True:
    while (STATE / "paused").exists():
        time.sleep(1)
    tag, _ = broker.next()
    with (STATE / "forwarded").open("a") as file:
        print("order", file=file)
    broker.ack(tag)
