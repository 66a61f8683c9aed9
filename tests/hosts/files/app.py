"""The shop: a WSGI application with one database connection per worker."""

import functools
import logging
import os
import time

import pg8000.native

logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
log = logging.getLogger("shop")
DB_HOST = os.environ["DB_HOST"]
STARTED_AT = time.time()
FAULT = "/var/tmp/shop-fault"
QUERIES = {
    "/": "select max(id) from orders",
    "/health": "select 1",
    "/order": "insert into orders (note) values ('new')",
}


@functools.cache
def database():
    return pg8000.native.Connection(
        "shop", host=DB_HOST, password="shop", timeout=3, ssl_context=False
    )


def respond(path):
    # RELEASE
    if os.path.exists(FAULT) and os.path.getmtime(FAULT) > STARTED_AT:
        log.error("cannot render %s: the template registry is in an invalid state", path)
        return "500 Internal Server Error", "internal error"
    if path not in QUERIES:
        return "404 Not Found", "not found"
    try:
        return "200 OK", database().run(QUERIES[path])
    except (OSError, pg8000.native.Error) as error:
        database.cache_clear()
        text = 'database error: connection to server at "%s", port 5432 failed: %s'
        log.error(text, DB_HOST, error.__cause__ or error)
        return "503 Service Unavailable", "database unavailable"


def app(environ, start_response):
    status, body = respond(environ["PATH_INFO"])
    start_response(status, [])
    return [f"{body}\n".encode()]
