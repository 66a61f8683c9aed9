"""The office's time server: it answers each question with this machine's time."""
import socket
import struct
import time


def now():
    seconds = time.time() + 2208988800
    return struct.pack("!II", int(seconds), int(seconds % 1 * 2**32))


server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.5", 123))
while True:
    question, client = server.recvfrom(1024)
    came = now()
    head = struct.pack("!BBBbII4s", question[0] & 0x38 | 4, 2, question[2], -20, 0, 64, b"\x0a\x14\x00\x01")
    server.sendto(head + came + question[40:48] + came + now(), client)
