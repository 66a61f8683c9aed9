#!/usr/bin/python3
import socket, threading, time
def kiosk():
    while True:
        try:
            with socket.create_connection(("127.0.0.1", 8320)) as s:
                s.sendall(b"GET /menu HTTP/1.1\r\nHost: menus\r\n\r\n")
                while s.recv(4096):
                    pass
        except OSError:
            pass
        time.sleep(0.5)
for _ in range(55):
    threading.Thread(target=kiosk).start()
    time.sleep(0.03)
