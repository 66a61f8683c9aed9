"""Starts a node that has something to report, and runs Schemathesis against it."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import cluster
import sandbox
import shop
from checks import Report, require, require_equal, wait_for
from hale import Hale, Node

HERE = Path(__file__).resolve().parent
USER = "schemathesis"

CONFIG = f"""\
{shop.HEALTH_CONFIG}
[decision]
mode = "observe"
execute_at = 0.05
ask_at = 0.05

[notify]
group_wait = "0s"

[notify.webhook.tests]
url = "http://127.0.0.1:{shop.PORT}/hook"
secret = "not a secret"
"""


def start_node(hale: Hale) -> Node:
    """Starts a cluster of 1 node. A generated request can run only a playbook that calls the shop."""
    playbooks = hale.directory / "playbooks"
    playbooks.mkdir()
    shutil.copy(HERE.parent / "compat/inputs/shop_repair.yaml", playbooks)
    only_ours = cluster.playbooks_config(cluster.builtin_names(hale)) + 'directory = "playbooks"\n'
    node = Node(hale, "web-1", 1, CONFIG + only_ours, interval="1s")
    hale.text("init", "--config", node.config, "--bind", node.bind)
    node.start()
    return node


def populate(node: Node) -> dict[str, str]:
    """Causes an incident, a run and an approval request, and returns names for paths."""
    service = shop.Shop()
    service.healthy = False
    records = "/v1/audit/incidents?state=all"
    incident = wait_for("a recorded incident", lambda: node.get(records)["incidents"])[0]["id"]
    node.cli("playbook", "run", shop.PLAYBOOK, "--service", "shop")
    wait_for("the run to end", lambda: not node.get("/v1/executions")["executions"])
    node.fetch("POST", "/v1/policies", {"name": "two", "approvers": 2, "by": "ada"})
    node.fetch("POST", f"/v1/playbooks/{shop.PLAYBOOK}/run", {"service": "shop", "by": "ada"})
    approval = shop.wait_for_approval(node)
    node.fetch("DELETE", "/v1/policies/two", {"by": "ada"})
    return {
        "host": node.name,
        "service": "shop",
        "hosts/{host}": node.name,
        "series/{series}": "system.memory_percent",
        "incidents/{id}": incident,
        "playbooks/{name}": shop.PLAYBOOK,
        "approvals/{id}": approval,
    }


def refuses_too_many_requests(node: Node) -> None:
    """Reaches the limit of open approval requests, which generated requests seldom do."""
    node.fetch("POST", "/v1/policies", {"name": "two", "approvers": 2, "by": "ada"})
    run = (f"/v1/playbooks/{shop.PLAYBOOK}/run", {"service": "shop", "by": "ada"})
    # One request is open already.
    opened = [json.loads(node.fetch("POST", *run))["approval"] for _ in range(31)]
    status, body = node.request("POST", *run)
    node.fetch("DELETE", "/v1/policies/two", {"by": "ada"})
    for approval in opened:
        node.cli("deny", approval, "--by", "ada", "--reason", "a test")
    require(status == 409 and b"limit of 32 reached" in body, f"{status} {body!r}")


def conforms(node: Node, token: str, scratch: Path, existing: dict[str, str]) -> None:
    command = [Path(sys.executable).with_name("schemathesis")]
    command += ["--config-file", HERE / "schemathesis.toml", "run"]
    command += [f"http://127.0.0.1:{node.port}/openapi.json", *sys.argv[1:]]
    environment = {
        "PYTHONPATH": str(HERE),
        "PYTHONDONTWRITEBYTECODE": "1",
        "SCHEMATHESIS_HOOKS": "hooks",
        "TOKEN": token,
        "TOKEN_USER": USER,
        "EXISTING": json.dumps(existing),
    }
    code = subprocess.call(command, cwd=scratch, env=environment)
    require_equal("exit code of Schemathesis", code, 0)
    # A revoked token would have turned every later response into a well-documented 401.
    status, body = node.request("GET", "/v1/whoami", token=token)
    require(status == 200 and json.loads(body)["role"] == "admin", f"the token changed: {body!r}")


def survives(node: Node, token: str) -> None:
    # A generated request may have confined the local token.
    status, body = node.request("GET", "/v1/audit/verify", token=token)
    require(status == 200 and json.loads(body)["valid"], f"the audit log has faults: {body!r}")
    node.stop()
    require("panicked" not in node.log.read_text(errors="replace"), "the node logged a panic")


def main() -> int:
    scratch = sandbox.enter()
    # A network namespace does not hide Unix sockets, such as systemd's.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    target = Path(os.environ.get("CARGO_TARGET_DIR") or HERE.parents[1] / "target")
    binary = sandbox.install(os.environ.get("HALE_BIN") or target / "debug/hale", scratch / "bin")
    node, report = start_node(Hale(binary, scratch / "node")), Report()
    token = node.cli("user", "add", USER, "--role", "admin")["token"]
    existing = populate(node)
    report.check("openapi::too_many_approval_requests_are_refused", refuses_too_many_requests, node)
    report.check("openapi::the_node_conforms", conforms, node, token, scratch, existing)
    report.check("openapi::the_node_survives_with_a_valid_audit_log", survives, node, token)
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
