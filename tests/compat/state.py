"""Reads the stored state through the API and compares it with the recorded state."""

import shop
import stock
from checks import require, require_equal
from hale import Node


def _pick(rows: list[dict], *fields: str) -> list[dict]:
    picked = [{field: row[field] for field in fields} for row in rows]
    return sorted(picked, key=lambda row: row[fields[0]])


def _members(node: Node):
    return _pick(node.cli("members"), "host", "node", "zone", "removed")


def _budgets(node: Node):
    return _pick(node.get("/v1/budgets")["budgets"], "name", "service", "limit")


def _tokens(node: Node):
    return _pick(node.get("/v1/tokens")["tokens"], "id", "uses", "uses_left", "expires_at")


def _freeze(node: Node):
    return node.get("/v1/freeze")["frozen"]


def _notes(node: Node):
    return node.get("/v1/notes")["notes"]


def _playbook(node: Node):
    view = node.get(f"/v1/playbooks/{shop.PLAYBOOK}")
    levels = _pick(view["levels"], "service", "level")
    return {"digest": view["digest"], "history": view["history"], "levels": levels}


def _incidents(node: Node):
    rows = node.get("/v1/incidents?state=all")["incidents"]
    # `stock` checks the open incident, which a node evaluates again when it starts.
    rows = [row for row in rows if row["service"] != "stock"]
    fields = ["id", "host", "service", "state", "title", "opened_at", "resolved_at"]
    return _pick(rows, *fields, "playbook", "route", "outcome")


def _users(node: Node):
    return node.get("/v1/users")["users"]


def _policies(node: Node):
    return node.get("/v1/policies")


def _published(node: Node):
    digest = node.get(f"/v1/playbooks/{stock.PLAYBOOK}")["digest"]
    return {"digest": digest, "versions": node.get("/v1/playbook-versions")["versions"]}


# The state that 0.5.0 did not have.
ACCESS_AND_PLAYBOOKS = {"users": _users, "policies": _policies, "published": _published}

READERS = {
    "members": _members,
    "budgets": _budgets,
    "tokens": _tokens,
    "freeze": _freeze,
    "notes": _notes,
    "playbook": _playbook,
    "incidents": _incidents,
    **ACCESS_AND_PLAYBOOKS,
}


def baseline(node: Node) -> dict:
    rows = node.get("/v1/hosts/node-1/baselines?series=health.up")["baselines"]
    require(rows and rows[0]["baseline"], "health.up has no baseline")
    return {field: rows[0]["baseline"][field] for field in ("samples", "age_seconds")}


def read(node: Node) -> dict:
    state = {name: reader(node) for name, reader in READERS.items()}
    return state | {"baseline": baseline(node)}


def check(nodes: list[Node], name: str, recorded: dict) -> None:
    for node in nodes:
        actual = without_additions(READERS[name](node), recorded[name])
        require_equal(f"{name} on {node.name}", actual, recorded[name])


def without_additions(actual: object, recorded: object) -> object:
    """Returns a value without the fields that the recorded one lacks."""
    if isinstance(actual, dict) and isinstance(recorded, dict):
        shared = recorded.keys() & actual.keys()
        return {key: without_additions(actual[key], recorded[key]) for key in sorted(shared)}
    if isinstance(actual, list) and isinstance(recorded, list) and len(actual) == len(recorded):
        return list(map(without_additions, actual, recorded))
    return actual


def check_baseline(node: Node, recorded: dict) -> None:
    """Fails if the node has started a new baseline, which is younger than the recorded one."""
    for field, actual in baseline(node).items():
        expected = recorded["baseline"][field]
        require(actual >= expected, f"{field} of health.up is {actual}, and was {expected}")
