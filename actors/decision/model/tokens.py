#!/usr/bin/env python3
"""tokens.py DIR: writes tokens.txt, the part of the model's vocabulary that `build.py` keeps.

DIR has vocab.txt, fetched as `build.py` says. Each line of the result has a token's original ID and
its text. The tokens are those of the playbooks, the ranker's training texts and the recorded
incidents. Any other word is spelled with shorter pieces, so every single character is kept too.
"""

import gzip
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SOURCES = (
    "playbooks/library",
    "playbooks/legacy",
    "playbooks/shared",
    "actors/decision/model/incidents.jsonl",
    "actors/decision/model/terms.txt",
    "tests/decisions",
    "tests/detection",
)
SPECIAL = ("[CLS]", "[SEP]", "[UNK]")
# The tokenizer does not split longer words.
MAX_WORD_CHARS = 100


def words() -> set[str]:
    found: set[str] = set()
    listed = subprocess.check_output(["git", "ls-files", *SOURCES], cwd=ROOT, text=True)
    for name in listed.splitlines():
        data = (ROOT / name).read_bytes()
        text = (gzip.decompress(data) if name.endswith(".gz") else data).decode(errors="ignore")
        found.update(re.findall(r"[a-z0-9]+", text.lower()))
    return {word for word in found if len(word) <= MAX_WORD_CHARS}


def pieces(word: str, ids: dict[str, int]) -> Iterator[int]:
    """Splits a word as WordPiece does, always into the longest known piece."""
    prefix = ""
    while word:
        end = next(end for end in range(len(word), 0, -1) if prefix + word[:end] in ids)
        yield ids[prefix + word[:end]]
        word, prefix = word[end:], "##"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    tokens = (Path(sys.argv[1]) / "vocab.txt").read_text(encoding="utf-8").rstrip("\n").split("\n")
    ids = {token: number for number, token in enumerate(tokens)}

    kept = {
        ids[token] for token in tokens if token in SPECIAL or len(token.removeprefix("##")) == 1
    }
    kept.update(number for word in words() for number in pieces(word, ids))
    for golden in json.loads((HERE / "golden.json").read_text()):
        kept.update(golden["ids"])

    lines = (f"{number} {tokens[number]}\n" for number in sorted(kept))
    (HERE / "tokens.txt").write_text("".join(lines), encoding="utf-8")


main()
