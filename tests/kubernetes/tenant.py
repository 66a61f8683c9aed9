"""A namespace with 2 nodes of its own. No kubelet or scheduler runs: `Tenant.sync` binds the pods
and writes the statuses that a kubelet would. The controllers react to those as in any cluster."""

import contextlib
import http.server
import json
import ssl
import threading

from cluster import FailureError, wait_for

READY = {"ready": True, "state": {"running": {}}}
UNREADY = {"ready": False, "state": {"running": {}}}
GROUPS = {
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
    "CronJob": "batch/v1",
    "Application": "argoproj.io/v1",
    "HelmRelease": "helm.toolkit.fluxcd.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
}


def waiting(reason, **rest):
    return {"ready": False, "state": {"waiting": {"reason": reason}}, **rest}


def crashing(reason, code):
    last = {"terminated": {"reason": reason, "exitCode": code}}
    return waiting("CrashLoopBackOff", restartCount=4, lastState=last)


def exited(code):
    return {"ready": False, "state": {"terminated": {"exitCode": code}}}


def container(pod):
    return pod["spec"]["containers"][0]


class Tenant:
    def __init__(self, cluster, name, stack):
        self.cluster, self.name, self.stack = cluster, name, stack
        self.nodes = [f"{name}-1", f"{name}-2"]
        # The state of a pod's container, and a node's conditions given its pods.
        self.state_of = lambda pod: READY
        self.conditions_of = lambda node, pods: {}
        self.written = {}
        cluster.api("POST", "api/v1/namespaces", {"metadata": {"name": name}})
        for node in self.nodes:
            cluster.api("POST", "api/v1/nodes", {"metadata": {"name": node}})
        stopped = threading.Event()
        stack.callback(stopped.set)
        threading.Thread(target=self.keep_in_sync, args=[stopped], daemon=True).start()

    def path(self, kind, name=""):
        group = f"apis/{GROUPS[kind]}" if kind in GROUPS else "api/v1"
        return f"{group}/namespaces/{self.name}/{kind.lower()}s/{name}".rstrip("/")

    def get(self, kind, name=""):
        return self.cluster.api("GET", self.path(kind, name))

    def create(self, kind, name, **fields):
        return self.cluster.api("POST", self.path(kind), {"metadata": {"name": name}, **fields})

    def kubectl(self, arguments):
        return self.cluster.kubectl(f"-n {self.name} {arguments}")

    def pods(self):
        return self.get("Pod")["items"]

    def deploy(self, name, replicas=1, labels=None, deadline=600, **app):
        template = {
            "metadata": {"labels": {"app": name, **(labels or {})}},
            "spec": {"containers": [{"name": "app", "image": "app:1", **app}]},
        }
        spec = {
            "replicas": replicas,
            "progressDeadlineSeconds": deadline,
            "selector": {"matchLabels": {"app": name}},
            "template": template,
        }
        self.create("Deployment", name, spec=spec)
        self.kubectl(f"rollout status deployment/{name} --timeout=3m")

    def available(self, name):
        return self.get("Deployment", name)["status"].get("availableReplicas", 0)

    def keep_in_sync(self, stopped):
        while not stopped.wait(2):
            # A pod can be deleted meanwhile.
            with contextlib.suppress(FailureError, OSError):
                self.sync()

    def sync(self):
        pods, open_nodes = self.pods(), []
        for node in self.nodes:
            own = [pod for pod in pods if pod["spec"].get("nodeName") == node]
            states = {"Ready": "True", "MemoryPressure": "False", **self.conditions_of(node, own)}
            conditions = [{"type": kind, "status": status} for kind, status in states.items()]
            self.write_status(f"api/v1/nodes/{node}", {"conditions": conditions})
            if not self.cluster.api("GET", f"api/v1/nodes/{node}")["spec"].get("unschedulable"):
                open_nodes.append(node)
        for pod in pods:
            name = pod["metadata"]["name"]
            path = self.path("Pod", name)
            if "deletionTimestamp" in pod["metadata"]:
                self.cluster.api("DELETE", f"{path}?gracePeriodSeconds=0")
            elif "nodeName" not in pod["spec"]:
                binding = {"metadata": {"name": name}, "target": {"name": open_nodes[0]}}
                self.cluster.api("POST", f"{path}/binding", binding)
            else:
                self.write_status(path, self.status_of(pod))

    def status_of(self, pod):
        state = self.state_of(pod)
        code = state["state"].get("terminated", {}).get("exitCode")
        own = {"name": "app", "image": container(pod)["image"], "imageID": "", "restartCount": 0}
        return {
            "phase": {None: "Running", 0: "Succeeded"}.get(code, "Failed"),
            "conditions": [{"type": "Ready", "status": str(state["ready"])}],
            "containerStatuses": [own | state],
        }

    def write_status(self, path, status):
        if self.written.get(path) != status:
            self.cluster.api("PATCH", f"{path}/status", {"status": status})
            self.written[path] = status

    def create_custom(self, kind, name, **fields):
        """Defines a kind without a schema or a controller, and creates an object of it."""
        group, plural = GROUPS[kind].split("/")[0], f"{kind.lower()}s"
        schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        version = {
            "name": "v1",
            "served": True,
            "storage": True,
            "schema": {"openAPIV3Schema": schema},
        }
        names = {"kind": kind, "plural": plural}
        spec = {"group": group, "scope": "Namespaced", "names": names, "versions": [version]}
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        try:
            self.cluster.api(
                "POST", "apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition
            )
        except FailureError as error:
            # All tenants share the cluster's definitions.
            if "AlreadyExists" not in str(error):
                raise
        body = {"apiVersion": GROUPS[kind], "kind": kind, "metadata": {"name": name}, **fields}
        wait_for(f"{kind} is served", lambda: self.cluster.api("POST", self.path(kind), body))

    def patch(self, kind, name, **fields):
        self.cluster.api("PATCH", self.path(kind, name), fields)

    def serve_metric(self, name, value):
        """Serves a constant to the autoscaler, as an adapter for external metrics does."""
        group = "external.metrics.k8s.io"
        resource = {"name": name, "namespaced": True, "kind": "ExternalMetricValueList"}
        sample = {"metricName": name, "timestamp": "2026-01-01T00:00:00Z", "value": str(value)}
        documents = {
            "v1beta1": {"kind": "APIResourceList", "apiVersion": "v1", "resources": [resource]},
            name: {"kind": resource["kind"], "apiVersion": f"{group}/v1beta1", "items": [sample]},
        }

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                document = documents.get(self.path.split("?")[0].rsplit("/")[-1])
                body = json.dumps(document).encode() if document else b""
                self.send_response_only(200 if document else 404)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.cluster.authority, self.cluster.key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.create(
            "Service", "metrics", spec={"type": "ExternalName", "externalName": "localhost"}
        )
        spec = {
            "group": group,
            "version": "v1beta1",
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "insecureSkipTLSVerify": True,
            "service": {"namespace": self.name, "name": "metrics", "port": server.server_port},
        }
        service = {"metadata": {"name": f"v1beta1.{group}"}, "spec": spec}
        self.cluster.api("POST", "apis/apiregistration.k8s.io/v1/apiservices", service)
        wait_for("metrics are served", lambda: self.cluster.api("GET", f"apis/{group}/v1beta1"))
