"""Fails once its lease has run out."""

import os
import time

import web

ends_at = time.time() + int(os.environ["LEASE"])


def work(_):
    assert time.time() < ends_at


web.serve(work)
