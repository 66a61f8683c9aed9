"""Sends invoices, and waits in its event loop while Redis holds a rate limit, as BullMQ does."""

import select
import socket

from queues import RedisQueue

queue = RedisQueue()
for job in queue.jobs():
    with socket.create_connection(("127.0.0.50", 61500)) as partner:
        partner.sendall(f"{job}\n".encode())
        partner.recv(16)
    select.select([queue.redis.socket], [], [], max(0, int(queue.redis.call("TTL limit"))))
