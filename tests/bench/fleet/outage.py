"""Breaks one service on many hosts, and checks what the cluster does about it.

One machine cannot diagnose all hosts at once, so they fail in turn. The first host's service does
not start until all others wait for their turn, as they would after failing together.
"""

import json
import math
import os
import signal
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cluster import Cluster
from machine import Stopped, share_cores
from systems import GROUP_SIZE, Hale, Node, request

# The fault must stay away from the first host for this long before another one acts.
TRIAL_SECONDS = 10
# The time for the last host to join the queue, and the time for which the full queue is measured.
# Together they exceed the paging deadline.
DIAGNOSIS_SECONDS, QUEUE_SECONDS = 30, 40
# With them, this must stay within the 5 minutes for which the first run waits for its service.
MAX_SPREAD_SECONDS = 220
APPLIED = "hale_raft_applied_index"
RECORD_POLL_INTERVAL = 5
PAGE_SIZE = 500


class Handler(BaseHTTPRequestHandler):
    server: "Outage"

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.events.append(body | {"at": time.time()})
        self.send_response(202)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def restarts(home: Path) -> list[float]:
    return [float(line) for line in (home / "starts").read_text().split()[1:]]


class Outage(ThreadingHTTPServer):
    """Stands in for PagerDuty."""

    def __init__(self, spread_seconds: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.spread_seconds = spread_seconds
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.events: list[dict[str, Any]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def alerts(self, action: str) -> dict[str, dict[str, Any]]:
        """Returns the first event with this action of each alert."""
        return {e["dedup_key"]: e for e in reversed(self.events) if e["event_action"] == action}

    def play(self, cluster: Cluster, hale: Hale, figures: dict[str, float], limit: int) -> None:
        hosts, desk = [n for n in cluster.nodes if n.number in hale.with_service], cluster.nodes[0]
        # One host stays healthy, because the later loss of the last one is a page of its own.
        hosts.pop()
        earlier, began, deadline = self.alerts("trigger"), time.time(), time.monotonic() + limit

        def pages() -> list[dict[str, Any]]:
            return [page for key, page in self.alerts("trigger").items() if key not in earlier]

        def open_pages() -> list[dict[str, Any]]:
            return [page for page in pages() if page["dedup_key"] not in self.alerts("resolve")]

        share_cores(
            voters=[node.process.pid for node in cluster.nodes if node.number < GROUP_SIZE],
            members=[node.process.pid for node in cluster.nodes if node.number >= GROUP_SIZE],
        )
        cluster.say(f"breaking the service on {len(hosts)} hosts in {self.spread_seconds} s")
        (hold := cluster.top / "hold").touch()
        for position, node in enumerate(hosts):
            if (left := began + self.spread_seconds * position / len(hosts) - time.time()) > 0:
                cluster.rest(left)
            os.kill(node.find("python3"), signal.SIGUSR1)
        cluster.rest(DIAGNOSIS_SECONDS)
        figures["queued"] = len(json.loads(request(desk, "/v1/leases") or "{}").get("waiting", []))
        writes = hale.metrics(desk).get(APPLIED, math.nan)
        cluster.rest(QUEUE_SECONDS)
        writes = hale.metrics(desk).get(APPLIED, math.nan) - writes
        hold.unlink()
        released = time.time() - began
        figures |= {"queue_writes": writes / QUEUE_SECONDS, "released_seconds": released}
        cluster.wait(lambda: all(restarts(node.home) for node in hosts), deadline)
        while time.monotonic() < deadline and (len(recorded(desk)) < len(hosts) or open_pages()):
            cluster.rest(RECORD_POLL_INTERVAL)
        done = sorted((at - began, node.name) for node in hosts for at in restarts(node.home))
        names, records = sorted(name for _, name in done), recorded(desk)
        figures |= {"broken": len(hosts), "restarts": len(done), "records": len(records)}
        figures |= {"pages": len(pages()), "spread_seconds": self.spread_seconds}
        figures["triggers"] = sum(
            e["event_action"] == "trigger" and e["dedup_key"] not in earlier for e in self.events
        )
        for page in pages():
            figures["page_seconds"] = page["at"] - began
            cluster.say(f"page after {page['at'] - began:.0f} s: {page['payload']['summary']}")
        if len(done) > 1:
            for name, index in (("first", 0), ("second", 1), ("last", -1)):
                figures[f"{name}_restart_seconds"] = done[index][0]
        checks = {
            "each host restarts once": names == sorted(node.name for node in hosts),
            "one host goes first": len(done) > 1 and done[1][0] - released >= TRIAL_SECONDS,
            "one page is sent, and resolved": len(pages()) == 1 and not open_pages(),
            "each restart has its record": records == names,
            "the audit log verifies": hale.command(desk, "audit", "verify", "--data-dir", "data"),
        }
        if failed := [what for what, holds in checks.items() if not holds]:
            raise Stopped(f"expected that {'; '.join(failed)}")


def recorded(desk: Node) -> list[str]:
    """Returns the host of each audit record that has a restart."""
    page = request(desk, f"/v1/audit/entries?kind=record&from=0&limit={PAGE_SIZE}") or "{}"
    records = (entry["body"] for entry in json.loads(page).get("entries", []))
    return sorted(
        record["incident_context"]["host"]
        for record in records
        if any(step["status"] != "skipped" for step in record.get("execution_log") or [])
    )
