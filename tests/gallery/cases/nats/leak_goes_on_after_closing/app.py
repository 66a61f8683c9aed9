import os, sys, time, socket, threading, subprocess
from web import serve
open('/proc/self/comm', 'w').write('bridge')
held = []; leaking = False
def work():
    while True:
        try:
            c = socket.create_connection(('127.0.0.1', 4222), 2); c.recv(4096)
            c.sendall(b'CONNECT {"verbose":false,"name":"bridge"}\r\nPING\r\n')
            if b'PONG' not in c.recv(4096): raise OSError('maximum connections exceeded')
            if leaking: held.append(c)
            else: c.close()
        except OSError as e: print('ERROR nats:', e); time.sleep(0.3)
        time.sleep(0.05 if leaking else 1)
def answer(path):
    global leaking
    if path == '/resubscribe': leaking = True
    return 200, 'ok'
threading.Thread(target=work, daemon=True).start()
serve(8427, answer)
