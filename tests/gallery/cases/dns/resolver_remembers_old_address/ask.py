"""Asks the office's DNS server for the database's address and prints it."""
import socket

server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.settimeout(2)
name = b"".join(bytes([len(part)]) + part for part in b"db.corp.example".split(b"."))
server.sendto(b"\x12\x34\x01\x00\x00\x01" + bytes(6) + name + b"\x00\x00\x01\x00\x01", ("127.0.0.9", 53))
print(".".join(str(byte) for byte in server.recv(999)[-4:]))
