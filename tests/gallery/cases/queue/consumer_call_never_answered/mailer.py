#!/usr/bin/env python3
import amqp, socket
def work(body):
    with socket.create_connection(('127.0.0.1', 2626)) as s: s.recv(99)
    with open('/var/lib/receipts/sent', 'ab') as f: f.write(body + b'\n')
amqp.Queue(b'receipts').consume(work)
