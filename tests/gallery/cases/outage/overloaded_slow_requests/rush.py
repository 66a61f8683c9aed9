"""Sends 12 checkouts at a time, and records each one that fails."""

import http.client
import threading
import time
import urllib.request


def buy():
    while True:
        try:
            urllib.request.urlopen("http://127.0.0.1/checkout", timeout=60).read()
        except (OSError, http.client.HTTPException):
            with open("/run/outside/dropped", "a") as dropped:
                dropped.write("x\n")
            time.sleep(3)


for _ in range(12):
    threading.Thread(target=buy).start()
