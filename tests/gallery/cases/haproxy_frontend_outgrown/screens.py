import http.client, threading, time
open("/run/screens.started", "w").close()
def screen():
    while True:
        c = http.client.HTTPConnection("127.0.0.1", 8433, timeout=60)
        try:
            while True:
                c.request("GET", "/", headers={"Connection": "keep-alive"}); c.getresponse().read(); time.sleep(3)
        except Exception: c.close(); time.sleep(1)
for _ in range(55): threading.Thread(target=screen).start()
