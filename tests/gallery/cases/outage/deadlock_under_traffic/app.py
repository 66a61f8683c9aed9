import threading
import uuid

import web

lock = threading.Lock()


def work(path):
    web.log("INFO", f"{uuid.uuid4()} Started GET {path}")
    with lock:
        if path == "/report":
            lock.acquire()


web.serve(work)
