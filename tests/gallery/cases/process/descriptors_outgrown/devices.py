import socket, threading, time
open("/run/devices.started", "w").close()
def device():
    while True:
        try:
            with socket.create_connection(("127.0.0.1", 8471)) as s:
                s.settimeout(2)
                while True:
                    s.sendall(b"beat")
                    try:
                        if not s.recv(1): break
                    except TimeoutError: pass
        except OSError: time.sleep(0.3)
for _ in range(180): threading.Thread(target=device).start()
