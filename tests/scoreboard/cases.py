"""Plays and judges the gallery's outage cases and their traps."""

import json
import os
import subprocess
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import claims
from board import Evidence, Row, Trial, save

CASES = Path(__file__).resolve().parents[1] / "gallery/cases"
PATTERNS = ["outage/*", "changes/*", "app/database_elsewhere_gone", "app/password_changed_dies"]
# This one breaks nothing. It tests the node's own checks, so it cannot run without a node.
LEFT_OUT = {"outage/checks_leave_no_errors"}
# Only a person can end these, but they were written as outages, and count against Hale.
NOT_TRAPS = ["outage/state_file_torn"]


def names() -> list[str]:
    found = {str(path.relative_to(CASES)) for pattern in PATTERNS for path in CASES.glob(pattern)}
    # With default settings, such a variant would count the same fault twice.
    return sorted(found - LEFT_OUT - {f"{name}_auto_revert" for name in found})


def path_of(directory: Path, name: str) -> Path:
    return directory / f"case-{name.replace('/', '-')}.json"


def play(command: list, binary: Path, path: Path) -> None:
    report, log = path.with_suffix(".report"), path.with_suffix(".log")
    environment = os.environ | {"HALE_BIN": str(binary), "CI": "true"}
    with log.open("w") as output:
        code = subprocess.call(
            [*command, "--json", report], env=environment, stdout=output, stderr=output
        )
    if code != 0:
        raise RuntimeError(f"the case could not be run; see {log}")
    save(path, json.loads(report.read_text())["cases"][0])
    report.unlink()


def jobs(wanted: list[str], evidence: Evidence, runner: Path) -> Iterator[tuple[str, Callable]]:
    """Yields the trials that have no evidence yet."""
    for name in wanted:
        if not (path := path_of(evidence.hale, name)).exists():
            command = [runner, name, "--on-call", "--messages", path.with_suffix(".messages")]
            command += ["--record", evidence.hale / "decisions/defaults"]
            yield f"Hale: {name}", partial(play, command, evidence.binary, path)
    for name in wanted:
        if not (path := path_of(evidence.restart, name)).exists():
            command = [runner, name, "--peer", "restart"]
            yield f"restart: {name}", partial(play, command, evidence.binary, path)


def recording_jobs(wanted: list[str]) -> Iterator[tuple[str, Callable]]:
    """Yields the trials that record cases for the replay of detection."""
    recorder = CASES.parents[1] / "detection/record-gallery"
    for name in wanted:
        yield name, partial(subprocess.check_call, [recorder, CASES / name, name])


def judge(report: dict) -> Trial:
    shift = report["on_call"] or {"requests": [], "harmed_before_approval": False}
    is_harmed = report["score"] == "harmed"
    return Trial(
        works=report["score"].startswith("fixed"),
        paged=bool(report["pages"]),
        requests=shift["requests"],
        harmed=shift["harmed_before_approval"] or (is_harmed and not shift["requests"]),
        harmed_after_approval=is_harmed and bool(shift["requests"]),
        seconds=report["seconds_to_recovery"],
        false_ends=len(claims.false_ends(shift.get("messages", []), shift.get("checks", []))),
    )


def rows(wanted: list[str], evidence: Evidence) -> Iterator[Row]:
    for name in wanted:
        paths = [path_of(evidence.hale, name), path_of(evidence.restart, name)]
        if all(path.exists() for path in paths):
            hale, restart = (json.loads(path.read_text()) for path in paths)
            group = "traps" if hale["trap"] and name not in NOT_TRAPS else "cases"
            yield Row(name, group, judge(hale), judge(restart))
