"""The Helm chart and the plain manifests, against a real API server.

No kubelet runs. `start_pod` does its part: it reads the DaemonSet and its volumes from the API server,
and starts the image on a test host.
"""

import base64
import http.server
import json
import ssl
import threading
import time
from typing import Any

from container import CONFIG, PLAYBOOK, Container, check_repairs, start_shop, unpack
from host import GATEWAY, REPOSITORY, FailureError, Host, World, eventually, require, run

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class Kubernetes:
    """An API server with RBAC, and its clients."""

    def __init__(self, world: World) -> None:
        self.world = world
        scratch, url, etcd = world.scratch, f"https://{GATEWAY}:6443", "http://127.0.0.1:2379"
        run("openssl", "genrsa", "-out", scratch / "accounts.key", "2048")
        (scratch / "tokens.csv").write_text("admin,admin,1,system:masters\n")
        world.spawn("etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}")
        options = f"""--etcd-servers={etcd} --bind-address={GATEWAY} --advertise-address={GATEWAY}
            --endpoint-reconciler-type=none --cert-dir=certs --token-auth-file=tokens.csv
            --authorization-mode=RBAC --allow-privileged --service-cluster-ip-range=10.96.0.0/24
            --service-account-key-file=accounts.key --service-account-issuer={url}
            --service-account-signing-key-file=accounts.key"""
        world.spawn("kube-apiserver", *options.split())
        self.authority = scratch / "certs/apiserver.crt"
        self.config = scratch / "kubeconfig"
        cluster = {"server": url, "certificate-authority": str(self.authority)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": "admin"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.config.write_text(json.dumps(config))
        eventually(lambda: self.kubectl("get namespace default"))

    def kubectl(self, arguments: str, stdin: str = "") -> str:
        options = (f"--kubeconfig={self.config}", f"--cache-dir={self.world.scratch}/cache")
        return run("kubectl", *options, "-n", "hale", *arguments.split(), stdin=stdin)

    def helm(self, arguments: str, values: dict[str, Any]) -> str:
        chart = next(self.world.case.glob("hale-chart-*.tgz"))
        options = (f"--kubeconfig={self.config}", "-n", "hale", "-f", "-")
        return run("helm", *options, *arguments.split(), chart, stdin=json.dumps(values))

    def data(self, kind: str, name: str) -> dict[str, str]:
        text = self.kubectl(f"get {kind} {name} --ignore-not-found -o json")
        data: dict[str, str] = json.loads(text or "{}").get("data", {})
        if kind == "secret":
            return {key: base64.b64decode(value).decode() for key, value in data.items()}
        return data

    def pod(self) -> Any:
        return json.loads(self.kubectl("get daemonset hale -o json"))["spec"]["template"]["spec"]

    def sync_volumes(self, host: Host) -> dict[str, str]:
        """Writes the pod's volumes, and returns the directory of each."""
        pod = self.pod()
        token = self.kubectl(f"create token {pod['serviceAccountName']}")
        account = {"token": token, "ca.crt": self.authority.read_text()}
        found = {"account": project(host, "account", account)}
        for volume in pod["volumes"]:
            name = volume["name"]
            if "hostPath" in volume:
                found[name] = volume["hostPath"]["path"]
                host.sh(f"mkdir -p {found[name]}")
            elif "secret" in volume:
                found[name] = project(
                    host, name, self.data("secret", volume["secret"]["secretName"])
                )
            else:
                found[name] = project(
                    host, name, self.data("configmap", volume["configMap"]["name"])
                )
        return found

    def start_pod(self, host: Host, mounts: list[str]) -> Container:
        pod, volumes = self.pod(), self.sync_volumes(host)
        [spec] = pod["containers"]
        require(
            pod["hostPID"] and pod["hostNetwork"] and spec["securityContext"]["privileged"], pod
        )
        env = [*unpack(self.world)["env"], f"KUBERNETES_SERVICE_HOST={GATEWAY}"]
        env += ["KUBERNETES_SERVICE_PORT=6443"]
        for variable in spec["env"]:
            if "value" not in variable:
                require(variable["valueFrom"]["fieldRef"]["fieldPath"] == "spec.nodeName", variable)
            env.append(f"{variable['name']}={variable.get('value', host.name)}")
        for source in spec.get("envFrom", []):
            env += map("=".join, self.data("secret", source["secretRef"]["name"]).items())
        mounts = [*mounts, f"{volumes['account']}:{ACCOUNT}"]
        mounts += [f"{volumes[m['name']]}:{m['mountPath']}" for m in spec["volumeMounts"]]
        container = Container(host, spec["command"] + spec["args"], env, mounts)
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            host.sh("curl -fsS http://{host}:{port}{path}".format(**spec[probe]["httpGet"]))
        return container


def project(host: Host, name: str, files: dict[str, str]) -> str:
    """Replaces a volume's files as the kubelet does, by switching a symbolic link."""
    directory, version = f"/var/lib/kubelet/{name}", f"..{time.monotonic_ns()}"
    host.sh(f"mkdir -p {directory}/{version}")
    for file, text in files.items():
        host.write(f"{directory}/{version}/{file}", text)
        host.sh(f"ln -sf ..data/{file} {directory}")
    host.sh(f"cd {directory}; ln -s {version} ..new; mv -T ..new ..data")
    return directory


def serve_heartbeats(world: World) -> tuple[str, str, threading.Event]:
    """Starts an HTTPS server. Returns its URL, its certificate and an event for a request."""
    key, certificate = world.scratch / "tls.key", world.scratch / "tls.crt"
    options = f"""req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout {key} -out {certificate}
        -addext subjectAltName=IP:{GATEWAY} -addext basicConstraints=CA:FALSE"""
    run("openssl", *options.split())
    requested = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requested.set()
            self.send_response_only(204)
            self.end_headers()

    server = http.server.ThreadingHTTPServer((GATEWAY, 0), Handler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    world.stack.callback(server.shutdown)
    return f"https://{GATEWAY}:{server.server_port}/", certificate.read_text(), requested


def check_conditions(kubernetes: Kubernetes, pod: Container, condition: str) -> None:
    """A node condition opens an incident, which needs the service account and its role."""
    patch = f'{{"status":{{"conditions":[{{"type":"{condition}","status":"True"}}]}}}}'
    kubernetes.kubectl(f"patch node {pod.host.name} --subresource=status -p {patch}")
    pod.host.wait(pod.exec(f"hale incidents --state all --json | grep {condition}"))


def check_rejected(kubernetes: Kubernetes, values: dict[str, Any], cause: str) -> None:
    try:
        kubernetes.helm("template hale", values)
    except FailureError as error:
        require(cause in str(error), error)
    else:
        raise FailureError(f"the chart accepts {values}")


def test_chart(world: World) -> None:
    kubernetes, first, second = Kubernetes(world), Host(world), Host(world)
    check_rejected(kubernetes, {}, "cluster.firstNode")
    check_rejected(kubernetes, {"cluster": {"seeds": ["no-port"]}}, "seeds")
    for host in (first, second):
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": host.name}}
        kubernetes.kubectl("create -f -", json.dumps(node))
        start_shop(host)

    # Only the container trusts the heartbeat's server.
    url, certificate, requested = serve_heartbeats(world)
    first.write("/srv/certs/ca-certificates.crt", certificate)
    trust = ["/srv/certs:/etc/ssl/certs"]
    kubernetes.kubectl("create namespace hale")
    kubernetes.kubectl(f"create secret generic hale-env --from-literal HEARTBEAT={url}")
    values = {
        "cluster": {"firstNode": first.name},
        "config": CONFIG + '[heartbeat]\nurl_env = "HEARTBEAT"\n',
        "envSecret": "hale-env",
        "playbooks": {"other.yaml": PLAYBOOK.replace("shop_config_repair", "shop_other_repair")},
    }
    kubernetes.helm("install hale", values)
    require(first.name in json.dumps(kubernetes.pod()["affinity"]), "it would run everywhere")
    founder = kubernetes.start_pod(first, trust)
    eventually(lambda: require(requested.is_set(), "no heartbeat arrived"))
    check_conditions(kubernetes, founder, "KernelDeadlock")
    require("tokenFile" in first.sh("cat /run/hale/kubeconfig"), "playbooks have no credentials")
    denied = "auth can-i --list --as system:serviceaccount:hale:hale"
    require("secrets" not in kubernetes.kubectl(denied), "the account can read Secrets")

    admin = first.json(founder.exec("cat /var/lib/hale/init.json"))["admin"]["token"]
    require(admin not in first.sh("journalctl -u container"), "the admin's token is in the log")
    scope = first.json(founder.exec("hale whoami --json"))["scope"]
    require(scope["hosts"] == [first.name], "the local token is not confined")
    create = f"HALE_TOKEN={admin} hale token create --uses 100 --ttl 30d --json"
    token = first.json(founder.exec(create))["token"]
    kubernetes.kubectl("create secret generic hale-join --from-file token=/dev/stdin", token)
    seeds = {"cluster": {"seeds": [f"{first.address}:7118"]}}
    kubernetes.helm("upgrade hale --reuse-values", seeds)
    require("affinity" not in kubernetes.pod(), "it still runs on one node")
    founder.stop()
    founder = kubernetes.start_pod(first, trust)
    member = kubernetes.start_pod(second, [])
    first.wait(founder.exec(f"HALE_TOKEN={admin} hale members | grep {second.name}"))

    # A running node sees a changed ConfigMap.
    kubernetes.helm("upgrade hale --reuse-values", {"playbooks": {"repair.yaml": PLAYBOOK}})
    kubernetes.sync_volumes(second)
    member.env.append(f"HALE_TOKEN={admin}")
    check_repairs(member)

    member.stop()
    founder.stop()
    run("helm", f"--kubeconfig={kubernetes.config}", "-n", "hale", "uninstall", "hale")
    check_manifests(kubernetes, first)


def check_manifests(kubernetes: Kubernetes, host: Host) -> None:
    """The plain manifests run a node, after the `hale init` that they ask for."""
    host.sh(f"rm -r /var/lib/hale; /case/hale-*-linux-* init --bind {host.address}:7118")
    kubernetes.kubectl(f"apply -f {REPOSITORY}/deploy/kubernetes")
    check_conditions(kubernetes, kubernetes.start_pod(host, []), "ReadonlyFilesystem")
