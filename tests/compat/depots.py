"""The data that releases since 0.12.0 add: a code tree, a rejected release and a risk.

A node of its own watches 3 copies of a small service, one for each. Unlike the cluster, it has the
built-in playbooks that restore and reapply a release, and it runs them only on request.
"""

import json
import shutil
import subprocess
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import cluster
import sandbox
from checks import eventually, require, require_equal, wait_for
from hale import Hale, Node

HOST = "depots"
INPUTS = Path(__file__).resolve().parent / "inputs"
PLAYBOOKS = {"release_restore", "change_reapply"}
INBOX_PORT = 7440
# A snapshot holds absolute paths, so these are the same in every run.
RUNTIME = Path("/srv/run")
RESTART = RUNTIME / "restart"
# A node announces a risk once it has lasted 1 min, and looks every 15 s.
NOTICE_TIMEOUT = 180

# They differ in 2 files, because Hale restores a single script by itself and not with its tree.
GOOD_RELEASE = {"shelves.py": "def count():\n    return 12 // 3\n", "version.py": "NUMBER = 1\n"}
BAD_RELEASE = {"shelves.py": "def count():\n    return 12 // 0\n", "version.py": "NUMBER = 2\n"}


@dataclass
class Depot:
    """One copy of the service."""

    name: str
    port: int

    @property
    def tree(self) -> Path:
        return Path("/srv", self.name)

    @property
    def settings(self) -> Path:
        return Path("/srv", f"{self.name}.conf")

    def config(self) -> str:
        return f"""
[services.{self.name}]
health_url = "http://127.0.0.1:{self.port}/health"
pid_file = "{RUNTIME}/{self.name}.pid"
config_paths = ["{self.settings}"]
restart_command = ["{RESTART}", "{self.name}", "{self.port}"]
"""

    def require_release(self, release: dict[str, str]) -> None:
        found = {name: (self.tree / name).read_text() for name in release}
        require_equal(f"the release of {self.name}", found, release)

    def deploy(self, release: dict[str, str]) -> None:
        """Writes a release in place, and restarts the service."""
        tree = self.tree
        if not tree.exists():
            tree.mkdir()
            shutil.copyfile(INPUTS / "depot.py", tree / "depot.py")
            (tree / "pyproject.toml").write_text('[project]\nname = "depot"\n')
            self.settings.write_text("shelves = 12\n")
        for name, text in release.items():
            (tree / name).write_text(text)
        sandbox.hand_over(tree)

        command = [RESTART, self.name, str(self.port)]
        subprocess.run(command, check=True, **sandbox.process_options(tree))

    def changes(self, node: Node) -> dict:
        return node.get(f"/v1/changes?service={self.name}")

    def release_change(self, node: Node) -> dict:
        """Returns the change of its tree. The libraries may differ from the recording's too."""
        changes = self.changes(node)["changes"]
        wanted = ("release", str(self.tree))
        own = [change for change in changes if (change["part"], change["subject"]) == wanted]
        require(own, f"{self.name} has no change of its release: {changes}")
        return own[0]

    def run(self, node: Node, playbook: str) -> None:
        node.cli("playbook", "run", playbook, "--service", self.name, "--by", "ada", "--wait")


RESTORED = Depot("north", 7441)
REJECTED = Depot("south", 7442)
AT_RISK = Depot("west", 7443)
DEPOTS = [RESTORED, REJECTED, AT_RISK]


class Inbox(ThreadingHTTPServer):
    """Keeps the messages of the node's webhook."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", INBOX_PORT), _Handler)
        self.messages: list[dict] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def about_the_risk(self) -> list[str]:
        """Returns the types of the messages that name the missing file."""
        named = [m for m in self.messages if str(AT_RISK.settings) in json.dumps(m)]
        return [message["type"] for message in named]


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.messages.append(json.loads(body))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Keeps requests out of the test output."""


def _install() -> Inbox:
    """Starts the services with their good release. `kiosk.start` has mounted /srv."""
    RUNTIME.mkdir()
    shutil.copy(INPUTS / "depot_restart.sh", RESTART)
    sandbox.hand_over(RUNTIME)
    for depot in DEPOTS:
        depot.deploy(GOOD_RELEASE)
    return Inbox()


