import socket
s = socket.create_connection(("127.0.0.1", 61613))
def send(text):
    s.sendall(text.encode() + b"\0")
def frame():
    data = b""
    while not data.endswith(b"\0"):
        byte = s.recv(1)
        if not byte:
            raise SystemExit("ERROR the broker closed the connection")
        data += byte
    head, body = data[:-1].decode().lstrip().split("\n\n", 1)
    return dict(line.split(":", 1) for line in head.split("\n")[1:]), body
send("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n")
frame()
import os, time
path = "/var/lib/tills/sent"
n = len(open(path).readlines()) if os.path.exists(path) else 0
while True:
    n += 1
    send("SEND\ndestination:/queue/receipts\npersistent:true\nreceipt:r\n\n%d" % n)
    frame()
    with open(path, "a") as sent:
        print(n, file=sent)
    time.sleep(0.4)
