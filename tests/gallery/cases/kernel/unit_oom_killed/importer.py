"""Writes a heartbeat, and allocates memory without limit once /run/leak exists."""

import pathlib
import time

trigger = pathlib.Path("/run/leak")
while not trigger.exists():
    pathlib.Path("/run/heartbeat").touch()
    time.sleep(1)
trigger.unlink()
held = []
while True:
    held.append(b"x" * (4 << 20))
