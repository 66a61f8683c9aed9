#!/usr/bin/env python3
"""Runs the cases that CI draws for this code, and those that failed in an earlier draw.

Usage: rotation.py [--print]

With --print, it prints their names and runs nothing. The name of a case outside the gallery begins
with its suite, as in `core:nats/bad_edit`.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# How many cases each suite contributes. Those of the first 2 take longest, so they start first.
DRAWN_CASES = {"remedies": 1, "restores": 1, "core": 1, "gallery": 4}
CONCURRENT_CASES = 4
# How often in a row a case must pass after a failure, until it is no longer repeated.
REQUIRED_PASSES = 3
# What the binary, the gallery's runner and its cases are made of.
CODE = [
    "Cargo.lock",
    "Cargo.toml",
    "actors",
    "deploy/systemd",
    "node",
    "playbooks",
    "tests/harness",
    *(f"tests/{suite}" for suite in DRAWN_CASES),
]
# The documents and the crates' own tests among those.
NOT_CODE = re.compile(r"\.md$|[/_]tests\.rs$|./(tests|examples|benches)/")


def digest_of_code(root: Path) -> bytes:
    """Returns a digest of the working tree's code, which a commit does not change."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *CODE]
    names = subprocess.check_output(listing, cwd=root, text=True).split("\0")

    digest = hashlib.sha256()
    for name in sorted(set(names)):
        if (root / name).is_file() and not NOT_CODE.search(name):
            digest.update(name.encode() + hashlib.sha256((root / name).read_bytes()).digest())
    return digest.digest()


def split(name: str) -> tuple[str, str]:
    """Returns the suite of a case, and its name there."""
    suite, _, case = name.rpartition(":")
    return suite or "gallery", case


def case_file(root: Path, name: str) -> Path:
    suite, case = split(name)
    return root / "tests" / suite / "cases" / case / "case.toml"


def candidates(root: Path, suite: str) -> set[str]:
    """Returns the cases of a suite that should pass in CI, without those of other stages."""
    directory = root / "tests" / suite / "cases"
    cases = {str(path.parent.relative_to(directory)) for path in directory.rglob("case.toml")}

    # In a suite that saves no results, every case must pass.
    saved = directory.with_name("result.tsv")
    if saved.exists():
        rows = [line.split("\t") for line in saved.read_text().splitlines()]
        cases &= {row[0] for row in rows if row[4] == "passed"}

    def is_candidate(name: str) -> bool:
        spec = tomllib.loads(case_file(root, name).read_text())
        # CI builds only the base image.
        return spec.get("image", "base") == "base" and not spec.get("smoke")

    prefix = "" if suite == "gallery" else f"{suite}:"
    return set(filter(is_candidate, (prefix + case for case in cases)))


def draw(root: Path, owed: dict[str, int]) -> list[str]:
    """Returns the cases for this code and those that owe a pass, in the order of their start."""
    seed = digest_of_code(root)

    def rank(name: str) -> bytes:
        return hashlib.sha256(seed + name.encode()).digest()

    names = []
    for suite, count in DRAWN_CASES.items():
        drawn = sorted(candidates(root, suite), key=rank)[:count]
        repeated = [name for name in owed if split(name)[0] == suite]
        names += sorted({*drawn, *repeated})
    return [name for name in names if case_file(root, name).exists()]


def owed_after(owed: dict[str, int], reports: list[dict[str, Any]]) -> dict[str, int]:
    """Returns how many passes each case owes after the gallery's reports, one for each mode."""
    passed = {report["name"] for report in reports if report["passed"]}
    failures = [report for report in reports if report["why"] and not report["skipped"]]
    listed = {report["name"] for report in failures if report["expected_failure"]}
    unexcused = {report["name"] for report in failures if not report["expected_failure"]}

    # An expected failure is on a list of its own, and could never pay off its passes.
    left = {name: count - (name in passed) for name, count in owed.items() if name not in listed}
    left |= dict.fromkeys(unexcused, REQUIRED_PASSES)
    return {name: count for name, count in left.items() if count > 0}


def play(runner: Path, name: str) -> tuple[int, list[dict[str, Any]]]:
    """Runs a case and prints its output in one piece. Returns the exit status and the reports."""
    suite, case = split(name)
    with tempfile.TemporaryDirectory() as scratch:
        results = Path(scratch, "results.json")
        options = ["--cases", f"{ROOT}/tests/{suite}/cases", "--jobs", "1", "--json", str(results)]
        ended = subprocess.run(
            [runner, case, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
        reports = json.loads(results.read_text())["cases"] if results.exists() else []

    print(f"-- {name}\n{ended.stdout.decode(errors='replace')}", end="", flush=True)
    return ended.returncode, [report | {"name": name} for report in reports]


def main() -> int:
    if sys.argv[1:] not in ([], ["--print"]):
        print(__doc__, file=sys.stderr)
        return 2
    # CI keeps the build directory between runs.
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    state = target / "rotation.json"
    owed = json.loads(state.read_text()) if state.exists() else {}
    names = draw(ROOT, owed)
    if sys.argv[1:]:
        print(*names, sep="\n")
        return 0

    for name in owed.keys() & names:
        print(f"{name} failed in an earlier run; passes still required: {owed[name]}", flush=True)
    with ThreadPoolExecutor(CONCURRENT_CASES) as pool:
        played = list(pool.map(partial(play, target / "debug/hale-gallery"), names))
    reports = [report for _, own in played for report in own]

    # The rename leaves a whole file after an interruption.
    unfinished = state.with_suffix(".unfinished")
    unfinished.write_text(json.dumps(owed_after(owed, reports)))
    unfinished.rename(state)
    return int(any(status for status, _ in played))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot draw the cases: {error}")
