import selectors, socket, time
l = socket.create_server(("127.0.0.1", 8471), backlog=512); sel = selectors.DefaultSelector(); sel.register(l, 1)
while True:
    for key, _ in sel.select():
        c = key.fileobj
        if c is l:
            try: sel.register(l.accept()[0], 1)
            except OSError as e: print("ERROR accept:", e); time.sleep(0.5)
            continue
        try:
            b = c.recv(4096)
            if b.startswith(b"beat"): continue
            if b: c.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok")
        except OSError: pass
        sel.unregister(c); c.close()
