"""Collects and compares the public surface. Each list is a set of `ITEM VALUE` lines."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from checks import require, require_none


def save(release: Path, name: str, lines: Iterable[str]) -> None:
    (release / f"{name}.txt").write_text("".join(f"{line}\n" for line in sorted(set(lines))))


def load(release: Path, name: str) -> set[str]:
    lines = set((release / f"{name}.txt").read_text().splitlines())
    require(lines, f"{name}.txt is empty")
    return lines


def require_offered(recorded: set[str], current: set[str]) -> None:
    require_none("no longer offered", sorted(recorded - current))


def by_item(lines: Iterable[str]) -> dict[str, set[str]]:
    """Groups lines by everything before their last word."""
    values = defaultdict(set)
    for line in lines:
        item, value = line.rsplit(" ", 1)
        values[item].add(value)
    return dict(values)


def uncovered(types: set[str], allowed: set[str]) -> set[str]:
    """Returns the JSON types that `allowed` does not include."""
    if "any" in allowed:
        return set()
    return types - allowed - ({"integer"} if "number" in allowed else set())
