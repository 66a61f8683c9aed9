"""Clients that ask for a page every few seconds over connections that they keep open."""
import http.client, sys, threading, time
def client():
    while True:
        try:
            c = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]), timeout=30)
            while True:
                c.request("GET", "/"); c.getresponse().read(); time.sleep(2)
        except Exception:
            time.sleep(0.3)
for _ in range(int(sys.argv[2])):
    threading.Thread(target=client).start()
