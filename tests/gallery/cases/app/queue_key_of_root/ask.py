"""A client of the queue: it sees the certificate and is greeted."""
import socket
import ssl

line = socket.create_connection(("127.0.0.1", 4222), timeout=2)
assert line.recv(4096).startswith(b"INFO ")
context = ssl.create_default_context(cafile="/etc/nats/cert.pem")
secure = context.wrap_socket(line, server_hostname="localhost")
secure.sendall(b'CONNECT {"verbose":false}\r\nPING\r\n')
assert b"PONG" in secure.recv(4096)
