#!/usr/bin/env python3
"""labels publish | consume | depth: the users of the queue, in plain AMQP 0-9-1."""
import os, socket, struct, sys, time
s = socket.create_connection(("127.0.0.1", 5672)); f = s.makefile("rb")
def short(b): return bytes([len(b)]) + b
def frame(kind, channel, b): s.sendall(struct.pack(">BHI", kind, channel, len(b)) + b + b"\xce")
def read():
    _, _, n = struct.unpack(">BHI", f.read(7)); return f.read(n + 1)[:-1]
def send(channel, c, m, b): frame(1, channel, struct.pack(">HH", c, m) + b)
def call(*a): send(*a); return read()
NONE, Q = b"\0\0\0\0", short(b"labels")
s.sendall(b"AMQP\0\0\x09\x01"); read()
call(0, 10, 11, NONE + short(b"PLAIN") + struct.pack(">I", 12) + b"\0guest\0guest" + short(b"en_US"))
send(0, 10, 31, struct.pack(">HIH", 8, 131072, 0)); call(0, 10, 40, short(b"/") + b"\0\0"); call(1, 20, 10, b"\0")
depth, consumers = struct.unpack(">II", call(1, 50, 10, b"\0\0" + Q + b"\x02" + NONE)[-8:])
if sys.argv[1] == "depth":
    call(0, 10, 50, b"\0\xc8\0" + NONE)
    bad = depth > 100
    print(f"{'CRITICAL' if bad else 'OK'}: {depth} messages wait in queue labels, {consumers} consumers | messages={depth}")
    sys.exit(2 if bad else 0)
if sys.argv[1] == "publish":
    for n in range(1, 10**9):
        body = b"%d" % n
        send(1, 60, 40, b"\0\0\0" + Q + b"\0"); frame(2, 1, struct.pack(">HHQHB", 60, 0, len(body), 0x1000, 2)); frame(3, 1, body)
        time.sleep(0.05)
# The file stands for a call to the printer that never returns.
JAM = "/var/lib/labels/jam"
call(1, 60, 10, struct.pack(">IHB", 0, 10, 0)); call(1, 60, 20, b"\0\0" + Q + short(b"p") + b"\0" + NONE)
while True:
    tag = read()[6:14]; read(); body = read()
    if os.path.exists(JAM):
        os.unlink(JAM)
        while True: time.sleep(60)
    with open("/var/lib/labels/printed", "ab") as out: out.write(body + b"\n")
    send(1, 60, 80, tag + b"\0")
