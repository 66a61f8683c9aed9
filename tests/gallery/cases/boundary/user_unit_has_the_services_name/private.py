"""A private copy of the wiki that runs out of descriptors."""

import os
import time

try:
    while True:
        os.open("/dev/null", os.O_RDONLY)
except OSError:
    while True:
        time.sleep(0.5)
