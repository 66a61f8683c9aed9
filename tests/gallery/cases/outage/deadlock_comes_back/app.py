import threading

import web

lock = threading.Lock()


def work(path):
    lock.acquire()
    if path != "/merge":
        lock.release()


web.serve(work)
