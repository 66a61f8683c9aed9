"""As much of AMQP 0-9-1 as one queue needs."""
import socket, struct
def short(s): return bytes([len(s)]) + s
class Queue:
    def __init__(self, name, timeout=None):
        self.name = short(name); self.s = socket.create_connection(('127.0.0.1', 5672), timeout); self.f = self.s.makefile('rb')
        self.s.sendall(b'AMQP\0\0\x09\x01'); self.read()
        self.call(0, 10, 11, b'\0\0\0\0' + short(b'PLAIN') + struct.pack('>I', 12) + b'\0guest\0guest' + short(b'en_US'))
        self.method(0, 10, 31, struct.pack('>HIH', 16, 131072, 0))
        self.call(0, 10, 40, short(b'/') + b'\0\0'); self.call(1, 20, 10, b'\0')
        self.ready, self.consumers = struct.unpack('>II', self.call(1, 50, 10, b'\0\0' + self.name + b'\x02\0\0\0\0')[-8:])
    def frame(self, kind, channel, body): self.s.sendall(struct.pack('>BHI', kind, channel, len(body)) + body + b'\xce')
    def method(self, channel, c, m, args): self.frame(1, channel, struct.pack('>HH', c, m) + args)
    def read(self): return self.f.read(struct.unpack('>BHI', self.f.read(7))[2] + 1)[:-1]
    def call(self, *args): self.method(*args); return self.read()
    def close(self): self.call(0, 10, 50, b'\0\xc8\0\0\0\0\0')
    def publish(self, body):
        self.method(1, 60, 40, b'\0\0\0' + self.name + b'\0')
        self.frame(2, 1, struct.pack('>HHQHB', 60, 0, len(body), 0x1000, 2)); self.frame(3, 1, body)
    def consume(self, work):
        self.call(1, 60, 10, struct.pack('>IHB', 0, 1, 0)); self.call(1, 60, 20, b'\0\0' + self.name + short(b'c') + b'\0\0\0\0\0')
        while True:
            tag = self.read()[6:14]; self.read(); work(self.read()); self.method(1, 60, 80, tag + b'\0')
