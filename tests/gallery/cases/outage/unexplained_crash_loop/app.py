"""Exits without a useful message while a supplier's feed is bad."""

import os
import threading
import time

import web


def read_feed():
    if os.path.exists("/run/outside/bad-feed"):
        web.log("ERROR", "giving up with code 7731")
        os._exit(3)


def poll():
    while True:
        time.sleep(0.3)
        read_feed()


read_feed()
threading.Thread(target=poll, daemon=True).start()
web.serve()
