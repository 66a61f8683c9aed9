#!/usr/bin/env python3
import amqp, sys
q = amqp.Queue(b'receipts', 4); q.close(); bad = q.ready > 25 or not q.consumers
print(f'{"CRITICAL" if bad else "OK"}: queue receipts has {q.ready} messages ready, {q.consumers} consumers | ready={q.ready}')
sys.exit(2 if bad else 0)
