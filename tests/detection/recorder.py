"""Records what a node observes, beside what its host's real client gets."""

import gzip
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]
# When a client's request began, and whether it passed. Further items are ignored.
Check = Sequence[Any]

# Where the runners leave recordings. Without it, they record nothing.
DIRECTORY = os.environ.get("HALE_RECORD")
# A node that repaired the fault would end the outage that the replay has to detect.
OBSERVE = '\n[decision]\nmode = "observe"\n'
DATA = "/var/lib/hale"
# All periods are in seconds.
WARM_UP_PERIOD = 60
WATCH_PERIOD = 75
POLL_INTERVAL = 1
# Failures that end sooner, as in a restart, are no outage.
MIN_OUTAGE_PERIOD = 10
# How long the client must succeed until an outage is over.
STEADY_PERIOD = 15


@dataclass
class Outage:
    """A period in which the client failed."""

    began: float
    last_failure: float
    ended: float | None = None


def outages(checks: Sequence[Check]) -> list[Outage]:
    """Returns the periods from a failed request to the first success of a lasting series."""
    found: list[Outage] = []
    first_success = None
    for at, passed, *_ in sorted(checks, key=lambda check: check[0]):
        is_failing = bool(found) and found[-1].ended is None
        if not passed:
            first_success = None
            if not is_failing:
                found.append(Outage(at, at))
            found[-1].last_failure = at
        elif is_failing:
            first_success = first_success or at
            if at - first_success >= STEADY_PERIOD:
                found[-1].ended = first_success

    return [one for one in found if one.last_failure - one.began >= MIN_OUTAGE_PERIOD]


def since_last_success(checks: Sequence[Check], fault: float | None) -> Sequence[Check]:
    """Omits the requests to the healthy host, so that a stray failure does not extend the outage."""
    last = max((at for at, passed, *_ in checks if passed and at < (fault or 0)), default=0)
    if outages([check for check in checks if check[0] < last]):
        raise RuntimeError("cannot record: the client had an outage before the fault")
    return [check for check in checks if check[0] >= last]


def milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


def score(found: list[Outage], fault: float | None, alarms: list[float]) -> Json:
    """Returns the part of a header that compares the node's alarms with the outages."""
    periods, detected, unexplained = [], [], set(alarms)
    for outage in found:
        period = {"from": milliseconds(outage.began), "until": milliseconds(outage.ended)}

        # A node can see a fault before the client's next request does.
        start = outage.began
        if fault is not None and fault <= start:
            start, period["fault"], fault = fault, milliseconds(fault), None

        own = {at for at in unexplained if start <= at <= (outage.ended or at)}
        unexplained -= own
        periods.append(period)
        detected.append(milliseconds(min(own, default=None)))

    return {"outages": periods, "detected": detected, "false_pages": len(unexplained)}


class Recorder:
    """Follows the node of a host. Create it before the node starts, and stop it while it runs."""

    def __init__(self, host: Any, binary: Path) -> None:
        self.host = host
        self.binary = binary
        # When each incident first counted as an outage, and its row at that time.
        self.alarms: dict[str, tuple[float, Json]] = {}
        self.lines: list[str] = []
        self.has_responded = False
        self.stopped = threading.Event()

        host.run(f"install -d --mode=700 {DATA}; touch {DATA}/observations.jsonl")
        self.thread = threading.Thread(target=self._follow, daemon=True)
        self.thread.start()

    def _follow(self) -> None:
        # An incident does not say when its urgency rose, so it has to be polled.
        while not self.stopped.wait(POLL_INTERVAL) and self.host.is_running():
            for row in self._incidents():
                if row["urgency"] == "page" or row["route"] == "execute":
                    self.alarms.setdefault(row["id"], (time.time(), row))

    def _incidents(self) -> list[Json]:
        """Returns the node's incidents, or none while it is down. It starts no process in the host."""
        leader = self.host.leader
        try:
            token = json.loads(Path(f"/proc/{leader}/root{DATA}/api.json").read_text())["token"]
            curl = ["curl", "--silent", "--fail", "--max-time", "10", "--noproxy", "*"]
            curl += ["--header", f"Authorization: Bearer {token}"]
            curl += ["127.0.0.1:7117/v1/incidents?state=all&limit=100"]
            body = subprocess.check_output(["nsenter", "--target", leader, "--net", *curl])
            rows = json.loads(body)["incidents"]
        except (OSError, ValueError, subprocess.CalledProcessError):
            self.has_responded = False
            return []

        self.has_responded = True
        return rows

    def stop(self) -> None:
        """Ends the recording, and fetches the node's observations."""
        self.stopped.set()
        self.thread.join()
        if not self.has_responded:
            raise RuntimeError("cannot record: the node does not list its incidents")

        # The node may be writing its last line.
        self.lines = self.host.run(f"cat {DATA}/observations.jsonl").split("\n")[:-1]

    def save(
        self,
        case: str,
        checks: Sequence[Check],
        fault: float | None,
        owns: Callable[[Json], bool] = lambda _: True,
    ) -> None:
        """Writes a recording, with the observations and incidents that `owns` selects."""
        lines = [line for line in self.lines if owns(json.loads(line))]
        alarms = [(at, row) for at, row in self.alarms.values() if owns(row)]
        found = outages(since_last_success(checks, fault))
        header = {"case": case} | score(found, fault, [at for at, _ in alarms])
        self.write(header, lines)
        for at, row in alarms:
            print(f"  {milliseconds(at)} {row['service']}: {row['title']}", file=sys.stderr)

    def write(self, header: Json, lines: list[str]) -> None:
        """Writes the recording of the header's case."""
        case, header = header["case"], header | {"binary": describe(self.binary)}
        print(json.dumps(header), f"and {len(lines)} observations", file=sys.stderr)

        # This is still a result: a node observes nothing if it has discovered no service.
        if not lines:
            print(f"  {case} has no observation; does this binary record?", file=sys.stderr)

        path = Path(DIRECTORY or ".", f"{case}.jsonl.gz")
        path.parent.mkdir(parents=True, exist_ok=True)
        text = "".join(f"{line}\n" for line in [json.dumps(header), *lines])
        path.write_bytes(gzip.compress(text.encode(), mtime=0))


def describe(binary: Path) -> str:
    """Returns the version of a binary, and the commit that it was built from."""
    version = subprocess.check_output([binary, "--version"], text=True).strip()
    head = ["git", "-C", str(Path(__file__).parent), "rev-parse", "--short=8", "HEAD"]
    commit = os.environ.get("HALE_COMMIT") or subprocess.check_output(head, text=True).strip()
    return f"{version}, {commit}"
