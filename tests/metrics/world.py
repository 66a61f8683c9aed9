"""Three nodes with an incident, runs, and the optional features that have metrics."""

import shutil
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import cluster
import sandbox
import shop
from checks import wait_for
from hale import Hale, Node

EXPORTER_PORT, STATSD_PORT, OTLP_PORT, CLOSED_PORT = 7401, 7402, 7403, 7404

# Each name breaks another of promtool's rules.
EXPOSITION = b"""\
# TYPE node_memory_MemAvailable_bytes gauge
node_memory_MemAvailable_bytes{numaNode="0"} 1
job:errors:rate5m 2
jobs_total 3
jobs_count 4
jobs_sum 5
jobs_bucket{le="1"} 6
lag{quantile="0.5"} 7
latency_ms 8
latency_milliseconds 9
days_left 10
queue_gauge 11
# TYPE sent_kilobits counter
sent_kilobits 12
"""

COMMON = f"""
[decision]
mode = "ask"
execute_at = 0.05
ask_at = 0.05

[notify]
group_wait = "0s"

[notify.webhook.closed]
url = "http://127.0.0.1:{CLOSED_PORT}/"
secret = "not a secret"
"""

# The first line continues the table `[telemetry]`.
SOURCES = f"""\
statsd = "127.0.0.1:{STATSD_PORT}"
{shop.HEALTH_CONFIG}
[telemetry.otlp]
http = "127.0.0.1:{OTLP_PORT}"

[[telemetry.prometheus]]
url = "http://127.0.0.1:{EXPORTER_PORT}/metrics"

[[telemetry.prometheus]]
url = "http://127.0.0.1:{CLOSED_PORT}/metrics"
"""


class Exporter(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", str(len(EXPOSITION)))
        self.end_headers()
        self.wfile.write(EXPOSITION)

    def log_message(self, *args: object) -> None:
        """Keeps requests out of the test output."""


class World:
    """The first node watches the shop and has the sources."""

    def __init__(self, binary: Path, directory: Path):
        hale = Hale(binary, directory)
        (directory / "playbooks").mkdir()
        shutil.copy(Path(shop.__file__).parent / "inputs/shop_repair.yaml", directory / "playbooks")
        archive = sandbox.hand_over(directory / "archive")
        common = COMMON + cluster.playbooks_config(cluster.builtin_names(hale))
        common += 'directory = "playbooks"\n'
        self.nodes = [
            Node(hale, host, number, (SOURCES if number == 1 else "") + common)
            for number, host in enumerate(cluster.HOSTS, 1)
        ]
        for node in self.nodes:
            with (directory / node.config).open("a") as config:
                config.write(f'[audit.directory]\npath = "{archive / node.name}"\n')
        self.first = self.nodes[0]
        self.shop = shop.Shop()
        exporter = ThreadingHTTPServer(("127.0.0.1", EXPORTER_PORT), Exporter)
        threading.Thread(target=exporter.serve_forever, daemon=True).start()

    def start(self) -> None:
        cluster.form(self.nodes)

    def break_shop(self) -> str:
        """Returns the ID of the resulting approval request."""
        self.shop.healthy = False
        return shop.wait_for_approval(self.first)

    def send_statsd(self) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(b"queue.count:4|g", ("127.0.0.1", STATSD_PORT))
        wait_for("the StatsD gauge", lambda: "hale_host_custom_queue" in self.page(self.first))

    def page(self, node: Node) -> str:
        return node.fetch("GET", "/metrics").decode()
