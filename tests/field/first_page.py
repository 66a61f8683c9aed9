"""Records the first page of an outage, for the replay that scores it against the case's cause."""

import re
import time
from pathlib import Path

import trials
from detection import recorder
from stack_host import RECOVERY_TIMEOUT, Json, Site, wait

# A check that prints nothing cannot lend the page its cause.
SILENT_CHECK = ["sh", "-c", "/case/check >/dev/null 2>&1"]
# Prints what the host's programs have logged, without Hale's own lines.
LOGS = """
journalctl --output json --output-fields MESSAGE,_SYSTEMD_UNIT |
  jq -r 'select(._SYSTEMD_UNIT != "hale.service") | .MESSAGE | strings'
find /var/log /var/lib /opt /srv /home -xdev -type f \\( -name '*.log' -o -name 'log.*' \\) \\
  -mmin -10 -not -path '/var/lib/hale/*' -exec grep --no-filename -I '' {} + | iconv -c -t ascii
"""
MAX_LINE_LENGTH = 300


def first_page(site: Site) -> Json | None:
    """Returns the time and the statements of the first message that woke a person."""
    for message in site.messages():
        if message["urgency"] == "page":
            parts = {name: message["briefing"][name] for name in ("affects", "cause", "changes")}
            about = {"written_at": message["timestamp"], "service": message["service"]}
            return about | {"headline": message["briefing"]["headline"]} | parts
    return None


def record(site: Site, binary: Path) -> None:
    """Causes the fault, and records the node until its first page. Nothing repairs it."""
    recording = recorder.Recorder(site.host, binary)
    trials.start_node(site, trials.config_with_check(site.case, SILENT_CHECK) + recorder.OBSERVE)
    if not wait(site.working_since, RECOVERY_TIMEOUT) or first_page(site):
        raise RuntimeError(f"the host failed or paged before its fault: {site.checks[-1]}")

    usual = set(site.shell(LOGS)[1].splitlines())
    fault = time.time()
    site.cause_fault()
    wait(lambda: first_page(site), trials.OUTAGE_TIMEOUT)
    recording.stop()

    # Whether the logs have the cause is judged without the node, which may not have found them.
    new = [line for line in site.shell(LOGS)[1].splitlines() if line not in usual]
    logged = [line for line in new if re.search(site.case.cause, line, re.IGNORECASE)]
    header = {
        "case": f"pages/{site.case.name}",
        "fault": recorder.milliseconds(fault),
        "cause": site.case.cause,
        "logged": [line[:MAX_LINE_LENGTH] for line in dict.fromkeys(logged)][:3],
        "page": first_page(site),
    }
    recording.write(header, recording.lines)
