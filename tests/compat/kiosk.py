"""The data that releases since 0.11.0 add: a third service's snapshot and script, and an alert."""

import subprocess
from pathlib import Path

import sandbox
import shop
import stock
from checks import eventually, require, require_equal, wait_for
from hale import Hale, Node

PLAYBOOK = "kiosk_reset"
PORT = 7430
# A snapshot holds absolute paths, so this one is the same in every run.
DIRECTORY = Path("/srv/kiosk")
SETTINGS = DIRECTORY / "kiosk.conf"

NOTIFIER = f"""
[notify.webhook.pager]
url = "http://127.0.0.1:{PORT}/pager"
secret = "the-receiver-verifies-no-signature"
"""
CONFIG = f"""
[services.kiosk]
health_url = "http://127.0.0.1:{PORT}/health"
pid_file = "{DIRECTORY}/kiosk.pid"
config_paths = ["{SETTINGS}"]
"""


def start() -> None:
    """Starts the service, on a file system that only the sandbox sees."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "srv", "/srv"], check=True)
    DIRECTORY.mkdir()
    SETTINGS.write_text("workers = 4\n")
    process = subprocess.Popen(["sleep", "infinity"], **sandbox.process_options(DIRECTORY))
    (DIRECTORY / "kiosk.pid").write_text(f"{process.pid}\n")
    sandbox.hand_over(DIRECTORY)
    shop.Shop(PORT)


def nodes(hale: Hale, builtins: list[str]) -> list[Node]:
    """Returns the nodes of a cluster that has a notifier, and this service on its third node."""
    three = stock.nodes(hale, builtins)
    for node, own in zip(three, ["", "", CONFIG], strict=True):
        with (hale.directory / node.config).open("a") as config:
            config.write(NOTIFIER + own)
    return three


def edit() -> None:
    """Changes the settings while no node runs, so that only a stored snapshot has the old text."""
    SETTINGS.write_text("workers = 8\n")


def _changes(node: Node) -> dict:
    return node.get("/v1/changes?service=kiosk")


def _open_alerts(node: Node) -> list[str]:
    return [row["id"] for row in node.get("/v1/alerts")["alerts"] if row["service"] == "stock"]


def record(node: Node) -> dict:
    wait_for("a snapshot", lambda: _changes(node)["services"][0]["known_good_at"])
    return {
        "alerts": wait_for("an alert", lambda: _open_alerts(node), shop.INCIDENT_TIMEOUT),
        "script_digest": node.get(f"/v1/playbooks/{PLAYBOOK}")["digest"],
    }


def check_snapshot(node: Node) -> None:
    def attempt():
        diffs = "".join(change.get("diff") or "" for change in _changes(node)["changes"])
        require("workers = 4" in diffs, f"no diff has the recorded text: {_changes(node)}")

    eventually(attempt)


def check_alerts(node: Node, expected: list[str]) -> None:
    eventually(lambda: require_equal("open alerts", _open_alerts(node), expected))


def check_script(node: Node, digest: str) -> None:
    require_equal("digest", node.get(f"/v1/playbooks/{PLAYBOOK}")["digest"], digest)
    marker = DIRECTORY / "reset"
    marker.unlink(missing_ok=True)
    node.cli("playbook", "run", PLAYBOOK, "--service", "kiosk", "--by", "ada")
    wait_for("the script to run", marker.exists)
    shop.wait_until_idle(node)
