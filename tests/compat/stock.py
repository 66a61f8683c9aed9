"""A second service, whose incident is still open when the recorded cluster stops.

Its playbook is published, and a policy requires two users to approve it.
"""

import shutil
from pathlib import Path

import shop
from checks import eventually, require, require_equal, wait_for
from hale import Hale, Node

PLAYBOOK = "stock_repair"
PORT = 7420
APPROVERS = ["ana", "bo"]

CONFIG = f"""\
[[telemetry.health]]
service = "stock"
http = "http://127.0.0.1:{PORT}/health"
timeout = "10s"
"""


def nodes(hale: Hale, builtins: list[str]) -> list[Node]:
    """Returns the nodes of a cluster whose second node watches this service."""
    return shop.nodes(hale, builtins, shop.EARLY_PROMOTION, CONFIG)


def set_up(node: Node) -> dict[str, str]:
    """Publishes the playbooks, adds the users and the policy, and returns the users' tokens."""
    directory = node.hale.directory / "published"
    directory.mkdir()
    for name in [f"{PLAYBOOK}.yaml", "kiosk_reset.yaml", "kiosk_reset.sh"]:
        shutil.copy(Path(__file__).parent / "inputs" / name, directory)
    node.cli("playbook", "publish", "published", "--reason", "repair the stock service")
    node.cli("policy", "set", "stock", "--approvers", "2", "--service", "stock")
    users = {
        "ana": ["--role", "admin"],
        "bo": ["--role", "approver", "--service", "stock"],
        "prometheus": ["--role", "metrics"],
    }
    return {name: node.cli("user", "add", name, *role)["token"] for name, role in users.items()}


def open_incident(node: Node, service: shop.Shop) -> dict[str, str]:
    """Fails the service, and returns the IDs of its incident and of the approval request."""
    service.healthy = False
    approval = shop.wait_for_approval(node)
    [incident] = node.get("/v1/incidents")["incidents"]
    return {"incident": incident["id"], "approval": approval}


def check_tokens(nodes: list[Node], tokens: dict[str, str]) -> None:
    for node in nodes:
        for name, token in tokens.items():
            path = "/metrics" if name == "prometheus" else "/v1/whoami"
            status, _ = node.request("GET", path, token=token)
            require_equal(f"status for {name} on {node.name}", status, 200)


def approve(node: Node, service: shop.Shop, recorded: dict) -> None:
    """Requires the recorded incident to wait for two of the recorded users, and then to end."""
    incident = recorded["pending"]["incident"]

    def attempt():
        rows = node.get("/v1/incidents")["incidents"]
        require_equal("open incidents", [row["id"] for row in rows], [incident])
        requests = node.get("/v1/approvals")["approvals"]
        require_equal("incidents with a request", [r["incident"] for r in requests], [incident])
        for name in APPROVERS:
            require(not service.healthy, f"the playbook ran before {name} approved it")
            node.cli("approve", requests[0]["id"], "--token", recorded["user_tokens"][name])

    eventually(attempt)
    wait_for("the approved run", lambda: service.healthy)
    shop.wait_until_idle(node)
