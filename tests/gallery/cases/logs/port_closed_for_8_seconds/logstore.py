"""Stores forwarded log lines. On SIGUSR1 it closes its port while it reindexes."""

import select
import signal
import socket
import threading
import time

REINDEX_SECONDS = 8
reindex = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: reindex.set())

while True:
    listener = socket.create_server(("127.0.0.1", 5519))
    sockets = [listener]
    while not reindex.is_set():
        for ready in select.select(sockets, [], [], 0.2)[0]:
            if ready is listener:
                sockets.append(listener.accept()[0])
                continue
            try:
                data = ready.recv(65536)
            except OSError:
                data = b""
            if data:
                with open("/var/lib/logstore/all", "ab") as store:
                    store.write(data)
            else:
                sockets.remove(ready)
                ready.close()
    for each in sockets:
        each.close()
    time.sleep(REINDEX_SECONDS)
    reindex.clear()
