import sqlite3
import threading

import web

orders = sqlite3.connect("/var/lib/shop/shop.db", check_same_thread=False, isolation_level=None)
orders.execute("create table if not exists orders (total)")
lock = threading.Lock()


def take_order(_):
    with lock:
        orders.execute("insert into orders values (1)")


web.serve(take_order)
