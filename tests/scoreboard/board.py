"""The one rule that scores a trial, and the table of the totals."""

import hashlib
import json
import os
import shutil
import statistics
from dataclasses import dataclass, field
from pathlib import Path

RESULTS = ["fixed alone", "fixed with one approval", "only paged", "silent"]
HARM = ["harmed", "harmed after an approval"]


@dataclass
class Trial:
    """What the clients and the person on call got from one contender in one fault."""

    works: bool = False  # after an action
    paged: bool = False
    requests: list[dict] = field(default_factory=list)
    harmed: bool = False
    harmed_after_approval: bool = False
    seconds: float | None = None
    names_cause: bool | None = None
    false_ends: int = 0  # messages that report the end of the outage while the client fails

    @property
    def result(self) -> str:
        if self.harmed:
            return "harmed"
        if self.harmed_after_approval:
            return "harmed after an approval"
        if self.works and len(self.requests) <= 1:
            return "fixed with one approval" if self.requests else "fixed alone"
        return "only paged" if self.paged else "silent"


@dataclass
class Row:
    name: str
    group: str  # matrix, cases or traps
    hale: Trial
    restart: Trial

    @property
    def violations(self) -> list[str]:
        """Returns what Hale must never do, and did. A trap is no outage, so it needs no page."""
        is_silent = self.group != "traps" and self.hale.result == "silent"
        return violations(self.hale.harmed, is_silent, self.hale.false_ends)


def violations(has_harmed: bool, is_silent: bool, false_ends: int) -> list[str]:
    """Names the findings that can fail a run."""
    findings = {"harm": has_harmed, "silent outage": is_silent, "false end": false_ends}
    return [name for name, is_found in findings.items() if is_found]


@dataclass
class Evidence:
    """The directories of the finished trials. Each build of Hale has its own for each variant."""

    hale: Path
    restart: Path

    @property
    def binary(self) -> Path:
        return self.hale / "hale"

    @classmethod
    def open(cls, out: Path, binary: Path, variant: str = "") -> "Evidence":
        """Copies the binary, so that a build during the run does not change it."""
        digest = hashlib.sha256(binary.read_bytes()).hexdigest()[:12]
        evidence = cls(out / f"hale-{digest}{variant}", out / "restart")
        for directory in (evidence.hale, evidence.restart):
            directory.mkdir(parents=True, exist_ok=True)
        if not evidence.binary.exists():
            Path(shutil.copy(binary, unfinished(evidence.binary))).rename(evidence.binary)
        return evidence


def unfinished(path: Path) -> Path:
    """Returns a temporary name for a file, which no other runner in the same directory uses."""
    return path.with_suffix(f".{os.getpid()}.unfinished")


def save(path: Path, value: object) -> None:
    """Writes a file that is whole or absent after an interruption."""
    unfinished(path).write_text(json.dumps(value))
    unfinished(path).rename(path)


def column(trials: list[Trial], is_hale: bool, has_fix: bool) -> dict[str, str]:
    results = [trial.result for trial in trials]
    shown = RESULTS if is_hale else RESULTS[:1]
    shown = (shown if has_fix else []) + (HARM if is_hale else HARM[:1])
    cells = {name: str(results.count(name)) for name in shown}
    if is_hale:
        helped = [request["helped"] for trial in trials for request in trial.requests]
        cells["useless requests"] = f"{helped.count(False)} of {len(helped)}"
        cells["with a false end"] = str(sum(trial.false_ends > 0 for trial in trials))
    times = [t.seconds for t in trials if t.result == "fixed alone" and t.seconds is not None]
    if times and has_fix:
        cells["median time to fix alone"] = f"{statistics.median(times):.0f} s"
    return cells


def markdown(head: list[str], rows: list[list[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    widths = [max(len(line[n]) for line in lines) for n in range(len(head))]
    return "".join(f"| {' | '.join(map(str.ljust, line, widths))} |\n" for line in lines)


def totals(rows: list[Row]) -> str:
    tables = []
    for title, groups in [
        ("outages in all", ["matrix", "cases"]),
        ("outages of the matrix", ["matrix"]),
        ("outage cases", ["cases"]),
        ("traps", ["traps"]),
    ]:
        if own := [row for row in rows if row.group in groups]:
            hale = column([row.hale for row in own], True, title != "traps")
            restart = column([row.restart for row in own], False, title != "traps")
            lines = [[key, hale.get(key, "-"), restart.get(key, "-")] for key in hale | restart]
            tables.append(markdown([f"{len(own)} {title}", "Hale", "blind restart"], lines))
    return "\n".join(tables)


def details(rows: list[Row]) -> str:
    """Returns each fault's results as tab-separated values."""
    lines = [
        ["fault", "group", "hale", "restart", "names the cause", "approved requests", "violations"]
    ]
    for row in sorted(rows, key=lambda row: (row.group, row.name)):
        requests = [
            r["playbook"] + ("" if r["helped"] else " (useless)") for r in row.hale.requests
        ]
        restart = row.restart.result.replace("silent", "not fixed")
        cause = {True: "yes", False: "no", None: "-"}[row.hale.names_cause]
        lists = [", ".join(names) or "-" for names in (requests, row.violations)]
        lines.append([row.name, row.group, row.hale.result, restart, cause, *lists])
    return "".join("\t".join(line) + "\n" for line in lines)
