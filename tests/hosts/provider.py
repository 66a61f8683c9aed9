"""A mock of the provider's resolver, to which a host's resolver forwards."""

import socket
import socketserver
import struct
import threading

from visitors import NOERROR, NXDOMAIN, SERVFAIL

A, NS, SOA = 1, 2, 6
ROOT_SERVER = b"\x01a\x0croot-servers\x03net\0"
ROOT_SOA = ROOT_SERVER + b"\0" + struct.pack("!5I", 1, 1800, 900, 604800, 86400)
# As on the Internet, the root's records stay in a cache for days and addresses only briefly.
ROOT_TTL = 518400
ADDRESS_TTL = 5


def record(owner: bytes, kind: int, ttl: int, data: bytes) -> bytes:
    return owner + struct.pack("!HHIH", kind, 1, ttl, len(data)) + data


def respond(query: bytes, is_broken: bool) -> bytes:
    """Knows the root and `partner.example`. `lame.example` fails, and no other name exists."""
    question = query[12 : query.index(0, 12) + 5]
    name, kind = question[:-4].lower(), int.from_bytes(question[-4:-2])

    def reply(code: int, answer: bytes = b"", authority: bytes = b"") -> bytes:
        header = struct.pack("!5H", 0x8180 | code, 1, bool(answer), bool(authority), 0)
        return query[:2] + header + question + answer + authority

    soa = record(b"\0", SOA, 86400, ROOT_SOA)
    if is_broken or name.endswith(b"\x04lame\x07example\0"):
        return reply(SERVFAIL)
    if name == b"\0":
        answer = {NS: record(b"\0", NS, ROOT_TTL, ROOT_SERVER), SOA: soa}.get(kind)
        return reply(NOERROR, answer) if answer else reply(NOERROR, authority=soa)
    if not name.endswith(b"\x07partner\x07example\0"):
        return reply(NXDOMAIN, authority=soa)
    if kind != A:
        return reply(NOERROR, authority=soa)
    return reply(NOERROR, record(name, A, ADDRESS_TTL, socket.inet_aton("192.0.2.7")))


class Handler(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        query, server = self.request
        server.sendto(respond(query, self.server.is_broken), self.client_address)


class Provider(socketserver.UDPServer):
    """While `is_broken` is set, it responds with SERVFAIL to everything."""

    def __init__(self, address: str) -> None:
        super().__init__((address, 53), Handler)
        self.is_broken = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
