"""Scores the evidence of the trials, and adds up the scores."""

import json
import re
from dataclasses import dataclass
from typing import Any

from outage import Case
from scoreboard import board

Json = dict[str, Any]
RESULTS = [
    "fixed alone",
    "fixed with one approval",
    "paged with the cause",
    "paged without it",
    "no page",
    *board.HARM,
]


@dataclass
class Row:
    """The scores of one case."""

    case: Case
    result: str
    has_useless_request: bool
    # Which restart fixed it: "front", "all" or None.
    fixed_by: str | None
    load: float


def is_valid(restart: Json) -> bool:
    """Returns whether the fault lasts until someone acts, and the engineer's fix ends it."""
    return restart["fixed_by"] != "itself" and restart["fix_works"]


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

    pages = [m for m in seen["messages"] if m["urgency"] == "page" and m["at"] > seen["began"]]
    if not pages:
        return "no page"
    briefings = [page["briefing"] for page in pages if page["briefing"]]
    parts = ("headline", "affects", "cause", "changes")
    said = json.dumps([[briefing[part] for part in parts] for briefing in briefings])
    return "paged with the cause" if re.search(cause, said, re.IGNORECASE) else "paged without it"


def row(case: Case, hale: Json, restart: Json) -> Row:
    score = result(case.cause, hale)
    is_useless = "request" in hale and score != "fixed with one approval"
    return Row(case, score, is_useless, restart["fixed_by"], hale["load"])


def details(rows: list[Row]) -> str:
    head = ["case", "Hale", "best possible", "fixed by a restart", "load average"]
    lines = [[r.case.name, r.result, r.case.best, r.fixed_by or "-", str(r.load)] for r in rows]
    return board.markdown(head, lines)


def totals(rows: list[Row]) -> str:
    counts = {name: sum(row.result == name for row in rows) for name in RESULTS}
    counts["useless requests"] = sum(row.has_useless_request for row in rows)
    counts["fixed by a restart of the front unit"] = sum(row.fixed_by == "front" for row in rows)
    counts["fixed by a restart of every unit"] = sum(row.fixed_by is not None for row in rows)
    lines = [[name, str(count)] for name, count in counts.items()]
    return board.markdown([f"{len(rows)} outages", "cases"], lines)
