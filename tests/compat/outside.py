"""Upgrades a cluster that has nodes outside its Raft group, which follow the ledger by polling."""

from pathlib import Path

import cluster
from checks import eventually, require, require_equal
from hale import Hale, Node

VOTERS, LEARNERS, OUTSIDE = 5, 2, 2
SIZE = VOTERS + LEARNERS + OUTSIDE
FORMATION_TIMEOUT = 180


def form(nodes: list[Node]) -> list[Node]:
    """Forms the cluster, and returns the nodes that did not fit into the Raft group."""
    first, *others = nodes
    first.hale.text("init", "--config", first.config, "--bind", first.bind)
    first.start()
    token = first.cli("token", "create", "--uses", str(len(others)))["token"]
    for node in others:
        node.start("join", first.bind, "--token", token, "--bind", node.bind)

    def outside() -> list[Node]:
        ledger = first.get("/v1/status")["ledger"]
        seats = len(ledger["voters"]), len(ledger["learners"])
        require_equal("voters and learners", seats, (VOTERS, LEARNERS))
        group = ledger["voters"] + ledger["learners"]
        return [node for node in nodes if node.get("/v1/status")["node"] not in group]

    return eventually(outside, FORMATION_TIMEOUT)


def budgets(node: Node, consistency: str) -> list[dict]:
    return node.get(f"/v1/budgets?consistency={consistency}")["budgets"]


def check_copies(nodes: list[Node]) -> None:
    """Writes through each node, and requires every node's own copy of the ledger to follow."""
    for node in nodes:
        eventually(lambda node=node: cluster.write(node, f"write-through-{node.name}"))
    latest = eventually(lambda: budgets(nodes[0], "linearizable"))

    def all_follow() -> None:
        for node in nodes:
            require_equal(f"the copy of {node.name}", budgets(node, "stale"), latest)

    eventually(all_follow)


def check_upgrade(old_binary: Path, new_binary: Path, directory: Path) -> None:
    old, new = Hale(old_binary, directory), Hale(new_binary, directory)
    old_config, new_config = (
        cluster.playbooks_config(cluster.builtin_names(h)) for h in (old, new)
    )
    nodes = [Node(old, f"node-{n}", n, old_config, interval="5s") for n in range(1, SIZE + 1)]
    try:
        early, late = form(nodes)
        check_copies(nodes)

        # A new node follows an old group first, and an old node a new group last.
        for node in [early, *(n for n in nodes if n not in (early, late)), late]:
            node.stop()
            node.hale = new
            node.configure(new_config)
            node.start()
            check_copies(nodes)

        # The ledger accepts this role only with the new rules, which also change the polls.
        eventually(lambda: late.cli("user", "add", "pipeline", "--role", "deployer"))
        check_copies(nodes)
        require(late.cli("audit", "verify")["valid"], "the audit log has faults")
    finally:
        for node in nodes:
            node.kill()
