import threading
import time

import web

workers = threading.Semaphore(4)


def work(path):
    with workers:
        time.sleep(5 if path.startswith("/api/") else 0)


web.serve(work)
