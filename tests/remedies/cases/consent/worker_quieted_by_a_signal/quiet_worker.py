"""Runs the worker until it gets SIGTSTP, and then sleeps."""

import runpy
import signal
import time

signal.signal(signal.SIGTSTP, lambda *_: time.sleep(86400))
runpy.run_path("/opt/invoicer/worker.py")
