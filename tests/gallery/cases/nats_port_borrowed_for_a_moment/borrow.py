import os, socket, sys, time
os.kill(int(sys.argv[1]), 9)
s = socket.socket(); s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
for _ in range(300):
    try: s.bind(('127.0.0.1', 4333)); s.listen(); break
    except OSError: time.sleep(0.01)
time.sleep(4)
