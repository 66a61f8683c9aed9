import select, signal, socket, time
asked = []
signal.signal(signal.SIGUSR1, lambda *_: asked.append(1))
while True:
    open_ = [socket.create_server(("127.0.0.1", 5519))]
    while not asked:
        for s in select.select(open_, [], [], 0.2)[0]:
            if s is open_[0]:
                open_.append(s.accept()[0])
                continue
            try:
                data = s.recv(65536)
            except OSError:
                data = b""
            if data:
                with open("/var/lib/logstore/all", "ab") as store:
                    store.write(data)
            else:
                open_.remove(s)
                s.close()
    for s in open_:
        s.close()
    time.sleep(3)
    asked.clear()
