import threading, web
lock = threading.Lock()
def answer(path):
    lock.acquire()
    rate = 100 / int(path.partition("?units=")[2] or 1)
    lock.release()
    return 200, str(rate)
web.serve(9151, answer)
