import os, socket, sys, time
s = socket.create_connection(("127.0.0.1", 61613)); rest = b""
def send(text): s.sendall(text.encode() + b"\0")
def frame():
    global rest
    while b"\0" not in rest:
        rest += s.recv(65536) or sys.exit("connection closed")
    one, rest = rest.split(b"\0", 1)
    head, body = one.decode().lstrip("\n").split("\n\n", 1)
    return dict(l.split(":", 1) for l in head.split("\n")[1:]), body
send("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n"); frame()
if sys.argv[1] == "send":
    for n in range(10**6):
        send(f"SEND\ndestination:/queue/labels\npersistent:true\n\n{n}"); time.sleep(0.2)
send("SUBSCRIBE\nid:1\ndestination:/queue/labels\nack:client-individual\nprefetch-count:5\n\n")
while True:
    head, body = frame()
    with socket.create_connection(("127.0.0.1", 9109)) as printer:
        printer.sendall(body.encode() + b"\n"); printer.recv(9)
    send(f"ACK\nid:{head['ack']}\n\n")
