"""The service that the first node watches, and the configuration that describes it."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import cluster
from checks import wait_for
from hale import Hale, Node

PORT = 7400
PLAYBOOK = "shop_repair"
# A node delays the third incident in a row by 1 min.
INCIDENT_TIMEOUT = 180

HEALTH_CONFIG = f"""\
[[telemetry.health]]
service = "shop"
http = "http://127.0.0.1:{PORT}/health"
timeout = "10s"
"""

# The thresholds are low so that the test does not depend on the ranking model.
DECISION_CONFIG = """\
[decision]
execute_at = 0.05
ask_at = 0.05

[decision.autonomy]
root_cause_after = 2
"""
# Continues `[decision.autonomy]`. Since 0.6, manual runs do not count towards a promotion.
EARLY_PROMOTION = "promote_after = 1\n"


def nodes(hale: Hale, builtins: list[str], autonomy: str = "", second: str = "") -> list[Node]:
    """Returns the nodes, not yet started, with further settings for autonomy and for node 2."""
    common = DECISION_CONFIG + autonomy + cluster.playbooks_config(builtins)
    common += 'directory = "playbooks"\n'
    own = {1: HEALTH_CONFIG, 2: second}
    return [
        Node(hale, host, number, own.get(number, "") + common)
        for number, host in enumerate(cluster.HOSTS, 1)
    ]


def history(node: Node) -> dict:
    return node.get(f"/v1/playbooks/{PLAYBOOK}")["history"]


def wait_for_successes(node: Node, count: int) -> None:
    wait_for(f"{count} successful runs", lambda: history(node)["succeeded"] == count)
    wait_until_idle(node)


def wait_until_idle(node: Node) -> None:
    wait_for("incidents to resolve", lambda: not node.get("/v1/incidents")["incidents"])
    wait_for("runs to end", lambda: not node.get("/v1/executions")["executions"])
    wait_for("leases to close", lambda: not node.get("/v1/leases")["leases"])


def wait_for_readings(node: Node) -> None:
    """Waits until the node has enough samples to report a history and rates."""
    wait_for("sensor readings", lambda: node.get("/v1/status")["uptime_seconds"] >= 2)


def wait_for_approval(node: Node) -> str:
    return wait_for("an approval", lambda: node.get("/v1/approvals")["approvals"])[0]["id"]


def wait_for_anomaly(node: Node) -> None:
    """Waits until the open incident has an anomaly, which is part of its signature."""

    def anomalies():
        rows = node.get("/v1/incidents")["incidents"]
        return rows and node.get(f"/v1/incidents/{rows[0]['id']}")["incident"]["anomalies"]

    wait_for("an incident with an anomaly", anomalies, INCIDENT_TIMEOUT)


class Shop(ThreadingHTTPServer):
    """Serves `GET /health`, and `POST /repair`, which blocks until `may_repair` is set."""

    def __init__(self, port: int = PORT):
        super().__init__(("127.0.0.1", port), _Handler)
        self.healthy = True
        self.repair_requested = threading.Event()
        self.may_repair = threading.Event()
        self.may_repair.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def fail(self) -> None:
        self.repair_requested.clear()
        self.may_repair.clear()
        self.healthy = False

    def wait_for_repair_request(self) -> None:
        wait_for("the playbook to run", self.repair_requested.is_set)

    def handle_error(self, request, client_address):
        """Ignores the connections that a stopping node resets."""


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self._respond(200 if self.server.healthy else 503)

    def do_POST(self):
        self.server.repair_requested.set()
        self.server.may_repair.wait()
        self.server.healthy = True
        self._respond(200)

    def _respond(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        """Keeps requests out of the test output."""
