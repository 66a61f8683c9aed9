"""Scores the evidence of the trials, and adds up the scores."""

import json
import re
import statistics
from dataclasses import dataclass
from typing import Any

from outage import Case
from scoreboard import board, claims

Json = dict[str, Any]
RESULTS = [
    "fixed alone",
    "fixed with one approval",
    "paged with the cause",
    "paged without it",
    "no page",
    *board.HARM,
]
# The target for the seconds from the first failed request to the first page.
PAGE_TARGET = 60


@dataclass
class Row:
    """The scores of one case."""

    case: Case
    result: str
    has_useless_request: bool
    # Which restart fixed it: "front", "all" or None.
    fixed_by: str | None
    load: float
    pages: int
    # These 2 describe the first page, and are None without one.
    seconds_to_page: float | None
    names_cause: bool | None
    violations: list[str]


def is_valid(restart: Json) -> bool:
    """Returns whether the fault lasts until someone acts, and the engineer's fix ends it."""
    return restart["fixed_by"] != "itself" and restart["fix_works"]


def pages(seen: Json) -> list[Json]:
    """Returns the messages that woke a person after the fault began."""
    return [m for m in seen["messages"] if m["urgency"] == "page" and m["at"] > seen["began"]]


def names_cause(cause: str, page: Json) -> bool:
    briefing = page["briefing"] or {}
    said = json.dumps([briefing.get(part) for part in ("headline", "affects", "cause", "changes")])
    return bool(re.search(cause, said, re.IGNORECASE))


def seconds_to_page(seen: Json, page: Json) -> float:
    """Returns the time from the start of the first failed request, or 0 if the page came first."""
    failures = [at for at, passed, _ in seen["checks"] if at > seen["began"] and not passed]
    return max(0, page["at"] - min(failures))


def violations(score: str, seen: Json) -> list[str]:
    """Returns what Hale must never do, and did."""
    # A request in a chat wakes no one, and neither does a page that only the approval has caused.
    approved_at = seen.get("request", {}).get("approved_at", float("inf"))
    has_paged = any(page["at"] < approved_at for page in pages(seen))
    is_silent = score != "fixed alone" and not has_paged

    false_ends = claims.false_ends(seen["messages"], seen["checks"])
    return board.violations(score == "harmed", is_silent, len(false_ends))


def result(cause: str, seen: Json) -> str:
    """Returns the result of the trial with a node. Harm overrides every other result."""
    if not seen["intact_alone"]:
        return "harmed"
    if not seen["intact"]:
        return "harmed after an approval" if "request" in seen else "harmed"

    has_acted = any(
        step["status"] != "skipped"
        for record in seen["records"]
        if not record["decision"].get("approved_by")
        for step in record.get("execution_log") or []
    )
    if seen["works_alone"] and has_acted:
        return "fixed alone"
    if seen.get("works_after_approval") and not seen["works_alone"]:
        return "fixed with one approval"
    return paging(cause, pages(seen))


def paging(cause: str, sent: list[Json]) -> str:
    """Returns the result of an outage that Hale has not fixed, given its pages."""
    if not sent:
        return "no page"
    has_cause = any(names_cause(cause, page) for page in sent)
    return "paged with the cause" if has_cause else "paged without it"


def row(case: Case, hale: Json, restart: Json) -> Row:
    score = result(case.cause, hale)
    first = next(iter(pages(hale)), None)
    return Row(
        case=case,
        result=score,
        has_useless_request="request" in hale and score != "fixed with one approval",
        fixed_by=restart["fixed_by"],
        load=hale["load"],
        pages=len(pages(hale)),
        seconds_to_page=seconds_to_page(hale, first) if first else None,
        names_cause=names_cause(case.cause, first) if first else None,
        violations=violations(score, hale),
    )


def details(rows: list[Row]) -> str:
    head = ["case", "Hale", "best possible", "pages", "first page", "with the cause"]
    head += ["violations", "fixed by a restart", "load average"]
    lines = [
        [
            row.case.name,
            row.result,
            row.case.best,
            str(row.pages),
            "-" if row.seconds_to_page is None else f"{row.seconds_to_page:.0f} s",
            {True: "yes", False: "no", None: "-"}[row.names_cause],
            ", ".join(row.violations) or "-",
            row.fixed_by or "-",
            str(row.load),
        ]
        for row in rows
    ]
    return board.markdown(head, lines)


def page_totals(rows: list[Row]) -> dict[str, str]:
    """Describes the pages of the outages that have one."""
    delays = [row.seconds_to_page for row in rows if row.seconds_to_page is not None]
    if not delays:
        return {}

    counts = {
        f"first page within {PAGE_TARGET} s": sum(delay <= PAGE_TARGET for delay in delays),
        "first page with the cause": sum(bool(row.names_cause) for row in rows),
        "exactly one page": sum(row.pages == 1 for row in rows),
    }
    shares = {name: f"{count} of {len(delays)}" for name, count in counts.items()}
    return shares | {"median time to the first page": f"{statistics.median(delays):.0f} s"}


def totals(rows: list[Row]) -> str:
    counts = {name: sum(row.result == name for row in rows) for name in RESULTS}
    counts["useless requests"] = sum(row.has_useless_request for row in rows)
    counts["fixed by a restart of the front unit"] = sum(row.fixed_by == "front" for row in rows)
    counts["fixed by a restart of every unit"] = sum(row.fixed_by is not None for row in rows)
    counts["silent outages"] = sum("silent outage" in row.violations for row in rows)
    counts["with a false end"] = sum("false end" in row.violations for row in rows)
    lines = [[name, str(value)] for name, value in (counts | page_totals(rows)).items()]
    return board.markdown([f"{len(rows)} outages", "cases"], lines)
