import os, socket
server = socket.create_server(("127.0.0.1", 9109)); lost = []
while True:
    c, _ = server.accept()
    if os.path.exists("/run/printer-jam"):
        os.remove("/run/printer-jam"); lost.append(c); continue
    with open("/var/lib/printed", "ab") as f: f.write(c.recv(99))
    c.sendall(b"ok"); c.close()
