"""The shop: four workers, each of which serves one customer after the other. To pay takes two seconds."""
import os
import socket
import time

server = socket.create_server(("127.0.0.1", 8080), backlog=1024)


def say(text):
    with open("/var/log/shop.log", "a") as log:
        log.write(time.strftime("%Y-%m-%d %H:%M:%S") + f" INFO [{os.getpid()}] {text}\n")


def work():
    while True:
        client, _ = server.accept()
        try:
            asked = client.recv(4096)
            if b" /buy" in asked:
                order = asked.split()[1].decode().rpartition("/")[2]
                say(f"order {order}: the card is charged")
                time.sleep(2)
                say(f"order {order}: paid")
                with open("/var/lib/orders", "a") as file:
                    file.write(order + "\n")
            client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\nthe shop\n")
        except OSError:
            pass
        client.close()


for _ in range(4):
    if os.fork() == 0:
        work()
os.wait()
