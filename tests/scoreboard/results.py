"""Compares the scoreboard's rows with the saved ones."""

from pathlib import Path

import board
import saved

# The best comes first.
SCORES = [*board.RESULTS, *reversed(board.HARM)]


def read(path: Path) -> dict[str, saved.Result]:
    return saved.read(path, SCORES)


def compare(rows: list[board.Row], before: dict[str, saved.Result]) -> saved.Comparison:
    results = {}
    for row in rows:
        score = row.hale.result
        earlier = before.get(row.name)
        # A trap needs neither a fix nor a page, so all its harmless results are equally good.
        if row.group == "traps" and earlier and {score, earlier.score}.isdisjoint(board.HARM):
            score = earlier.score
        results[row.name] = saved.Result(score, row.violations)
    return saved.compare(results, before, SCORES)
