"""Compares a run of the scoreboard or of the field cases with saved results, case by case."""

import csv
from dataclasses import dataclass, field
from pathlib import Path

# The violations that no saved result excuses.
NEVER_EXCUSED = ["harm", "false end"]


@dataclass(frozen=True)
class Result:
    """How one case ended."""

    score: str
    violations: list[str]


@dataclass
class Comparison:
    """What a run's cases show. Each entry is the name of a case, with what was found."""

    violations: list[str] = field(default_factory=list)
    worse: list[str] = field(default_factory=list)
    better: list[str] = field(default_factory=list)
    unsaved: list[str] = field(default_factory=list)

    def has_failed(self, is_saving: bool) -> bool:
        """Returns whether the run fails. Saving it accepts worse results, but no violation."""
        return bool(self.violations or (self.worse and not is_saving))

    def report(self, is_saving: bool) -> str:
        sections = [
            ("no saved result:", self.unsaved),
            ("better:", self.better),
            ("saved although worse:" if is_saving else "FAILED", self.worse),
            ("FAILED", self.violations),
        ]
        return "".join(f"{label} {entry}\n" for label, entries in sections for entry in entries)


def read_table(path: Path) -> dict[str, dict[str, str]]:
    """Returns the rows of a file of tab-separated values by their first cell, if it exists."""
    if not path.exists():
        return {}
    head, *rows = csv.reader(path.read_text().splitlines(), delimiter="\t")
    return {row[0]: dict(zip(head, row, strict=True)) for row in rows}


def read(path: Path, scores: list[str]) -> dict[str, Result]:
    """Returns the saved results. Raises `ValueError` if one has none of these scores."""
    results = {}
    for name, row in read_table(path).items():
        if row["hale"] not in scores:
            raise ValueError(f"{path} has the unknown result `{row['hale']}` for {name}")
        violations = [] if row["violations"] == "-" else row["violations"].split(", ")
        results[name] = Result(row["hale"], violations)
    return results


def compare(results: dict[str, Result], saved: dict[str, Result], scores: list[str]) -> Comparison:
    """Compares each result with the saved one. `scores` lists the best first."""
    comparison = Comparison()
    for name, now in sorted(results.items()):
        before = saved.get(name)
        known = before.violations if before else []
        for violation in now.violations:
            if violation in NEVER_EXCUSED:
                comparison.violations.append(f"{name}: {violation}")
            elif violation not in known:
                comparison.worse.append(f"{name}: {violation}, which no saved result has")

        if not before:
            comparison.unsaved.append(f"{name}: {now.score}")
        elif now.score != before.score:
            is_worse = scores.index(now.score) > scores.index(before.score)
            changes = comparison.worse if is_worse else comparison.better
            changes.append(f"{name}: {now.score}, but the saved result is {before.score}")
    return comparison
