"""Configures, forms and inspects the three-node test cluster."""

import itertools
import json

from checks import Failure, eventually, require, require_equal, wait_for
from hale import Hale, Node

HOSTS = ["node-1", "node-2", "node-3"]
_limits = itertools.count(10)


def start_catalog_node(hale: Hale) -> Node:
    """Starts a node that lists the built-in playbooks and can run none of them."""
    shadow = '[[decision.rules]]\nplaybook = "*"\nlevel = "shadow"\n'
    node = Node(hale, "catalog", 9, shadow, interval="60s")
    node.start()
    node.cli("freeze", "--reason", "this node only lists playbooks")
    return node


def playbook_names(node: Node) -> list[str]:
    return [row["name"] for row in node.get("/v1/playbooks")["playbooks"]]


def builtin_names(hale: Hale) -> list[str]:
    node = start_catalog_node(hale)
    names = playbook_names(node)
    node.stop()
    return names


def playbooks_config(builtins: list[str]) -> str:
    """Returns a section that disables the built-in playbooks."""
    return f"[playbooks]\ndisabled = {json.dumps(builtins)}\n"


def form(nodes: list[Node]) -> None:
    first, *others = nodes
    first.hale.text("init", "--config", first.config, "--bind", first.bind, "--zone", "a")
    first.start()
    token = first.cli("token", "create", "--uses", "2")["token"]
    for node, zone in zip(others, "bc", strict=True):
        node.start("join", first.bind, "--token", token, "--bind", node.bind, "--zone", zone)
    wait_for("3 voters", lambda: len(first.get("/v1/status")["ledger"]["voters"]) == 3)
    wait_for_leader(nodes)


def start(nodes: list[Node]) -> None:
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.wait_ready()
    wait_for_leader(nodes)


def stop(nodes: list[Node]) -> None:
    for node in nodes:
        node.stop()


def wait_for_leader(nodes: list[Node]) -> Node:
    """Returns the leader once all nodes vote, see each other and agree on it."""

    def attempt():
        statuses = [node.get("/v1/status") for node in nodes]
        ledgers = [status["ledger"] for status in statuses]
        ids = [status["node"] for status in statuses]
        for ledger in ledgers:
            require_equal("voters", sorted(ledger["voters"]), sorted(ids))
            require_equal("members alive", ledger["members_alive"], len(nodes))
            require_equal("leader", ledger["leader"], ledgers[0]["leader"])
        require(ledgers[0]["leader"] in ids, "no leader is elected")
        return nodes[ids.index(ledgers[0]["leader"])]

    return eventually(attempt)


def wait_for_equal_logs(nodes: list[Node]) -> list[bytes]:
    def attempt():
        logs = [node.entries() for node in nodes]
        lengths = [len(log) for log in logs]
        require(all(log == logs[0] for log in logs), f"the logs differ; lengths: {lengths}")
        return logs[0]

    return eventually(attempt)


def verify(nodes: list[Node]) -> None:
    for node in nodes:
        require(node.cli("audit", "verify")["valid"], f"{node.name}: the CLI finds faults")
        require(node.get("/v1/audit/verify")["valid"], f"{node.name}: the API finds faults")


def write(node: Node, name: str) -> None:
    """Appends one audit entry that contains `name`."""
    # Setting a budget to its current value appends nothing, so each write has its own limit.
    request = "POST", "/v1/budgets", {"name": "probe", "at_most": next(_limits), "by": name}
    try:
        node.fetch(*request)
    except Failure as error:
        # A busy machine causes elections. Hale leaves it to the client to repeat such a change.
        if "contact with the leader was lost" not in str(error):
            raise
        node.fetch(*request)


def accept_writes(nodes: list[Node]) -> None:
    # After a transfer of leadership, a follower may still forward to the former leader.
    wait_for_leader(nodes)
    for node in nodes:
        write(node, f"write-through-{node.name}")
    log = b"".join(wait_for_equal_logs(nodes))
    for node in nodes:
        require(f"write-through-{node.name}".encode() in log, f"{node.name} lost a write")
