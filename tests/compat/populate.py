"""Gives a new cluster the content that later releases must be able to read."""

import shop
import state
from checks import require, wait_for
from hale import Node

# Seconds. A younger baseline may learn the first outage as normal.
MIN_BASELINE_AGE = 50


def ask_about_recurrences(node: Node) -> None:
    """Configures a node to request approval for a recurring fault, which can then be denied."""
    path = node.hale.directory / node.config
    section = "[decision]\n"
    path.write_text(path.read_text().replace(section, f"{section}extended_repairs = false\n"))


def populate(nodes: list[Node], service: shop.Shop) -> None:
    first, second, third = nodes
    wait_for("a baseline", lambda: state.baseline(first)["age_seconds"] >= MIN_BASELINE_AGE)
    second.cli("budget", "set", "shops", "--service", "shop", "--at-most", "2")
    second.cli("budget", "set", "hourly", "--per-hour", "100")
    third.cli("budget", "set", "share", "--service", "web", "--percent", "20")
    third.cli("freeze", "--reason", "release 4.2", "--by", "ada")
    second.cli("thaw", "--by", "ada")
    third.cli("token", "create", "--ttl", "30d", "--uses", "5")
    _approved_incident(first, service)
    _wait_for_promotion(first)
    _manual_run(first)
    _unattended_incident(first, service)
    # A fault that follows its fix directly is a relapse, which would cost the playbook its level.
    _manual_run(first)
    _denied_incident(first, service)
    require(shop.history(first)["failed"] == 0, "the playbook has a failure in its history")


def _approved_incident(node: Node, service: shop.Shop) -> None:
    service.fail()
    shop.wait_for_anomaly(node)
    node.cli("approve", shop.wait_for_approval(node), "--by", "ada", "--reason", "plan checked")
    service.may_repair.set()
    shop.wait_for_successes(node, 1)


def _manual_run(node: Node) -> None:
    run = node.cli("playbook", "run", shop.PLAYBOOK, "--service", "shop", "--by", "ada")
    path = "/v1/audit/entries?kind=record"
    wait_for("its record", lambda: run["execution"].encode() in node.fetch("GET", path))
    shop.wait_until_idle(node)


def _wait_for_promotion(node: Node) -> None:
    signed = wait_for("a level", lambda: node.get("/v1/audit/entries?kind=level")["entries"])
    require(signed[-1]["body"]["to"] == "auto", f"the playbook is not promoted: {signed}")


def _unattended_incident(node: Node, service: shop.Shop) -> None:
    service.fail()
    shop.wait_for_anomaly(node)
    service.may_repair.set()
    shop.wait_for_successes(node, 2)


def _denied_incident(node: Node, service: shop.Shop) -> None:
    """Causes the recurrence that opens a root-cause note and requires approval."""
    service.fail()
    shop.wait_for_anomaly(node)
    node.cli("deny", shop.wait_for_approval(node), "--by", "ada", "--reason", "fixing the cause")
    note = wait_for("a note", lambda: node.get("/v1/notes")["notes"])[0]
    service.healthy = True
    shop.wait_until_idle(node)
    node.cli("note", "close", note["incident"], "--cause", "a connection leak", "--by", "ada")
