"""Fields and types of real API responses and `--json` output."""

import json
from collections.abc import Iterator
from datetime import timedelta

import shop
from checks import eventually, require_none
from hale import Node
from surface import by_item, uncovered
from surface.schemas import JSON_TYPES

# Objects whose keys are data, not field names.
MAPS = (".labels", ".tags", ".features")

# A request is an HTTP method with a path and an optional body, or a command line.
IDLE_REQUESTS = """\
GET /readyz
GET /v1/status
GET /v1/members
GET /v1/voters
GET /v1/leader
GET /v1/budgets
GET /v1/tokens
GET /v1/freeze
GET /v1/notes
GET /v1/hosts
GET /v1/hosts/node-1/baselines?series=health.up
GET /v1/incidents?state=all
GET /v1/incidents/INCIDENT
GET /v1/incidents/INCIDENT/why
GET /v1/playbooks
GET /v1/playbooks/shop_repair
GET /v1/audit/entries?limit=1000
GET /v1/audit/entries/0
GET /v1/audit/verify
hale status
hale members
hale voters
hale leader
hale budget ls
hale token ls
hale note ls
hale incidents --state all
hale incidents INCIDENT
hale why INCIDENT
hale why-not node-1 --series health.up
hale metrics --hosts
hale metrics node-1 health.up
hale metrics node-1 health.up --history
hale playbook ls
hale playbook show shop_repair
hale playbook lint playbooks/shop_repair.yaml
hale playbook run shop_repair --service shop --dry-run
hale audit tail -n 1000
hale audit verify
hale audit verify export.jsonl
""".splitlines()

RUNNING_REQUESTS = ["GET /v1/leases", "GET /v1/executions", "GET /v1/events", "hale leases"]

WRITE_REQUESTS = """\
hale freeze --reason test
hale thaw
POST /v1/freeze {"by":"ada","reason":"test"}
DELETE /v1/freeze {"by":"ada"}
hale budget set spare --service shop --per-hour 50
hale budget rm spare
POST /v1/budgets {"name":"spare","percent":100,"by":"ada"}
DELETE /v1/budgets/spare {"by":"ada"}
hale token create
POST /v1/tokens {"by":"ada"}
hale baseline exclude --series health.up --from EARLIER --until NOW
hale audit export new-export.jsonl
hale backup new-backup
POST /v1/playbooks/shop_repair/run {"service":"shop","by":"ada","dry_run":true}
hale transfer-leadership
""".splitlines()


def collect(node: Node, requests: list[str], incident: str = "") -> set[str]:
    now = node.hale.now().replace(microsecond=0)
    values = {
        "INCIDENT": incident,
        "EARLIER": f"{now - timedelta(seconds=1):%FT%TZ}",
        "NOW": f"{now:%FT%TZ}",
    }
    lines = set()
    for request in requests:
        filled = request
        for placeholder, value in values.items():
            filled = filled.replace(placeholder, value)
        lines.update(flatten(_send(node, filled), request.partition(" {")[0] + " $"))
    return lines


def collect_idle(node: Node, incident: str) -> set[str]:
    lines = collect(node, IDLE_REQUESTS, incident)

    # The ledger keeps an ended alert for 7 days, so only a recent incident can name its alert.
    rows = node.get("/v1/incidents?state=all")["incidents"]
    for recent in [row["id"] for row in rows if "alert" in row][:1]:
        explained = collect(node, [one for one in IDLE_REQUESTS if "why" in one], recent)
        lines.update(line for line in explained if "$.incident.alert " in line)

    for path, token in [("/v1/playbooks/unknown", None), ("/v1/status", "wrong")]:
        status, body = node.request("GET", path, token=token)
        error = json.loads(body)
        lines.update(flatten(error, f"error {status} {error['error']['code']} $"))
    return lines


def collect_running(node: Node, service: shop.Shop) -> set[str]:
    """Fails the service, observes the unattended remediation, and waits for its success."""
    successes = shop.history(node)["succeeded"]
    service.fail()
    try:
        service.wait_for_repair_request()
        lines = collect(node, RUNNING_REQUESTS)
        lines.update(flatten(node.cli("incidents", codes=[1]), "hale incidents $"))
    finally:
        service.may_repair.set()
    shop.wait_for_successes(node, successes + 1)
    return lines


def _send(node: Node, request: str):
    first, *rest = request.split()
    if request.startswith("hale audit tail"):
        output = node.hale.text(*rest, "--json", "--data-dir", node.name)
        return [json.loads(line) for line in output.splitlines()]
    if request == "GET /v1/events":
        # The details depend on which signal opens the incident.
        events = map(json.loads, node.fetch(first, *rest).splitlines())
        return [event | {"detail": None} for event in events]
    if request == "hale transfer-leadership":
        # The target can lose the election on a busy machine.
        return eventually(lambda: node.cli(*rest))
    if first == "hale":
        return node.cli(*rest)
    path, *body = rest
    return json.loads(node.fetch(first, path, *map(json.loads, body)))


def flatten(value, item: str) -> Iterator[str]:
    yield f"{item} {JSON_TYPES[type(value)]}"
    if isinstance(value, list):
        for element in value:
            yield from flatten(element, f"{item}[]")
    elif isinstance(value, dict):
        for key, child in value.items():
            yield from flatten(child, f"{item}.{'*' if item.endswith(MAPS) else key}")


def check(recorded: set[str], current: set[str]) -> None:
    """Requires every field. A field that was only seen as null may have any type."""
    new = by_item(current)
    problems = []
    for item, before in sorted(by_item(recorded).items()):
        if item not in new:
            problems.append(f"{item} is gone")
        elif before != {"null"} and (new[item] == {"null"} or uncovered(new[item], before)):
            problems.append(f"{item} was {sorted(before)}, is {sorted(new[item])}")
    require_none("incompatible fields", problems)
