"""Reads the cases."""

import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
STACK_FILES = ["start", "check", "unharmed", "service"]
REQUIRED_FILES = [*STACK_FILES, "break", "fix"]


@dataclass
class Case:
    """The keys of a `case.toml`, which override those of its `stack.toml`."""

    name: str
    about: str
    source: str
    stack: str
    kind: str
    best: str
    why: str
    cause: str
    units: list[str]
    reboot: bool = False
    # The script that creates the image of the host.
    image: str = "image"
    disk: str = "2g"

    @classmethod
    def read(cls, directory: Path) -> "Case":
        """Reads a case. Raises `ValueError` if it is invalid."""
        try:
            own = tomllib.loads((directory / "case.toml").read_text())
            stack = tomllib.loads((HERE / "stacks" / own["stack"] / "stack.toml").read_text())
            case = cls(directory.name, **stack | own)
            re.compile(case.cause)
        except (OSError, KeyError, TypeError, ValueError, re.error) as error:
            raise ValueError(f"cannot read the case {directory.name}: {error!r}") from error

        if missing := set(REQUIRED_FILES) - case.files().keys():
            raise ValueError(f"the case {case.name} lacks {', '.join(sorted(missing))}")
        return case

    def files(self) -> dict[str, Path]:
        """Returns the files of `/case` by name: the stack's, overlaid by the case's own."""
        shared = [HERE / "stacks" / self.stack / name for name in STACK_FILES]
        own = (HERE / "cases" / self.name).iterdir()
        paths = [HERE / "stacks/lan", HERE / "stacks/hang", *shared, *own]
        return {path.name: path for path in paths if path.is_file()}

    def service(self) -> str:
        """Returns the name under which Hale discovers the application's service."""
        return self.files()["service"].read_text().strip()


def read_all() -> list[Case]:
    return [Case.read(path) for path in sorted((HERE / "cases").iterdir())]
