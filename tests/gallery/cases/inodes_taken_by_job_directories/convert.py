import os, tempfile
import web
def answer(p):
    with tempfile.NamedTemporaryFile(dir="/srv/convert/tmp", buffering=0) as f:
        for _ in range(16): f.write(b"x" * 4096)
    return "stored"
web.serve(8465, answer)
