"""The data that releases since 0.13.0 add: the results of `hale deploy`, and a pinned package.

A node of its own watches 2 more depots and the packaged service. Its mode is the default, because
`ask` would not undo a deploy.
"""

import json
import tempfile
from pathlib import Path
from typing import Any

import cluster
import depots
import parcel
import state
from checks import eventually, require, require_equal, wait_for
from depots import BAD_RELEASE, GOOD_RELEASE, Depot
from hale import Hale, Node

Json = dict[str, Any]

HOST = "deploys"
PLAYBOOKS = {*depots.PLAYBOOKS, "deploy_undo"}
NEXT_RELEASE = {"shelves.py": "def count():\n    return 12 // 4\n", "version.py": "NUMBER = 3\n"}
# Covers the wait for a current snapshot, the watch and the undo.
DEPLOY_TIMEOUT = 180
EXIT_CODES = {"works": 0, "undone": 5, "not_undone": 6}

DEPLOYED = Depot("east", 7444)
# Its deploy failed with --no-undo. Nothing else keeps Hale from restoring it unattended.
IRREVERSIBLE = Depot("upper", 7445)


def _node(hale: Hale, builtins: list[str]) -> Node:
    config = cluster.playbooks_config([name for name in builtins if name not in PLAYBOOKS])
    config += DEPLOYED.config() + IRREVERSIBLE.config() + "auto_revert = true\n" + parcel.CONFIG
    return Node(hale, HOST, 7, config, "1s")


def _deploy(node: Node, depot: Depot, release: dict[str, str], result: str, *flags: str) -> Json:
    """Runs `hale deploy`, and requires its result and the exit code that belongs to it."""
    with tempfile.TemporaryDirectory(dir="/srv") as staged:
        Path(staged).chmod(0o755)
        for name, text in release.items():
            Path(staged, name).write_text(text)

        script = f"cp {staged}/* {depot.tree} && {depots.RESTART} {depot.name} {depot.port}"
        options = ["--service", depot.name, "--watch", "2s", "--by", "ada", *flags]
        command = ["deploy", *options, "--json", "--data-dir", HOST, "--", "sh", "-c", script]
        output = node.hale.text(*command, codes=[EXIT_CODES[result]], timeout=DEPLOY_TIMEOUT)

    deploy: Json = json.loads(output)
    require_equal("the deploy's state", deploy["state"], result)
    return deploy


def _requests(node: Node, service: str) -> list[Json]:
    pending = node.get("/v1/approvals")["approvals"]
    return [request for request in pending if request["service"] == service]


def _package_change(node: Node) -> Json:
    changes: list[Json] = node.get(f"/v1/changes?service={parcel.NAME}")["changes"]
    rejected = [change for change in changes if change.get("rejected_at")]
    require(rejected, f"{parcel.NAME} has no rejected change: {changes}")
    return rejected[0]


def _record_pin(node: Node) -> Json:
    """Upgrades the package to a version that fails, and approves its restore."""
    parcel.install(parcel.BROKEN)
    parcel.restart()
    [request] = wait_for("a request to restore the package", lambda: _requests(node, parcel.NAME))
    node.cli("approve", request["id"], "--by", "ada")

    change = eventually(lambda: _package_change(node))
    wait_for("the incident to end", lambda: not node.get("/v1/incidents")["incidents"])
    require_equal("the installed version", parcel.installed(), parcel.WORKING)
    require(parcel.pins(), "the restore has left no pin")
    return {"pins": parcel.pins(), "rejected_at": change["rejected_at"]}


def record(hale: Hale, builtins: list[str]) -> Json:
    """Leaves the node's data directory behind, and returns what later releases must find."""
    for depot in [DEPLOYED, IRREVERSIBLE]:
        depot.deploy(GOOD_RELEASE)
    parcel.restart()
    node = _node(hale, builtins)
    node.start()

    def has_snapshots() -> bool:
        services = node.get("/v1/changes")["services"]
        return sum(bool(service["known_good_at"]) for service in services) == 3

    wait_for("the snapshots", has_snapshots)
    package = _record_pin(node)
    results = [
        _deploy(node, DEPLOYED, NEXT_RELEASE, "works", "--commit", "v3"),
        _deploy(node, IRREVERSIBLE, BAD_RELEASE, "not_undone", "--no-undo"),
    ]
    wait_for("a request to restore the release", lambda: _requests(node, IRREVERSIBLE.name))
    entries = [entry.decode() for entry in node.entries() if b"hale.deploy.v1" in entry]
    require_equal("audit entries of the deploys", len(entries), 2 * len(results))
    node.stop()
    return {"results": results, "entries": entries, "package": package}


class Stored:
    """The checks of a recorded data directory."""

    def __init__(self, hale: Hale, builtins: list[str], recorded: Json) -> None:
        self.node = _node(hale, builtins)
        self.recorded = recorded

    def start(self) -> None:
        """Puts the host into the state in which the recording left it."""
        DEPLOYED.deploy(NEXT_RELEASE)
        IRREVERSIBLE.deploy(BAD_RELEASE)
        parcel.download(parcel.BROKEN)
        parcel.write_pins(self.recorded["package"]["pins"])
        parcel.restart()
        self.node.start()

    def check_results_are_kept(self) -> None:
        for recorded in self.recorded["results"]:
            query = {"service": recorded["service"], "id": recorded["id"]}
            actual = json.loads(self.node.fetch("POST", "/v1/deploys/follow", query))
            require_equal("the deploy", state.without_additions(actual, recorded), recorded)

    def check_entries_are_kept(self) -> None:
        actual = [entry.decode() for entry in self.node.entries()]
        for entry in self.recorded["entries"]:
            require(entry in actual, f"the audit log lacks {entry}")
        cluster.verify([self.node])

    def check_irreversible_deploy_stays(self) -> None:
        """Requires that deploy among the reasons against a restore, which only its record gives."""
        deploy = self.recorded["results"][1]["id"]

        def attempt() -> None:
            facts = self.node.cli("facts", "--service", IRREVERSIBLE.name)
            require(deploy in json.dumps(facts), f"no fact names the deploy {deploy}: {facts}")

        eventually(attempt)
        wait_for("a request for approval", lambda: _requests(self.node, IRREVERSIBLE.name))
        IRREVERSIBLE.require_release(BAD_RELEASE)

    def check_next_deploy_is_undone(self) -> None:
        _deploy(self.node, DEPLOYED, BAD_RELEASE, "undone")
        DEPLOYED.require_release(NEXT_RELEASE)

    def check_pin_is_kept(self) -> None:
        change = eventually(lambda: _package_change(self.node))
        require_equal("rejected_at", change["rejected_at"], self.recorded["package"]["rejected_at"])
        require_equal("apt's candidate", parcel.candidate(), parcel.WORKING)

    def check_pin_is_lifted(self) -> None:
        run = ["playbook", "run", "change_reapply", "--service", parcel.NAME, "--by", "ada"]
        # That version is broken, so the run's verdict may be that the service fails.
        outcome = self.node.cli(*run, "--wait", codes=[0, 1])["outcome"]
        require_equal(f"the installed version after {outcome}", parcel.installed(), parcel.BROKEN)
        require_equal("pins", parcel.pins(), {})
