"""An unprivileged Hale node in the default mode, on a tenant's first Kubernetes node."""

import json
import os
import shutil
import subprocess

from cluster import free_port, request, require, run, wait_for

NOBODY = 65534


class Hale:
    def __init__(self, tenant, role="writer", watches=True, has_kubectl=True, experimental=()):
        self.tenant, cluster = tenant, tenant.cluster
        self.directory = cluster.directory / tenant.name
        self.directory.mkdir()
        self.address = f"127.0.0.1:{free_port()}"
        kubeconfig = cluster.kubeconfig(self.directory, cluster.kubectl(f"create token {role}"))
        library = cluster.directory / "library"
        (self.directory / "hale.toml").write_text(f"""
            [node]
            host = "{tenant.nodes[0]}"
            listen = "{self.address}"
            data_dir = "{self.directory}/data"
            [playbooks]
            experimental = {json.dumps(experimental)}
            {f'directory = "{library}"' if library.exists() else ""}
            [telemetry]
            interval = "5s"
            discover = false
            systemd = false
            kernel = false
            [telemetry.kubernetes]
            url = "{cluster.url}"
            token_file = "{self.directory}/token"
            ca_file = "{cluster.authority}"
            namespaces = {json.dumps([tenant.name] if watches else [])}
            kubectl_options = ["--kubeconfig={kubeconfig}", "--cache-dir={self.directory}/cache"]
            [[baseline.overrides]]
            series = "{{system,process}}.*"
            ignore = true
        """)
        self.start(cluster.directory / "bin" if has_kubectl else self.directory)
        wait_for("Hale reads Kubernetes", lambda: "read by" in json.dumps(self.api("status")))

    def start(self, path):
        self.program, account = self.tenant.cluster.directory / "hale", {}
        if os.geteuid() == 0:
            shutil.chown(self.directory, NOBODY, NOBODY)
            account = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
        argv = [self.program, "node", "--config", self.directory / "hale.toml"]
        with (self.directory / "node.log").open("w") as log:
            env = {"PATH": str(path)}
            process = subprocess.Popen(argv, env=env, stdout=log, stderr=log, **account)
        self.tenant.stack.callback(process.wait)
        self.tenant.stack.callback(process.kill)

    def api(self, path, body=None):
        token = (self.directory / "data/api.token").read_text().strip()
        method = "GET" if body is None else "POST"
        return request(method, f"http://{self.address}/v1/{path}", token, body)

    def cli(self, *arguments):
        return run("env", f"HALE_DATA_DIR={self.directory}/data", self.program, *arguments)

    def alert(self, name, /, status="firing", **labels):
        """Posts an alert with the labels that kube-prometheus adds for kube-state-metrics."""
        exporter = {"job": "kube-state-metrics", "service": "kube-state-metrics"}
        exporter |= {"instance": "192.0.2.7:8080", "pod": "kube-state-metrics-0"}
        labels = exporter | {"alertname": name, "namespace": self.tenant.name, **labels}
        alert = {"status": status, "labels": labels, "startsAt": "2026-01-01T00:00:00Z"}
        accepted = self.api("alerts/alertmanager", {"alerts": [alert]})
        require(accepted["routed"] == 1, f"the alert was not routed: {accepted}")

    def incidents(self):
        """Returns the incidents but those about the nodes of other tenants."""
        rows = self.api("incidents?state=all")["incidents"]
        return [row for row in rows if self.tenant.name in row["title"]]

    def requests(self):
        return self.api("approvals")["approvals"]

    def requested(self, playbook):
        [pending] = wait_for("Hale requests approval", self.requests)
        require(pending["playbook"] == playbook, f"Hale requests {pending['playbook']}")
        return pending

    def approve_once(self, playbook):
        """Approves the one request, and waits until its run has succeeded."""
        self.approve(playbook)
        self.succeeds()

    def approve(self, playbook):
        pending = self.requested(playbook)
        (self.directory / "request.txt").write_text(self.cli("approve"))
        self.cli("approve", pending["id"])

    def succeeds(self):
        ended = ("success", "failed", "rolled_back", "aborted")
        wait_for("the run ends", lambda: any(r["outcome"] in ended for r in self.incidents()))
        outcomes = [row["outcome"] for row in self.incidents()]
        require(outcomes == ["success"], f"the outcomes are {outcomes}")

    def is_resolved(self):
        """Waits until the only incident has ended."""
        wait_for("the incident ends", lambda: self.incidents()[0]["state"] == "resolved")
        found = [(row["playbook"], row["outcome"]) for row in self.incidents()]
        require([outcome for _, outcome in found] == ["success"], f"the incidents are {found}")
        require(not self.requests(), "another request is pending")

    def escalates(self, cause):
        """Waits for an escalation that gives a cause, without any request."""
        wait_for("Hale escalates", lambda: self.requests() or self.has_outcome("escalated"))
        require(not self.requests(), "Hale requests approval")
        require(cause in " ".join(self.explain().split()), f"`hale why` does not say {cause!r}")

    def has_outcome(self, outcome):
        return any(row["outcome"] == outcome for row in self.incidents())

    def explain(self, *options):
        return "\n".join(self.cli("why", row["id"], *options) for row in self.incidents())
