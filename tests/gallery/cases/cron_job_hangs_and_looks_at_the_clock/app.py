import os, sys, time, socket, threading, subprocess
from web import serve
def answer(path):
    if os.path.exists('/run/supplier.stall'):
        os.unlink('/run/supplier.stall'); time.sleep(3000)
    return 200, 'stock 42'
serve(8418, answer)
