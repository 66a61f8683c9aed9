"""Forty customers at a time, each of whom buys one thing after the other."""
import itertools
import threading
import urllib.request

numbers = itertools.count(1)


def buy():
    while True:
        try:
            urllib.request.urlopen(f"http://127.0.0.1:8080/buy/{next(numbers)}", timeout=60).read()
        except OSError as e:
            print("not served:", e, flush=True)
            with open("/run/lost", "a") as file:
                file.write(f"{e}\n")


for _ in range(40):
    threading.Thread(target=buy).start()
