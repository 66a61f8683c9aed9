import socket

import web

web.serve(lambda _: socket.getaddrinfo("payments.corp.example", 443, socket.AF_INET))
