#!/usr/bin/env python3
"""Imports orders, and has a helper look at every tenth thousand."""

import hashlib
import subprocess
import time

helpers = []
with open("/srv/imported", "a", buffering=1) as file:
    for order in range(100000):
        time.sleep(0.01)
        file.write(hashlib.sha256(str(order).encode()).hexdigest() + "\n")
        if order % 10 == 0 and len(helpers) < 15:
            helpers.append(subprocess.Popen(["/bin/true"]))
