#!/usr/bin/env python3
import tempfile, web
def render(path):
    with tempfile.TemporaryFile(dir='/var/lib/thumbd/work') as f: f.write(b'x' * 500000); f.flush()
web.serve(8601, render)
