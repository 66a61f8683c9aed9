"""Runs the worker, and publishes a heartbeat on another connection every 2 s, as Celery does."""

import runpy
import threading
import time

import amqp


def beat():
    events = amqp.Connection()
    events.open("invoices")
    while True:
        events.publish("nobody", b'{"type": "worker-heartbeat"}', wait=False)
        time.sleep(2)


threading.Thread(target=beat, daemon=True).start()
runpy.run_module("worker")
