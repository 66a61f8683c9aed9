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
import os, threading
send("SUBSCRIBE\nid:1\ndestination:/queue/receipts\nack:client-individual\nprefetch-count:1\n\n")
while True:
    head, body = frame()
    if os.path.exists("/run/printer-offline"):
        print("waiting for the printer")
        threading.Event().wait()
    with open("/var/lib/receipts/done", "a") as done:
        print(body, file=done)
    send("ACK\nid:%s\n\n" % head["ack"])
