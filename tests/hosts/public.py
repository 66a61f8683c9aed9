"""The public of the field's applications: their users, their rush hours and their scanners."""

import contextlib
import http.client
import secrets
import socket
import subprocess
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from host import ROOT, Host
from lab import OUTSIDERS
from visitors import FAILURES, TIMEOUT

STACKS = ROOT / "tests/field/stacks"
READERS, SCANNERS = OUTSIDERS[:20], OUTSIDERS[20:]
BURST_CLIENTS = 4
BURST_REQUESTS = 60
# What scanners commonly ask for. None of it exists.
SCANNED_PATHS = [
    "/.env",
    "/.git/config",
    "/admin.php",
    "/shell.php",
    "/phpmyadmin/index.php",
    "/vendor/phpunit/phpunit/src/Util/PHP/eval-stdin.php",
    "/actuator/health",
    "/cgi-bin/luci",
    "/backup.sql",
    "/error/fatal-exception.php",
]
# The start of a TLS handshake, which scanners also send to plain ports.
CLIENT_HELLO = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"


def user_of(stack: str) -> Callable[[Host], None]:
    """Returns a visit that writes to an application and reads from it, like its field client."""
    script = (STACKS / stack / "check").read_text()

    def visit(host: Host) -> None:
        ended = host.attempt(script, timeout=3 * TIMEOUT)
        if ended.returncode != 0:
            raise subprocess.SubprocessError(f"{stack}: {ended.stderr[-200:]}")

    visit.__name__ = stack
    return visit


class Site:
    """A web site, and the statuses that clients from outside have got."""

    def __init__(self, host: Host, name: str, pages: list[str]) -> None:
        self.host, self.name, self.pages = host, name, pages
        self.statuses: Counter[int] = Counter()

    def get(self, path: str, name: str | None = None, client: str | None = None) -> int:
        source = (client or secrets.choice(READERS), 0)
        connection = http.client.HTTPConnection(self.host.address, 80, TIMEOUT, source)
        with contextlib.closing(connection):
            connection.request("GET", path, headers={"Host": name or self.name})
            response = connection.getresponse()
            response.read()
        self.statuses[response.status] += 1
        return response.status

    def read(self, _: object = None) -> None:
        if (status := self.get(secrets.choice(self.pages))) != 200:
            raise OSError(f"{self.name} responds with {status}")

    def burst(self) -> None:
        """Reads pages from several clients at once, as fast as the site responds."""
        with ThreadPoolExecutor(BURST_CLIENTS) as pool:
            list(pool.map(self.read, range(BURST_CLIENTS * BURST_REQUESTS)))

    def scan(self) -> None:
        """Asks for the scanned paths by name and by address, and talks another protocol."""
        client = secrets.choice(SCANNERS)
        for name in (self.name, self.host.address):
            for path in SCANNED_PATHS:
                with contextlib.suppress(*FAILURES):
                    self.get(path, name, client)
        with socket.create_connection((self.host.address, 80), TIMEOUT, (client, 0)) as plain:
            plain.sendall(CLIENT_HELLO)
