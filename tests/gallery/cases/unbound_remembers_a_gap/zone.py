#!/usr/bin/python3
import os, socket, struct
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.bind(("127.0.0.9", 5309))
zone = b"\5plant\7example\0"
soa = b"\2ns" + zone + b"\4root" + zone + struct.pack(">5I", 1, 3600, 600, 86400, 3600)
while True:
    q, peer = s.recvfrom(1500); end = q.index(0, 12) + 1
    there = q[12:end].lower() == b"\3erp" + zone and not os.path.exists("/run/zone.rebuilding")
    if there and q[end:end + 2] == b"\0\1":
        head, tail = (0x8580, 1, 1, 0, 0), b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 1, 4) + bytes([127, 0, 0, 40])
    else:
        head, tail = (0x8580 if there else 0x8583, 1, 0, 1, 0), zone + struct.pack(">HHIH", 6, 1, 3600, len(soa)) + soa
    s.sendto(q[:2] + struct.pack(">5H", *head) + q[12:end + 4] + tail, peer)
