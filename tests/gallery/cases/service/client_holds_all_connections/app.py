"""Opens a connection for each request, and keeps those of /export."""

import database
import web

leaked = []


def work(path):
    connection = database.Connection()
    if path == "/export":
        connection.query("begin")
        leaked.append(connection)
    else:
        connection.close()


web.serve(work)
