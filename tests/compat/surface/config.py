"""Configuration keys, checked by loading sample files that set all of them."""

import re
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path

from checks import require, require_none
from hale import Hale

PROBE_KEY = "no_such_key"
NAMED_TABLE = re.compile(r"^(secrets|executor\.databases|notify\.(?:slack|pagerduty|webhook))\.\w+")


def _walk(value, path: tuple = ()) -> Iterator[tuple[tuple, object]]:
    """Yields every value with its path. A path has 0 in place of an array index."""
    yield path, value
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _walk(child, (*path, key))
    elif isinstance(value, list):
        for child in value:
            if isinstance(child, dict):
                yield from _walk(child, (*path, 0))


def _dotted(path: tuple) -> str:
    return NAMED_TABLE.sub(r"\1.*", ".".join(key for key in path if key != 0))


def _values(directory: Path) -> Iterator[tuple[tuple, object]]:
    for sample in directory.glob("*.toml"):
        yield from _walk(tomllib.loads(sample.read_text()))


def collect(hale: Hale, samples: Path) -> set[str]:
    """Returns the keys that the binary lists when it rejects an unknown key in each table."""
    keys = set()
    for path in {path for path, value in _values(samples) if isinstance(value, dict)}:
        table = f"{{ {PROBE_KEY} = 1 }}"
        for key in reversed(path):
            table = f"[{table}]" if key == 0 else f"{{ {key} = {table} }}"
        (hale.directory / "probe.toml").write_text(table[2:-2])
        # The missing file makes the command fail even where the table accepts any key.
        error = hale.run("decision", "replay", "--config=probe.toml", "--incidents=none", "none")
        expected = error.stderr.partition(f"unknown field `{PROBE_KEY}`")[2]
        keys |= {_dotted((*path, key)) for key in re.findall(r"`(\w+)`", expected)}
    require(keys, "the binary lists no configuration keys")
    return keys


def check(binary: Path, directory: Path, release: Path, recorded: set[str]) -> None:
    covered = {_dotted(path) for path, _ in _values(release)}
    require_none("keys that no sample sets", sorted(recorded - covered))
    (directory / "playbooks").mkdir(parents=True)
    (directory / "secret").write_text("secret\n")
    samples = [Path(shutil.copy(sample, directory)) for sample in release.glob("*.toml")]
    hale = Hale(binary, directory)
    for sample in samples:
        hale.text("init", "--config", sample.name)
