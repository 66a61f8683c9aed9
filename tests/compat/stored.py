"""Checks of a release's audit entries, export and backup."""

import cluster
import shop
import state
from checks import eventually, require, require_equal
from hale import Hale, Node, entry_lines


def _recorded_entries(hale: Hale) -> list[bytes]:
    return entry_lines((hale.directory / "export.jsonl").read_bytes())


def check_entries(nodes: list[Node]) -> None:
    """Requires each node's log to start with the recorded entries, byte for byte."""
    for node in nodes:
        recorded, actual = _recorded_entries(node.hale), node.entries()
        require(len(actual) >= len(recorded), f"{node.name} has only {len(actual)} entries")
        for index, entry in enumerate(recorded):
            require_equal(f"entry {index} on {node.name}", actual[index], entry)


def check_checkpoint(nodes: list[Node]) -> None:
    """Requires the voters to cosign the whole log, including the entries of the earlier release."""
    result = eventually(lambda: nodes[0].cli("audit", "verify", "--require-quorum"))
    require(result["valid"], f"the log has no quorum: {result}")


def check_export(hale: Hale) -> None:
    result = hale.json("audit", "verify", "export.jsonl")
    require(result["valid"], f"the export has faults: {result}")
    require_equal("verified entries", result["entries"], len(_recorded_entries(hale)))


def check_altered_export(hale: Hale) -> None:
    export = (hale.directory / "export.jsonl").read_bytes()
    (hale.directory / "altered.jsonl").write_bytes(export.replace(b"node-2", b"node-9", 1))
    result = hale.json("audit", "verify", "altered.jsonl", codes=[1])
    require(not result["valid"], "an altered export verifies")


def check_backup(hale: Hale, builtins: list[str], recorded: dict) -> None:
    config = cluster.playbooks_config(builtins) + 'directory = "playbooks"\n'
    if "pending" in recorded:
        config += shop.DECISION_CONFIG + shop.EARLY_PROMOTION
    node = Node(hale, "restored", 4, config)
    node.cli("restore", "backup", "--yes", "--host", node.name, "--bind", node.bind)
    node.start()
    cluster.wait_for_leader([node])
    check_entries([node])
    for name in recorded.keys() & {"budgets", "notes", "playbook", *state.ACCESS_AND_PLAYBOOKS}:
        eventually(lambda name=name: state.check([node], name, recorded))
    cluster.accept_writes([node])
    cluster.verify([node])
    node.stop()


def check_mode(nodes: list[Node]) -> None:
    """Requires data from 0.5.0, which had no modes, to keep remediating, and status to say so."""
    for node in nodes:
        require_equal(f"mode of {node.name}", node.cli("status").get("mode"), "auto")
        text = node.hale.text("status", "--data-dir", node.name)
        require("0.5.0" in text, f"`hale status` does not mention 0.5.0:\n{text}")
