#!/usr/bin/env python3
import amqp, itertools, time
q = amqp.Queue(b'receipts')
for n in itertools.count(1): q.publish(b'%d' % n); time.sleep(0.2)
