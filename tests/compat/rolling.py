#!/usr/bin/env python3
"""Usage: rolling.py OLD NEW

Upgrades a three-node cluster from one binary to the other, one node at a time, under writes.
Then does the same for a cluster that is larger than its Raft group.
"""

import itertools
import re
import sys
import threading
from pathlib import Path

import cluster
import outside
import sandbox
import stored
from checks import Failure, Fatal, Report, eventually, require, require_none
from hale import Hale, Node

WRITE_INTERVAL = 0.1
WRITES_PER_STAGE = 5
MAINTENANCE = ["maintenance", "start", "--for", "1m", "--reason", "x"]
MAINTENANCE_TIMEOUT = 30
USAGE_OR_UNREACHABLE = (2, 3)


class Writer(threading.Thread):
    """Writes through one node until stopped, and keeps the acknowledged writes."""

    def __init__(self, node: Node):
        super().__init__(daemon=True)
        self.node = node
        self.acknowledged = []
        self.stopped = threading.Event()

    def run(self) -> None:
        for number in itertools.count():
            if self.stopped.wait(WRITE_INTERVAL):
                return
            name = f"write-{self.node.name}-{number}"
            try:
                cluster.write(self.node, name)
            except (Failure, Fatal):
                # Expected during a restart or an election. `check_progress` finds lasting errors.
                continue
            self.acknowledged.append(name)


def check_progress(writers: list[Writer]) -> None:
    """Requires every node to run, to accept writes and to receive those of the others."""
    nodes = [writer.node for writer in writers]
    targets = {writer: len(writer.acknowledged) + WRITES_PER_STAGE for writer in writers}

    def writes_succeed():
        for node in nodes:
            node.require_running()
        for writer, target in targets.items():
            require(len(writer.acknowledged) >= target, f"{writer.node.name} accepts no writes")

    eventually(writes_succeed)
    acknowledged = {name for writer in writers for name in list(writer.acknowledged)}
    for node in nodes:
        eventually(lambda node=node: require_writes(node, acknowledged))


def require_writes(node: Node, names: set[str]) -> None:
    logged = re.findall(r"write-node-\d-\d+", b"".join(node.entries()).decode())
    require_none(f"acknowledged writes that {node.name} lacks", sorted(names - set(logged)))


def require_maintenance_refused(node: Node) -> None:
    result = node.hale.run(*MAINTENANCE, "--data-dir", node.name)
    message = (result.stderr + result.stdout).strip()
    outcome = f"`maintenance start` on {node.name} exited with {result.returncode}: {message}"
    refused = result.returncode > 0 and result.returncode not in USAGE_OR_UNREACHABLE
    require(refused and message, f"expected a refusal while an old node runs, but {outcome}")


def next_node(nodes: list[Node], pending: list[Node], leader_first: bool) -> Node:
    """Picks an old node. With `leader_first` unset, an old node leads until it is the last."""
    if leader_first:
        leader = cluster.wait_for_leader(nodes)
        return leader if leader in pending else pending[0]

    def old_leader():
        leader = cluster.wait_for_leader(nodes)
        if leader not in pending:
            leader.cli("transfer-leadership", pending[-1].name)
        require(leader in pending, "no old node takes over as the leader")
        return leader

    leader = eventually(old_leader)
    return next((node for node in pending if node is not leader), leader)


def upgrade(nodes: list[Node], new: Hale, writers: list[Writer], leader_first: bool) -> None:
    had_maintenance, has_maintenance = (
        hale.run("maintenance", "--help").returncode == 0 for hale in (nodes[0].hale, new)
    )
    config = cluster.playbooks_config(cluster.builtin_names(new))
    pending = list(nodes)
    check_progress(writers)
    while pending:
        node = next_node(nodes, pending, leader_first)
        pending.remove(node)
        node.stop()
        node.hale = new
        node.configure(config)
        node.start()
        cluster.wait_for_leader(nodes)
        check_progress(writers)
        if has_maintenance and not had_maintenance and pending:
            for upgraded in set(nodes) - set(pending):
                require_maintenance_refused(upgraded)
            check_progress(writers)
    if has_maintenance:
        eventually(lambda: new.text(*MAINTENANCE, "--data-dir", node.name), MAINTENANCE_TIMEOUT)
        check_progress(writers)


def check_upgrade(old_binary: Path, new_binary: Path, directory: Path, leader_first: bool) -> None:
    old, new = Hale(old_binary, directory), Hale(new_binary, directory)
    config = cluster.playbooks_config(cluster.builtin_names(old))
    nodes = [Node(old, host, number, config) for number, host in enumerate(cluster.HOSTS, 1)]
    writers = [Writer(node) for node in nodes]
    try:
        cluster.form(nodes)
        for writer in writers:
            writer.start()
        upgrade(nodes, new, writers, leader_first)
        for writer in writers:
            writer.stopped.set()
            writer.join()
        cluster.wait_for_equal_logs(nodes)
        require_writes(nodes[0], {name for writer in writers for name in writer.acknowledged})
        cluster.verify(nodes)
        stored.check_checkpoint(nodes)
    finally:
        for writer in writers:
            writer.stopped.set()
        for node in nodes:
            node.kill()


def main() -> int:
    if len(sys.argv) != 3 or not all(Path(path).is_file() for path in sys.argv[1:]):
        sys.exit(__doc__)
    scratch = sandbox.enter()
    old = sandbox.install(sys.argv[1], scratch / "old")
    new = sandbox.install(sys.argv[2], scratch / "new")
    report = Report()
    for name, leader_first in [("leader_first", True), ("leader_last", False)]:
        report.check(f"upgrades_{name}", check_upgrade, old, new, scratch / name, leader_first)
    report.check("upgrades_outside_the_group", outside.check_upgrade, old, new, scratch / "outside")
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
