#!/usr/bin/env python3
"""Runs the gallery's cases that CI draws for this code, and those that failed in an earlier draw.

Usage: rotation.py [--print]

With --print, it prints their names and runs nothing.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DRAWN_CASES = 10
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
    "tests/gallery",
    "tests/harness",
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


def case_file(root: Path, name: str) -> Path:
    return root / "tests/gallery/cases" / name / "case.toml"


def candidates(root: Path) -> set[str]:
    """Returns the cases that passed in the committed result, without those of other stages."""
    lines = (root / "tests/gallery/result.tsv").read_text().splitlines()
    passed = {row[0] for row in (line.split("\t") for line in lines) if row[4] == "passed"}

    def is_candidate(name: str) -> bool:
        spec = tomllib.loads(case_file(root, name).read_text())
        # CI builds only the base image.
        return spec.get("image", "base") == "base" and not spec.get("smoke")

    return {name for name in passed if case_file(root, name).exists() and is_candidate(name)}


def draw(root: Path, owed: dict[str, int]) -> list[str]:
    """Returns the cases for this code, and those that owe a pass."""
    seed = digest_of_code(root)
    order = sorted(candidates(root), key=lambda name: hashlib.sha256(seed + name.encode()).digest())
    repeated = [name for name in owed if case_file(root, name).exists()]
    return sorted({*order[:DRAWN_CASES], *repeated})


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
    with tempfile.TemporaryDirectory(dir=target) as scratch:
        results = Path(scratch, "results.json")
        command = [target / "debug/hale-gallery", *names, "--jobs", "4", "--json", results]
        status = subprocess.call(command)
        reports = json.loads(results.read_text())["cases"] if results.exists() else []

        # The rename leaves a whole file after an interruption.
        unfinished = Path(scratch, state.name)
        unfinished.write_text(json.dumps(owed_after(owed, reports)))
        unfinished.rename(state)
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot draw the gallery's cases: {error}")
