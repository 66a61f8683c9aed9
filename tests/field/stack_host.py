"""A host with the stack of a case, its neighbours and a client."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from hosts.host import ROOT, Host, Parts
from outage import HERE, Case

Json = dict[str, Any]
# What a run that has begun may take, in seconds: systemd's stop timeout and a verification.
RUN_TIMEOUT = 150
# What a service gets to recover after an action.
RECOVERY_TIMEOUT = 25
# What one run of the client's check may take.
CHECK_TIMEOUT = 15
# How long the client must succeed until an outage counts as over.
STEADY_PERIOD = 15


def wait(condition: Callable[[], object], seconds: float) -> bool:
    """Returns whether a condition comes true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(1)
    return True


class Site:
    """One host of a case. Its client runs `check` every 2.5 s."""

    def __init__(self, case: Case, parts: Parts, scratch: Path) -> None:
        self.case = case
        self.scratch = scratch
        files = scratch / "case"
        files.mkdir()
        for path in [*case.files().values(), ROOT / "deploy/systemd/hale.service"]:
            shutil.copy(path, files)

        # When each request began, whether it passed, and the output of a failed one.
        self.checks: list[tuple[float, bool, str]] = []
        self.loads: list[float] = []
        # When the host began to reboot, and when it was up again.
        self.downtime: tuple[float, float] | None = None
        self.neighbours: subprocess.Popen[bytes] | None = None
        self.is_up = threading.Event()
        self.host = Host("field", None, parts, scratch, case.disk)

    def start(self) -> None:
        self.connect()
        self.host.wait_until_booted()
        self.shell("echo 127.0.1.1 field >> /etc/hosts", must=True)
        self.shell("/case/start; [ ! -e /case/prepare ] || /case/prepare", must=True)
        threading.Thread(target=self.client, daemon=True).start()
        if not wait(lambda: self.works_for(3), RUN_TIMEOUT):
            raise RuntimeError(
                f"the healthy host does not work: {self.checks[-1:]}\n{self.journal()}"
            )

    def connect(self) -> None:
        self.host.wait_for_systemd()
        enter = ["nsenter", "--target", self.host.leader, "--net"]
        with (self.scratch / "inbox").open("a") as inbox:
            program = [sys.executable, HERE / "stacks/neighbours", self.scratch / "state"]
            self.neighbours = subprocess.Popen([*enter, *program], stdout=inbox)
        self.host.wait_until("test -S /run/systemd/private && curl -fs 127.0.0.9:8900/set")
        self.is_up.set()

    def disconnect(self) -> None:
        self.is_up.clear()
        if self.neighbours:
            self.neighbours.kill()
            self.neighbours.wait()

    def shell(self, script: str, seconds: int = 240, must: bool = False) -> tuple[bool, str]:
        ended = self.host.attempt(f"cd /; export NO_COLOR=1; {script}", timeout=seconds)
        output = ended.stdout + ended.stderr
        if must and ended.returncode != 0:
            raise RuntimeError(f"`{script}` failed: {output[-3000:]}\n{self.journal()}")
        return ended.returncode == 0, output

    def journal(self, options: str = "--lines 40") -> str:
        return self.shell(f"journalctl --no-hostname {options} | cut -c-300")[1]

    def client(self) -> None:
        with contextlib.suppress(RuntimeError):  # the host is off
            while self.is_up.wait(RUN_TIMEOUT):
                began = time.time()
                passed, output = self.shell("/case/check", CHECK_TIMEOUT)
                self.checks.append((began, passed, "" if passed else output[-200:]))
                self.loads.append(os.getloadavg()[0])
                time.sleep(max(0.5, began + 2.5 - time.time()))

    def working_since(self) -> float | None:
        """Returns when the present series of successful requests began."""
        since = None
        for at, passed, _ in self.checks:
            since = (since or at) if passed else None
        return since

    def works_for(self, seconds: float) -> bool:
        since = self.working_since()
        return since is not None and self.checks[-1][0] - since >= seconds

    def recovers(self, seconds: float = RECOVERY_TIMEOUT) -> bool:
        # A worker's first requests can time out, so the series may begin again.
        return wait(self.working_since, seconds) and wait(
            lambda: self.works_for(STEADY_PERIOD), 3 * STEADY_PERIOD
        )

    def cause_fault(self) -> float:
        """Returns the time at which the fault was complete."""
        began = time.time()
        self.shell("/case/break", must=True)

        if self.case.reboot:
            old = Path("/proc", self.host.leader)
            down = time.time()
            self.shell("systemctl reboot")
            self.is_up.clear()
            wait(lambda: not old.exists(), RUN_TIMEOUT)
            self.disconnect()
            self.connect()
            self.downtime = (down, time.time())
            self.shell("[ ! -e /case/after-reboot ] || /case/after-reboot", must=True)

        complete = time.time()
        # A process that has ended can be started again between two regular requests.
        if self.case.kind in ("crash", "clean exit"):
            passed, output = self.shell("/case/check", CHECK_TIMEOUT)
            self.checks.append((complete, passed, "" if passed else output[-200:]))
        if not wait(lambda: any(at > began and not passed for at, passed, _ in self.checks), 40):
            raise RuntimeError("the client did not notice the fault")
        return complete

    def messages(self) -> list[Json]:
        lines = (self.scratch / "inbox").read_text().splitlines()
        return list({message["id"]: message for message in map(json.loads, lines)}.values())

    def api(self, path: str, key: str) -> list[Json]:
        token = "$(jq -r .token /var/lib/hale/api.json)"
        curl = f'curl -fs -m 20 -H "Authorization: Bearer {token}" "127.0.0.1:7117/v1/{path}"'
        passed, output = self.shell(curl)
        return json.loads(output)[key] if passed else []

    def announced_request(self) -> Json | None:
        announced = [m["approval"]["id"] for m in self.messages() if m["approval"]]
        pending = (
            {one["id"]: one for one in self.api("approvals", "approvals")} if announced else {}
        )
        return next((pending[one] for one in announced if one in pending), None)

    def wait_for_runs(self) -> None:
        if self.api("executions", "executions"):
            wait(lambda: not self.api("executions", "executions"), RUN_TIMEOUT)
            self.recovers()


@contextlib.contextmanager
def site_for(case: Case, parts: Parts) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="field-") as scratch:
        site = Site(case, parts, Path(scratch))
        try:
            site.start()
            yield site
        finally:
            site.disconnect()
            site.host.power_off()
