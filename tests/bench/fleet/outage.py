"""Breaks one service on many hosts at the same moment, and checks what the cluster does about it."""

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
from machine import Stopped
from systems import Hale, Node, request

# The fault must stay away from the first host for this long before another one acts.
TRIAL_SECONDS = 10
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

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.events: list[dict[str, Any]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def alerts(self, action: str) -> dict[str, dict[str, Any]]:
        """Returns the first event with this action of each alert."""
        return {e["dedup_key"]: e for e in reversed(self.events) if e["event_action"] == action}

    def play(self, cluster: Cluster, hale: Hale, figures: dict[str, float], limit: int) -> None:
        hosts, desk = [n for n in cluster.nodes if n.number in hale.with_service], cluster.nodes[0]
        pids, writes = [node.find("python3") for node in hosts], hale.metrics(desk)[APPLIED]
        earlier, began, deadline = self.alerts("trigger"), time.time(), time.monotonic() + limit

        def pages() -> list[dict[str, Any]]:
            return [page for key, page in self.alerts("trigger").items() if key not in earlier]

        def open_pages() -> list[dict[str, Any]]:
            return [page for page in pages() if page["dedup_key"] not in self.alerts("resolve")]

        cluster.say(f"breaking the service on {len(hosts)} hosts")
        for pid in pids:
            os.kill(pid, signal.SIGUSR1)
        cluster.wait(lambda: all(restarts(node.home) for node in hosts), deadline)
        while time.monotonic() < deadline and (len(recorded(desk)) < len(hosts) or open_pages()):
            cluster.rest(RECORD_POLL_INTERVAL)

        done = sorted((at - began, node.name) for node in hosts for at in restarts(node.home))
        names, records = sorted(name for _, name in done), recorded(desk)
        writes = hale.metrics(desk).get(APPLIED, math.nan) - writes
        figures |= {"broken": len(hosts), "restarts": len(done), "records": len(records)}
        figures |= {"pages": len(pages()), "outage_writes": writes}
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
            "one host goes first": len(done) > 1 and done[1][0] - done[0][0] >= TRIAL_SECONDS,
            "one page is sent, and resolved": len(pages()) == 1 and not open_pages(),
            "no live node is reported dead": not cluster.false_deaths,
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
