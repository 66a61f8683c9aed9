"""Runs the tests in order. Each continues from the state that the previous ones left."""

import http.client
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

import sandbox
import shop
from checks import Report, eventually, require, require_equal, require_none
from hale import Node
from world import CLOSED_PORT, EXPOSITION, OTLP_PORT, World

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
RULES = ROOT / "deploy/prometheus/hale.rules.yml"
DASHBOARD = ROOT / "deploy/grafana/hale.json"
SCRAPE_LABELS = {"instance", "job"}


def promtool(*args: str | Path, text: str = "") -> tuple[int, str]:
    result = subprocess.run(
        ["promtool", *args], input=text, capture_output=True, encoding="utf-8", check=False
    )
    return result.returncode, result.stdout + result.stderr


def samples(page: str) -> dict[str, float]:
    lines = [line.rsplit(" ", 1) for line in page.splitlines() if not line.startswith("#")]
    return {series: float(value) for series, value in lines}


def expect(world: World, node: Node, expected: dict[str, float]) -> None:
    def attempt() -> None:
        found = samples(world.page(node))
        require_equal("metrics", {series: found.get(series) for series in expected}, expected)

    eventually(attempt, 20)


def expect_positive(world: World, node: Node, start: str) -> None:
    def attempt() -> None:
        found = {k: v for k, v in samples(world.page(node)).items() if k.startswith(start)}
        require(any(value > 0 for value in found.values()), f"{start} is not above 0: {found}")

    eventually(attempt, 20)


def every_node_counts_an_approval_until_its_run(world: World) -> None:
    other = world.nodes[2]
    expect(world, other, {"hale_approvals_waiting": 0, "hale_ready": 1})
    approval = world.break_shop()
    expect(world, other, {"hale_approvals_waiting": 1, 'hale_mode_info{mode="ask"}': 1})
    expect_positive(world, other, "hale_approvals_oldest_age_seconds")
    expect_positive(world, other, "hale_alerts_open")
    other.cli("budget", "set", "hourly", "--per-hour", "7")
    other.cli("approve", approval)
    run = f'playbook="{shop.PLAYBOOK}",service="shop",outcome="succeeded"'
    after = {
        f"hale_executions_total{{{run}}}": 1,
        "hale_approvals_waiting": 0,
        "hale_approvals_oldest_age_seconds": 0,
        'hale_budget_used{budget="hourly"}': 1,
        'hale_budget_allowed{budget="hourly"}': 7,
    }
    expect(world, other, after)


def pauses_and_signals_are_counted(world: World) -> None:
    node = world.first
    pause = {"duration_seconds": 600, "by": "ada", "reason": "a test", "service": "other"}
    for path in ["/v1/maintenance", "/v1/silences", "/v1/silences"]:
        node.fetch("POST", path, pause)
    alert = {"status": "firing", "labels": {"alertname": "Down", "host": "elsewhere"}}
    node.fetch("POST", "/v1/alerts/alertmanager", {"alerts": [alert]})
    expected = {
        "hale_maintenance_windows": 1,
        "hale_silences": 2,
        'hale_signals_firing{source="alertmanager",routed="false"}': 1,
        'hale_signals_firing{source="alertmanager",routed="true"}': 0,
    }
    expect(world, world.nodes[1], expected)


def failing_sources_and_refused_requests_are_counted(world: World) -> None:
    sender = http.client.HTTPConnection("127.0.0.1", OTLP_PORT)
    sender.request("POST", "/v1/metrics", "{", {"Content-Type": "application/json"})
    require_equal("status", sender.getresponse().status, 400)
    source = f'source="prometheus",target="http://127.0.0.1:{CLOSED_PORT}/metrics"'
    expected = {f"hale_source_up{{{source}}}": 0, 'hale_dropped_total{reason="malformed"}': 1}
    expect(world, world.first, expected)


def checkpoints_and_the_archive_keep_up(world: World) -> None:
    entries = len(world.first.entries())

    def attempt() -> None:
        cosigned = samples(world.page(world.first))["hale_audit_cosigned_entries"]
        require(cosigned >= entries, f"{cosigned} of {entries} entries are cosigned")

    eventually(attempt, 20)
    expect_positive(world, world.first, "hale_audit_archive_up")


