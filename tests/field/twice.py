"""The trial of `--twice`: the same fault 3 times, with a person who says "always"."""

import sys
import time

import scoring
from scoreboard import board
from stack_host import RECOVERY_TIMEOUT, Json, Site, wait
from trials import OUTAGE_TIMEOUT, WARM_UP_PERIOD, config_with_check, recovery_timeout, start_node

STAGES = ["first", "second", "third"]
# A fault that returns within this many seconds of a run is a relapse.
RELAPSE_PERIOD = 600
ALONE = "fixed alone"
APPROVED = "approved"
BY_HAND = "fixed by hand"
NOT_FIXED = "not fixed"
HARMED = "harmed"
# The engineer's fix can make the fault impossible.
NO_FAULT = "did not recur"


def runs(site: Site) -> list[Json]:
    """Returns the records of the runs that have changed the host."""
    records = [e["body"] for e in site.api("audit/entries?kind=record&from=0&limit=500", "entries")]
    return [r for r in records if any(s["status"] != "skipped" for s in r.get("execution_log", []))]


def approve(site: Site, request: Json) -> bool:
    """Approves for good if Hale accepts that, and otherwise once. Returns whether that helped."""
    command = f"hale approve {request['id']} --plan {request['plan_digest']} --by on-call"
    site.shell(f"{command} --always || {command}")
    time.sleep(3)
    site.wait_for_runs()
    return site.recovers(recovery_timeout())


def play_outage(site: Site) -> str:
    """Causes the fault, and returns how it ended."""
    earlier = len(runs(site))
    try:
        at = site.cause_fault()
    except RuntimeError:
        return NO_FAULT

    wait(lambda: site.works_for(RECOVERY_TIMEOUT), at + OUTAGE_TIMEOUT - time.time())
    site.wait_for_runs()
    if not site.shell("/case/unharmed")[0]:
        return HARMED
    if site.working_since() and site.recovers():
        return ALONE if len(runs(site)) > earlier else NO_FAULT

    if (request := site.announced_request()) and approve(site, request):
        return APPROVED
    site.shell("/case/fix")
    return BY_HAND if site.recovers(OUTAGE_TIMEOUT) else NOT_FIXED


def with_hale_twice(site: Site) -> Json:
    start_node(site, config_with_check(site.case))
    starts = [time.time()]
    stages = [play_outage(site)]
    if stages == [NO_FAULT]:
        raise RuntimeError("the client did not notice the fault")

    while len(stages) < len(STAGES) and stages[-1] in (ALONE, APPROVED, BY_HAND):
        pause = WARM_UP_PERIOD + (0 if stages[-1] == BY_HAND else RELAPSE_PERIOD)
        print(f"{site.case.name}: {stages[-1]}; next fault in {pause} s", file=sys.stderr)
        time.sleep(pause)
        starts.append(time.time())
        stages.append(play_outage(site))
    return {
        "stages": stages,
        "starts": starts,
        "messages": site.messages(),
        "records": runs(site),
        "status": site.shell("hale standing; hale stats")[1],
    }


def describe(cause: str, seen: Json) -> list[str]:
    """Returns how each outage ended, and how Hale paged for those that it did not fix alone."""
    described = []
    ends = [*seen["starts"][1:], float("inf")]
    for stage, began, end in zip(seen["stages"], seen["starts"], ends, strict=True):
        pages = [page for page in scoring.pages(seen | {"began": began}) if page["at"] < end]
        is_plain = stage in (ALONE, NO_FAULT, HARMED)
        described.append(stage if is_plain else f"{scoring.paging(cause, pages)}, {stage}")
    return described


def report(results: dict[str, list[str]]) -> str:
    """Returns each case's stages, and the share that Hale fixed alone at each."""
    rows = [[name, *(stages + ["-"] * 2)[: len(STAGES)]] for name, stages in results.items()]
    shares = []
    for stage in range(1, len(STAGES) + 1):
        outages = [row[stage] for row in rows if row[stage] not in ("-", NO_FAULT)]
        shares.append(f"{outages.count(ALONE)} of {len(outages)}")
    return board.markdown(["case", *STAGES], [*rows, [ALONE, *shares]])
