#!/usr/bin/env python3
"""Usage: store.py FILE STEM

Stores the distinct decisions of a node's recording as STEM.jsonl.gz.
"""

import gzip
import json
import sys
from pathlib import Path


def store(recordings, stem):
    """Keeps the first decision with each verdict on a service. A node repeats most many times."""
    distinct = {}
    for recording in recordings:
        key = (recording["incident"]["service"], *recording["verdict"].values())
        distinct.setdefault(key, json.dumps(recording, separators=(",", ":")) + "\n")
    path = Path(f"{stem}.jsonl.gz")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress("".join(distinct.values()).encode(), mtime=0))


def parse(text):
    """Returns the complete lines; the node may still be writing the last."""
    return [json.loads(line) for line in text.split("\n")[:-1]]


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    store(parse(Path(sys.argv[1]).read_text()), sys.argv[2])