def promtool_objects_only_to_documented_names_with_an_alias(world: World) -> None:
    world.send_statsd()
    manual = (ROOT / "docs/api.md").read_text()
    aliases = dict(
        re.findall(r"^\| `(hale_host_\w+)` \| `(hale_host_\w+)` \|$", manual, re.MULTILINE)
    )
    # The manual has a rule for StatsD, whose names the sender chooses.
    aliases["hale_host_custom_queue_count"] = "hale_host_custom_queue_count_value"
    for node in world.nodes:
        page = world.page(node)
        _, findings = promtool("check", "metrics", text=page)
        old = {line.split()[0] for line in findings.splitlines()}
        require(old <= aliases.keys(), f"promtool objects to {node.name}:\n{findings}")
        rest = [line for line in page.splitlines() if not old & set(re.split(r"[ {]", line)[:3])]
        verdict = promtool("check", "metrics", text="\n".join(rest) + "\n")
        require_equal("promtool on the other names", verdict, (0, ""))
        found = samples(page)
        require_equal("series left out", found["hale_metrics_left_out"], 0)
        for series, value in found.items():
            name, brace, labels = series.partition("{")
            if name in old:
                require_equal(
                    f"alias of {series}", found.get(aliases[name] + brace + labels), value
                )


def renaming_loses_no_outside_series(world: World) -> None:
    sent = samples(EXPOSITION.decode()).values()
    found = samples(world.page(world.first))
    exported = [value for series, value in found.items() if series.startswith("hale_external_")]
    require_equal("values", sorted(exported), sorted(sent))


def queries() -> list[tuple[str, str]]:
    """Returns each expression of the rules and the dashboard, with the text that uses its labels."""
    alerts = RULES.read_text().split("- alert: ")[1:]
    found = [(re.findall(r"expr: (.*)", alert)[0], alert) for alert in alerts]
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        found += [(t["expr"], t.get("legendFormat", "")) for t in panel.get("targets", [])]
    return found


def the_rules_and_the_dashboard_name_only_what_exists(world: World) -> None:
    exported: dict[str, set[str]] = defaultdict(set, up=set())
    for node in world.nodes:
        for series in samples(world.page(node)):
            name, _, labels = series.partition("{")
            exported[name] |= set(re.findall(r'(\w+)="', labels))
    problems = []
    for expression, text in queries():
        selectors = r"\{.*?\}|\bby \(.*?\)"
        labels = re.findall(
            r"\w+", re.sub(r'".*?"|\bby\b', " ", " ".join(re.findall(selectors, expression)))
        )
        labels += re.findall(r"\{\{ ?(?:\$labels\.)?(\w+) ?\}\}", text)
        # What is left are metrics, functions, which precede a bracket, and these keywords.
        words = re.findall(r"\b[a-z_]\w*\b(?! *\()", re.sub(selectors, "", expression))
        metrics = set(words) - {"and", "bool", "offset"}
        require(metrics, f"no metric in {expression}")
        known = SCRAPE_LABELS.union(*(exported.get(name, set()) for name in metrics))
        missing = (metrics - exported.keys()) | (set(labels) - known)
        problems += [f"{name} in {expression}" for name in sorted(missing)]
    require_none("unknown metrics and labels", problems)


def every_query_is_valid_promql(scratch: Path) -> None:
    rules = [{"record": f"query_{n}", "expr": expr} for n, (expr, _) in enumerate(queries())]
    file = scratch / "queries.yml"
    file.write_text(json.dumps({"groups": [{"name": "queries", "rules": rules}]}))
    code, output = promtool("check", "rules", file, RULES)
    require(code == 0, output)


def every_alert_fires_when_it_should() -> None:
    tested = re.findall(r'alertname="(\w+)"', (HERE / "rules.yml").read_text())
    alerts = re.findall(r"- alert: (\w+)", RULES.read_text())
    require_none("alerts without a test", sorted(set(alerts) - set(tested)))
    code, output = promtool("test", "rules", HERE / "rules.yml")
    require(code == 0, output)


TESTS = [
    every_node_counts_an_approval_until_its_run,
    pauses_and_signals_are_counted,
    failing_sources_and_refused_requests_are_counted,
    checkpoints_and_the_archive_keep_up,
    promtool_objects_only_to_documented_names_with_an_alias,
    renaming_loses_no_outside_series,
    the_rules_and_the_dashboard_name_only_what_exists,
]


def main() -> int:
    scratch = sandbox.enter()
    target = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target")
    binary = sandbox.install(os.environ.get("HALE_BIN") or target / "debug/hale", scratch / "bin")
    world, report = World(binary, scratch / "cluster"), Report()
    report.check("metrics::every_query_is_valid_promql", every_query_is_valid_promql, scratch)
    report.check("metrics::every_alert_fires_when_it_should", every_alert_fires_when_it_should)
    if report.check("metrics::the_cluster_starts", world.start):
        for test in TESTS:
            report.check(f"metrics::{test.__name__}", test, world)
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
