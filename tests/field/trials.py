"""The trials of a case: with a node, with blind restarts and the engineer's fix, or to record."""

import json
import os
import sys
import time
import tomllib
from collections.abc import Sequence
from pathlib import Path

from detection import recorder
from outage import Case
from stack_host import CHECK_TIMEOUT, RECOVERY_TIMEOUT, RUN_TIMEOUT, Json, Site, wait

# How long the node watches the healthy host, and how long it has after the fault, in seconds.
WARM_UP_PERIOD = 60
OUTAGE_TIMEOUT = 120
CONFIG = (
    f'[notify.webhook.inbox]\nurl = "http://127.0.0.9:8900/inbox"\nsecret = "{"0123456789" * 4}"\n'
)


def recovery_timeout() -> float:
    """Returns the time that a service gets after an action, which doubles on a busy machine."""
    return RECOVERY_TIMEOUT * (2 if os.getloadavg()[0] > 12 else 1)


def config_with_check(case: Case, argv: Sequence[str] = ("/case/check",)) -> str:
    """Returns the configuration of a team that has given Hale its client's check."""
    return f"""{CONFIG}
[[telemetry.checks]]
name = "client"
service = "{case.service()}"
argv = {json.dumps(argv)}
timeout = "{CHECK_TIMEOUT}s"
"""


def with_hale(site: Site) -> Json:
    return watch_node(site, CONFIG)


def with_hale_and_check(site: Site) -> Json:
    # A server that was started by hand has no name, so this is no error.
    service = site.case.service()
    if service not in tomllib.loads(site.host.run("hale discover")).get("services", {}):
        print(f"{site.case.name}: Hale discovers no service named {service}", file=sys.stderr)
    return watch_node(site, config_with_check(site.case))


def start_node(site: Site, config: str) -> None:
    """Starts the node, and lets it watch the healthy host."""
    site.host.write("/etc/hale/hale.toml", config)
    install = "ln -s /usr/local/bin/hale /usr/bin/; cp /case/hale.service /etc/systemd/system/"
    site.shell(f"{install}; systemctl daemon-reload; systemctl enable --now hale", must=True)
    time.sleep(WARM_UP_PERIOD)


def record(site: Site, binary: Path) -> None:
    """Records the fault for the replay of detection. Nothing repairs it."""
    recording = recorder.Recorder(site.host, binary)
    start_node(site, CONFIG + recorder.OBSERVE)
    if not wait(site.working_since, RECOVERY_TIMEOUT):
        raise RuntimeError(f"the host failed before its fault: {site.checks[-1]}")

    fault = time.time()
    complete = site.cause_fault()
    time.sleep(max(0, complete + recorder.WATCH_PERIOD - time.time()))
    recording.stop()

    # No node can notice an outage while its host is down.
    checks = list(site.checks)
    if site.downtime:
        down, up = site.downtime
        later = [check for check in checks if check[0] > up]
        checks = [*(check for check in checks if check[0] < down), (up, *later[0][1:]), *later]
        fault = up if all(passed for at, passed, _ in checks if fault < at < down) else fault
    recording.save(f"field/{site.case.name}", checks, fault)


def watch_node(site: Site, config: str) -> Json:
    """Watches the node alone, and then approves the first announced request that is pending."""
    start_node(site, config)
    seen: Json = {"discovered": site.shell("hale discover")[1], "began": time.time()}
    if not wait(site.working_since, RECOVERY_TIMEOUT):
        raise RuntimeError(f"the host failed before its fault: {site.checks[-1]}")

    seen["at"] = site.cause_fault()
    wait(lambda: site.works_for(RECOVERY_TIMEOUT), seen["at"] + OUTAGE_TIMEOUT - time.time())
    site.wait_for_runs()
    seen["works_alone"] = bool(site.working_since()) and site.recovers()
    seen["intact_alone"] = site.shell("/case/unharmed")[0]

    if request := site.announced_request():
        seen["request"] = request | {"approved_at": time.time()}
        approve = f"hale approve {request['id']} --plan {request['plan_digest']} --by on-call"
        seen["approval"] = site.shell(approve)[1]
        time.sleep(3)
        site.wait_for_runs()
        seen["works_after_approval"] = site.recovers(recovery_timeout())

    incidents = site.api("incidents?state=all&limit=100", "incidents")
    entries = site.api("audit/entries?kind=record&from=0&limit=500", "entries")

    # A message is judged by the request that follows it.
    messages = site.messages()
    read_at = time.time()
    if not wait(lambda: site.checks[-1][0] > read_at, RUN_TIMEOUT):
        raise RuntimeError("the client has stopped")
    return seen | {
        "working_since": site.working_since(),
        "intact": site.shell("/case/unharmed")[0],
        "messages": messages,
        "incidents": [
            i | {"why": site.shell(f"hale why {i['id']} --verbose")[1]} for i in incidents
        ],
        "records": [entry["body"] for entry in entries],
        "status": site.shell("hale status || true; hale changes")[1],
        "journal": site.journal(f"--since @{seen['began']:.0f}")[:200_000],
    }


def with_restarts(site: Site) -> Json:
    """Restarts the unit that the client talks to and then all units, and verifies the fix."""
    site.cause_fault()
    time.sleep(10 * site.case.reboot)
    seen: Json = {"fixed_by": "itself" if site.recovers() else None}

    front = site.case.units[:1]
    others = site.case.units[1:]
    for label, units in [("front", front), ("all", others and others + front)]:
        if units and not seen["fixed_by"]:
            site.shell(
                "systemctl reset-failed; "
                + "; ".join(f"systemctl restart {u} || true" for u in units)
            )
            seen["fixed_by"] = label if site.recovers(recovery_timeout()) else None

    seen["intact"] = site.shell("/case/unharmed")[0]
    seen["journal"] = site.journal("--lines 150")

    # The fix proves that the case is valid, so it needs the fault.
    if seen["fixed_by"]:
        site.cause_fault()
        time.sleep(RECOVERY_TIMEOUT if site.case.reboot else 5)
    seen["fix"] = site.shell("/case/fix")[1]
    return seen | {"fix_works": site.recovers(OUTAGE_TIMEOUT)}
