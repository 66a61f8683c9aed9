"""Holds a database connection while it waits for an API that never responds."""

import socket
import time

import database

while True:
    try:
        connection = database.Connection()
        break
    except database.DatabaseError:
        time.sleep(1)
connection.query("select max(id) from orders")
socket.create_connection(("127.0.0.99", 9999)).recv(1)
