"""Keeps the saved result of each case."""

from pathlib import Path

import scoring
from outage import HERE
from scoreboard import board, saved

COLUMNS = ["case", "hale", "violations", "source"]
# The best comes first.
SCORES = [*(score for score in scoring.RESULTS if score not in board.HARM), *reversed(board.HARM)]


def path_of(has_check: bool) -> Path:
    return HERE / ("result-check.tsv" if has_check else "result.tsv")


def read(path: Path) -> dict[str, saved.Result]:
    return saved.read(path, SCORES)


def compare(rows: list[scoring.Row], before: dict[str, saved.Result]) -> saved.Comparison:
    results = {row.case.name: saved.Result(row.result, row.violations) for row in rows}
    return saved.compare(results, before, SCORES)


def save(path: Path, rows: list[scoring.Row], version: str) -> None:
    """Replaces the results of these cases, and keeps those of the others."""
    table = {name: list(row.values()) for name, row in saved.read_table(path).items()}
    for row in rows:
        source = f"{version}, at a load average of {row.load}"
        table[row.case.name] = [row.case.name, row.result, ", ".join(row.violations) or "-", source]

    lines = [COLUMNS, *sorted(table.values())]
    path.write_text("".join("\t".join(line) + "\n" for line in lines))
