"""Makes a cluster write a Raft snapshot, and checks that a new node can start from it."""

import re

import cluster
import state
from checks import eventually, require, wait_for
from hale import Node

# A node writes a snapshot after this many Raft log entries.
SNAPSHOT_ENTRIES = 5000


def index(node: Node) -> int:
    metrics = node.fetch("GET", "/metrics").decode()
    return int(re.search(r"^hale_raft_snapshot_index (\d+)", metrics, re.MULTILINE)[1])


def force(nodes: list[Node]) -> None:
    """Repeats a write that changes nothing, so that the Raft log grows but not the audit log."""
    leader = cluster.wait_for_leader(nodes)
    # Long entries fill more log files, of which the snapshot lets a node delete all but the last.
    body = {"name": "hourly", "per_hour": 100, "by": "a" * 128}
    for _ in range(SNAPSHOT_ENTRIES):
        leader.fetch("POST", "/v1/budgets", body)
    wait_for("a snapshot on every node", lambda: all(map(index, nodes)))


def check_new_node(seed: Node, builtins: list[str], recorded: dict) -> None:
    """Joins a node, which needs the recorded snapshot because the log's start is deleted."""
    node = Node(seed.hale, "node-5", 5, cluster.playbooks_config(builtins))
    token = seed.cli("token", "create")["token"]

    def attempt():
        require(index(node) in recorded["snapshots"], "it has none of the recorded snapshots")
        for name in state.ACCESS_AND_PLAYBOOKS:
            state.check([node], name, recorded)

    try:
        node.start("join", seed.bind, "--token", token, "--bind", node.bind)
        eventually(attempt)
    finally:
        node.kill()
