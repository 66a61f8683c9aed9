"""Just enough of AMQP 0-9-1."""
import socket, struct
def short(text): return bytes([len(text)]) + text
class Channel:
    def __init__(self):
        self.s = socket.create_connection(("127.0.0.1", 5672), 4)
        self.f = self.s.makefile("rb")
        self.s.sendall(b"AMQP\0\0\x09\x01"); self.read()
        self.call(10, 11, b"\0\0\0\0" + short(b"PLAIN") + b"\0\0\0\x0c\0guest\0guest" + short(b"en_US"), 0)
        self.send(10, 31, struct.pack(">HIH", 9, 131072, 0), 0)
        self.call(10, 40, short(b"/") + b"\0\0", 0)
        self.call(20, 10, b"\0")
    def frame(self, kind, body, channel=1):
        self.s.sendall(struct.pack(">BHI", kind, channel, len(body)) + body + b"\xce")
    def send(self, c, m, args, channel=1): self.frame(1, struct.pack(">HH", c, m) + args, channel)
    def read(self): return self.f.read(struct.unpack(">BHI", self.f.read(7))[2] + 1)[:-1]
    def call(self, *a): self.send(*a); return self.read()
    def depth(self, queue):
        return struct.unpack(">II", self.call(50, 10, b"\0\0" + short(queue) + b"\x02\0\0\0\0")[-8:])[0]
    def publish(self, queue, body):
        self.send(60, 40, b"\0\0\0" + short(queue) + b"\0")
        self.frame(2, struct.pack(">HHQHB", 60, 0, len(body), 0x1000, 2)); self.frame(3, body)
    def close(self): self.call(10, 50, b"\0\xc8\0\0\0\0\0", 0)
