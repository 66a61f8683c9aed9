"""Names and parameters of the built-in playbooks, and their source as a syntax corpus."""

from collections.abc import Iterable

from checks import Failure, require, require_equal
from hale import Hale, Node

# A whole library takes a debug build 20 s of CPU time, and the machine may be busy.
LINT_TIMEOUT = 300


def fetch(catalog: Node, names: Iterable[str]) -> dict[str, dict]:
    """Returns the playbooks that exist among `names`."""
    views = {}
    for name in names:
        try:
            views[name] = catalog.get(f"/v1/playbooks/{name}")
        except Failure:
            continue
    return views


def lines(views: dict[str, dict]) -> set[str]:
    found = set(views)
    for name, view in views.items():
        for parameter in view["definition"]["parameters"]:
            found.add(f"{name} {parameter['name']} {parameter['kind']}")
    return found


def accepted(views: dict[str, dict], recorded: Iterable[str]) -> set[str]:
    """Returns `lines`, and the recorded parameters that are obsolete, which accept any type."""
    obsolete = tuple(
        f"{name} {parameter} "
        for name, view in views.items()
        for parameter in view.get("obsolete_parameters", [])
    )
    return lines(views) | {line for line in recorded if line.startswith(obsolete)}


def check_corpus(hale: Hale, earlier: set[bytes]) -> None:
    """Lints the release's playbooks, which operators copy to write their own.

    Linting is slow, so it leaves the texts in `earlier` to the release that first had them.
    """
    paths = sorted(hale.directory.glob("library/*.yaml"))
    require(paths, "the corpus is empty")
    files = [f"library/{path.name}" for path in paths if path.read_bytes() not in earlier]
    if not files:
        return

    result = hale.json("playbook", "lint", *files, codes=[0, 1], timeout=LINT_TIMEOUT)
    errors = [finding for finding in result["findings"] if "error" in finding.values()]
    require(result["valid"], f"{len(errors)} lint errors, such as {errors[:5]}")
    require_equal("files linted", result["files"], len(files))