def _node(hale: Hale, builtins: list[str]) -> Node:
    config = f"""
[decision]
mode = "ask"

[notify.webhook.inbox]
url = "http://127.0.0.1:{INBOX_PORT}/inbox"
secret = "the-receiver-verifies-no-signature"
"""
    config += cluster.playbooks_config([name for name in builtins if name not in PLAYBOOKS])
    return Node(hale, HOST, 6, config + "".join(depot.config() for depot in DEPOTS), "1s")


def _restore(node: Node, depot: Depot) -> None:
    """Approves the request to undo the bad release, and requires the good one afterwards."""

    def requests() -> list[dict]:
        pending = node.get("/v1/approvals")["approvals"]
        return [request for request in pending if request["service"] == depot.name]

    [request] = wait_for(f"a request to restore {depot.name}", requests)
    require_equal("the requested playbook", request["playbook"], "release_restore")
    node.cli("approve", request["id"], "--by", "ada")

    eventually(lambda: depot.require_release(GOOD_RELEASE))

    # A busy machine can open other incidents, such as one about latency.
    def require_end() -> None:
        incidents = node.get("/v1/incidents")["incidents"]
        is_open = any(incident["id"] == request["incident"] for incident in incidents)
        require(not is_open, f"{request['incident']} has not ended: {incidents}")

    eventually(require_end)


def _risks(node: Node) -> list[str]:
    return [risk["id"] for risk in node.get(f"/v1/risks?service={AT_RISK.name}")["risks"]]


def record(hale: Hale, builtins: list[str]) -> dict:
    """Leaves the node's data directory behind, and returns what later releases must find in it."""
    inbox = _install()
    node = _node(hale, builtins)
    node.start()
    for depot in DEPOTS:
        wait_for("a snapshot", lambda d=depot: d.changes(node)["services"][0]["known_good_at"])

    REJECTED.deploy(BAD_RELEASE)
    _restore(node, REJECTED)

    AT_RISK.settings.unlink()
    wait_for("the risk's notice", inbox.about_the_risk, NOTICE_TIMEOUT)

    [risk] = _risks(node)
    recorded = {"rejected_at": REJECTED.release_change(node)["rejected_at"], "risk": risk}
    node.stop()
    return recorded


class Risk:
    """The checks of the recorded risk. They start the services, so they come first."""

    def __init__(self, hale: Hale, builtins: list[str], recorded: dict) -> None:
        self.node = _node(hale, builtins)
        self.recorded = recorded

    def check_is_kept(self) -> None:
        """Requires the risk before the node has examined anything."""
        self.inbox = _install()
        AT_RISK.settings.unlink()
        self.node.start()

        metrics = self.node.fetch("GET", "/metrics").decode().splitlines()
        counted = [line for line in metrics if line.startswith("hale_risks{")]
        require(any('"missing"' in line and line.endswith(" 1") for line in counted), f"{counted}")
        require_equal("risks", _risks(self.node), [self.recorded["risk"]])

    def check_ends(self) -> None:
        """Requires the message of its end, which only a risk with a stored notice gets."""
        AT_RISK.settings.write_text("shelves = 12\n")
        types = wait_for("the end of the risk", self.inbox.about_the_risk)
        require_equal("messages about the risk", types, ["alert.resolved"])


class Stored:
    """The other checks of a recorded data directory. Each uses another service."""

    def __init__(self, hale: Hale, builtins: list[str], recorded: dict) -> None:
        self.node = _node(hale, builtins)
        self.recorded = recorded

    def start(self) -> None:
        """Deploys while no node runs, so that only the data directory has the other release."""
        RESTORED.deploy(BAD_RELEASE)
        self.node.start()

    def check_tree_is_compared(self) -> None:
        change = eventually(lambda: RESTORED.release_change(self.node))
        require("shelves.py" in change["summary"], f"the change does not name its file: {change}")

    def check_tree_is_restored(self) -> None:
        _restore(self.node, RESTORED)

    def check_rejection_is_kept(self) -> None:
        change = eventually(lambda: REJECTED.release_change(self.node))
        require_equal("rejected_at", change.get("rejected_at"), self.recorded["rejected_at"])
        text = self.node.hale.text("changes", "--service", REJECTED.name, "--data-dir", HOST)
        require("not in force" in text, f"`hale changes` does not show the rejection:\n{text}")

    def check_rejection_is_reapplied(self) -> None:
        REJECTED.run(self.node, "change_reapply")
        REJECTED.require_release(BAD_RELEASE)
