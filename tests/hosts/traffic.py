"""The shop's customers. Every loop ends after a number of requests."""

import http.client
import threading
from concurrent.futures import ThreadPoolExecutor

STEADY_INTERVAL = 0.5
MAX_STEADY_REQUESTS = 7200
BURST_CLIENTS = 12
BURST_REQUESTS = 250
BURST_INTERVAL = 0.1


def status(host, path="/"):
    """Returns the status of a request through the host's nginx, or None without a response."""
    connection = http.client.HTTPConnection(host.address, timeout=10)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        response.read()
        return response.status
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


class Traffic:
    """Sends 2 requests per second to each host, for an hour at most."""

    def __init__(self, hosts):
        self.hosts, self.stopped = hosts, threading.Event()
        self.pool = ThreadPoolExecutor(len(hosts) * (1 + BURST_CLIENTS))
        for host in hosts:
            self.pool.submit(self._browse, host, MAX_STEADY_REQUESTS, STEADY_INTERVAL)

    def burst(self):
        """Sends about 50 times the usual load for 30 s, and returns the statuses."""
        clients = self.pool.map(
            lambda host: self._browse(host, BURST_REQUESTS, BURST_INTERVAL),
            self.hosts * BURST_CLIENTS,
        )
        return set().union(*clients)

    def close(self):
        self.stopped.set()
        self.pool.shutdown()

    def _browse(self, host, requests, interval):
        statuses = set()
        for n in range(requests):
            if self.stopped.wait(interval):
                break
            statuses.add(status(host, "/" if n % 5 else "/order"))
        return statuses
