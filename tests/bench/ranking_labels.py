#!/usr/bin/env python3
"""Rewrites the labels of incidents from a catalog's classes to the names of built-in playbooks.

    tests/bench/ranking_labels.py < labelled.jsonl > incidents.jsonl

The ranker's training texts have both kinds of names. A class stands for the playbook of its own
name, and for each playbook that every training text of that class accepts too. The replacement
of a retired playbook counts as well.
"""

import json
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def equivalents() -> dict[str, set[str]]:
    built_in = {path.stem for path in ROOT.glob("playbooks/library/*/*.yaml")}
    replaced = {path.stem: path.parent.name for path in ROOT.glob("playbooks/legacy/*/*.yaml")}
    built_in |= replaced.keys()
    found: dict[str, set[str]] = {}
    with (ROOT / "actors/decision/model/incidents.jsonl").open() as lines:
        for line in lines:
            accepted = set(json.loads(line)["accept"])
            for name in accepted:
                found[name] = found.get(name, built_in) & accepted
    return {name: own | {replaced.get(p, p) for p in own} for name, own in found.items()}


def main() -> None:
    playbooks = equivalents()
    for line in sys.stdin:
        incident = json.loads(line)
        if unknown := [name for name in incident["accept"] if not playbooks.get(name)]:
            sys.exit(f"no built-in playbook corresponds to {', '.join(unknown)}")
        incident["accept"] = sorted({p for name in incident["accept"] for p in playbooks[name]})
        print(json.dumps(incident))


if __name__ == "__main__":
    main()
