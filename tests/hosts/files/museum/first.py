"""The first release of a museum's site: pages of several kB, and 2 lines of text for each request."""

import logging
from collections.abc import Callable

logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
log = logging.getLogger("museum")
PAGES = {"/": "Welcome", "/hours": "Open from 10 to 18", "/tickets": "12 euros"}


def app(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    path = environ["PATH_INFO"]
    if path not in PAGES:
        log.warning("no page at %s", path)
        start_response("404 Not Found", [("Content-Type", "text/plain")])
        return [b"not found\n"]

    body = f"<html><h1>Museum</h1>{f'<p>{PAGES[path]}</p>' * 400}</html>".encode()
    log.info("loaded the texts for %s", path)
    log.info("rendered %s in %d bytes", path, len(body))
    start_response("200 OK", [("Content-Type", "text/html"), ("Content-Length", str(len(body)))])
    return [body]
