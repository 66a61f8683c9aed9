"""Records a pulse until it gets SIGUSR1."""

import pathlib
import signal
import threading
import time

is_done = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: is_done.set())
while not is_done.wait(0.5):
    pathlib.Path("/run/pulse").touch()
while True:
    time.sleep(1)
