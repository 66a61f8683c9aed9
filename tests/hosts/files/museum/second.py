"""The relaunch: JSON logs, much smaller pages, and a front page that redirects to a language."""

import json
import sys
import time
from collections.abc import Callable

PAGES = {"/en/": "Come in", "/hours": "Daily, 10 to 18", "/tickets": "14 euros"}


def respond(path: str) -> tuple[str, list[tuple[str, str]], str]:
    if path == "/":
        return "302 Found", [("Location", "/en/")], ""
    if path not in PAGES:
        return "404 Not Found", [], "<!doctype html><title>Lost?</title>"
    shell = '<!doctype html><title>Museum</title><script src="/app.js"></script>'
    return "200 OK", [], f"{shell}<main>{PAGES[path]}</main>"


def app(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    status, headers, body = respond(environ["PATH_INFO"])
    event = {"ts": time.time(), "event": "view.served", "view": environ["PATH_INFO"], "error": None}
    print(json.dumps(event), file=sys.stderr, flush=True)

    headers += [("Content-Type", "text/html; charset=utf-8"), ("Content-Length", str(len(body)))]
    start_response(status, headers)
    return [body.encode()]
