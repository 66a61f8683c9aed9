import time


def app(environ, start_response):
    time.sleep(18 if environ["PATH_INFO"] == "/checkout" else 0)
    start_response("200 OK", [("Content-Length", "2")])
    return [b"ok"]
