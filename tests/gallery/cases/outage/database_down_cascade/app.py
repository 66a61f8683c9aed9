"""Exits when it loses its database connection, and cannot start without one."""

import os
import threading
import time

import database
import web


def poll(pool):
    try:
        while True:
            pool.query("select 1")
            time.sleep(0.5)
    except (database.DatabaseError, OSError) as error:
        web.log("ERROR", f"database pool failed: {error}")
        os._exit(1)


threading.Thread(target=poll, args=[database.Connection()], daemon=True).start()
web.serve()
