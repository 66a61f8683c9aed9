#!/usr/bin/env python3
"""Runs a node under steady incidents and changing series, and fails if its resource use grows.

Needs root and a release build (or HALE_BIN).
"""

import argparse
import itertools
import json
import re
import signal
import socket
import statistics
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

import lab

# The caches of incidents, approvals and log entries take some hundreds of faults to fill.
APPROVAL_FAULT_INTERVAL = 2
# A host runs one restart at a time, which takes 2 to 3 s.
RUN_FAULT_INTERVAL = 4
# A service that failed more often would do so in the cooldown of its last incident.
SECONDS_PER_SERVICE = 128
SERIES_PER_SECOND = 20
# The default limits on series take over an hour to reach. These take 17 minutes: a silent StatsD
# series is reported for 120 more cycles, and keeps its baseline for 15 minutes after that.
CONFIG = """
[baseline]
max_series = 500
[telemetry]
interval = "1s"
statsd = "127.0.0.1:{port}"
limits.statsd_series = 200
[playbooks.params.service_restart]
max_recurrence = 10000
"""
# Without these settings, repairs give way to approval requests.
ALWAYS_REPAIR = """
[breakers]
runs_per_hour = 0
[decision.autonomy]
root_cause_after = 0
"""
# The faults would take 6 hours to fill the history of incidents, so outside alerts fill it first.
HISTORY_LIMIT = 5000
ALERTS_PER_BATCH = 250
WARM_UP_MINUTES = 18
# After the warm-up, the second half of the run may exceed the first by this factor.
MAX_GROWTH = 1.1
# The size of the full history must not hide a leak. This is a tenth of the files without it.
FILES = "other files without the audit log, MB"
MAX_FILE_GROWTH_MB = 1.4
# The Raft log swings between 1,000 and 6,000 entries, in a cycle that can be longer than half a
# run. It has a fixed limit instead.
RAFT_LOG = "Raft log, MB"
MAX_RAFT_LOG_MB = 24


def call(node: lab.Node, route: str, body: object = None) -> Any:
    token = json.loads((node.data / "api.json").read_text())["token"]
    reply = lab.fetch(f"http://{node.cluster}/v1/{route}", token, body)
    if reply is None:
        sys.exit(f"the request to /v1/{route} failed")
    return json.loads(reply)


def fire_and_resolve(node: lab.Node, hosts: set[str]) -> None:
    def send(status: str) -> None:
        labels = {"alertname": "QueueLong", "severity": "info"}
        alerts = [{"status": status, "labels": labels | {"instance": host}} for host in hosts]
        call(node, "alerts/alertmanager", {"alerts": alerts})

    def open_hosts() -> set[str]:
        time.sleep(2)
        incidents = call(node, "history")["incidents"]
        return hosts & {incident["host"] for incident in incidents if not incident["ended_at"]}

    send("firing")
    lab.wait("each alert has an incident", lambda: open_hosts() == hosts)
    send("resolved")
    lab.wait("the alerts' incidents have ended", lambda: not open_hosts())


def measure(node: lab.Node) -> dict[str, float]:
    def megabytes(top: Path) -> float:
        return sum(path.stat().st_blocks for path in top.rglob("*")) * 512 / 1e6

    ballast = sum(path.stat().st_blocks for path in node.data.glob("*ballast*")) * 512 / 1e6
    raft_log = megabytes(node.data / "ledger/log")
    logs = raft_log + megabytes(node.data / "chain")
    return {
        "anonymous memory, MB": lab.memory_mb(node.pid, "RssAnon"),
        "resident memory, MB": lab.memory_mb(node.pid, "VmRSS"),
        "file descriptors": len(list(Path(f"/proc/{node.pid}/fd").iterdir())),
        RAFT_LOG: raft_log,
        FILES: megabytes(node.data) - logs - ballast,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=80)
    parser.add_argument(
        "--approvals",
        action="store_true",
        help="keep the limits on repeated runs, so that faults end in approval requests",
    )
    options = parser.parse_args()
    seconds = options.minutes * 60
    if seconds < (WARM_UP_MINUTES + 10) * 60:
        parser.error(f"--minutes must be at least {WARM_UP_MINUTES + 10}")
    interval = APPROVAL_FAULT_INTERVAL if options.approvals else RUN_FAULT_INTERVAL
    services = SECONDS_PER_SERVICE // interval
    lab.enter()
    shops, port = [lab.Shop(f"shop{n}") for n in range(services)], next(lab.PORTS)
    config = CONFIG.format(port=port) + ("" if options.approvals else ALWAYS_REPAIR)
    config += "".join(shop.section() for shop in shops)
    node = lab.Node("soak", config).run("node")
    for batch in range(HISTORY_LIMIT // ALERTS_PER_BATCH):
        fire_and_resolve(node, {f"db-{batch}-{n}" for n in range(ALERTS_PER_BATCH)})
    sender, names = socket.socket(type=socket.SOCK_DGRAM), itertools.count()
    samples, began = [], time.monotonic()
    for second in range(seconds):
        lines = (f"job.n{next(names)}.items:{second % 7}|g" for _ in range(SERIES_PER_SECOND))
        sender.sendto("\n".join(lines).encode(), ("127.0.0.1", port))
        if second % interval == interval - 1:
            turn = second // interval
            # It may be in the middle of a restart.
            with suppress(ProcessLookupError, ValueError):
                shops[turn % services].send(signal.SIGUSR1)
            # A person restarts what Hale has not.
            if not (earlier := shops[(turn - 5) % services]).is_healthy():
                lab.start(earlier.home, str(earlier.control), "restart").wait()
            try:
                samples.append(measure(node))
            except (FileNotFoundError, ProcessLookupError):
                pass  # A file or a child process ended during the measurement.
        if second % 60 == 59:
            columns = zip(*(s.values() for s in samples[-60 // interval :]), strict=True)
            values = ", ".join(f"{statistics.median(column):.1f}" for column in columns)
            print(f"minute {second // 60 + 1}: {values}", file=sys.stderr, flush=True)
        time.sleep(max(0, began + second + 1 - time.monotonic()))
    start, has_grown = len(samples) * WARM_UP_MINUTES * 60 // seconds, False
    middle = (start + len(samples)) // 2
    parts = (samples[:start], samples[start:middle], samples[middle:])
    outcomes = Counter(re.findall(r'outcome="(\w+)"', (node.home / "output").read_text()))
    print(f"{seconds // interval} faults, {next(names)} series, records: {dict(outcomes)}\n")
    print("| Median | Warm-up | First half | Second half |\n| --- | --- | --- | --- |")
    for name in samples[0]:
        warm_up, first, second_half = (statistics.median(s[name] for s in part) for part in parts)
        print(f"| {name} | {warm_up:.1f} | {first:.1f} | {second_half:.1f} |")
        has_grown |= name != RAFT_LOG and second_half > first * MAX_GROWTH
        has_grown |= name == FILES and second_half > first + MAX_FILE_GROWTH_MB
    has_grown |= max(sample[RAFT_LOG] for sample in samples) > MAX_RAFT_LOG_MB
    if has_grown or not outcomes["success"]:
        sys.exit("resource use has grown, or no incident was remediated")


main()
