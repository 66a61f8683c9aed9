"""Uses both ports of each shop from several addresses, and writes each port's last result to a file."""

import http.client
import itertools
import sys
import threading
import time
from pathlib import Path


def visit(port: int) -> None:
    for number in itertools.count():
        address = (f"127.0.0.{2 + number % 5}", 0)
        client = http.client.HTTPConnection("127.0.0.1", port, 3, address)
        try:
            client.request("GET", ["/", "/cart"][number % 2])
            response = client.getresponse()
            response.read()
            works = response.status == 200
        except (OSError, http.client.HTTPException):
            works = False
        client.close()

        Path(f"/run/works-{port}").write_text("yes" if works else "no")
        time.sleep(1)


for first in map(int, sys.argv[1:]):
    for port in (first, first + 1):
        threading.Thread(target=visit, args=[port]).start()
