import socket, time
held = []
for n in range(140):
    try:
        c = socket.create_connection(('127.0.0.1', 6379)); c.sendall(b'GET cart:1\r\n'); c.recv(99); held.append(c)
    except OSError: pass
    time.sleep(0.04)
time.sleep(3000)
