"""A control plane on loopback: etcd, kube-apiserver and kube-controller-manager."""

import json
import shutil
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
# Without kubelets, the controller of the nodes' life cycle would mark every node as lost.
CONTROLLERS = "deployment,replicaset,statefulset,job,cronjob,horizontalpodautoscaling,resourcequota"
# GKE's rule, as in https://github.com/open-policy-agent/gatekeeper/issues/1120 and
# https://kubernetes.io/docs/concepts/policy/resource-quotas/#limit-priority-class-consumption-by-default
ADMISSION = """
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: ResourceQuota
    configuration:
      apiVersion: apiserver.config.k8s.io/v1
      kind: ResourceQuotaConfiguration
      limitedResources:
        - resource: pods
          matchScopes:
            - scopeName: PriorityClass
              operator: In
              values: [system-node-critical, system-cluster-critical]
"""


class FailureError(Exception):
    pass


def require(holds, problem):
    if not holds:
        raise FailureError(problem)


def run(*argv, stdin=""):
    done = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False)
    require(done.returncode == 0, f"{' '.join(map(str, argv))}: {done.stdout}{done.stderr}")
    return done.stdout


def wait_for(what, attempt, timeout=300):
    """Returns the first true result of `attempt`."""
    deadline, cause = time.monotonic() + timeout, ""
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except (FailureError, OSError) as error:
            cause = error
        time.sleep(2)
    raise FailureError(f"timed out waiting until {what} {cause}")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def request(method, url, token, body=None, context=None):
    kind = "merge-patch+json" if method == "PATCH" else "json"
    headers = {"Authorization": f"Bearer {token}", "Content-Type": f"application/{kind}"}
    data = None if body is None else json.dumps(body).encode()
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    message = urllib.request.Request(url, data, headers, method=method)
    try:
        with urllib.request.build_opener(*handlers).open(message, timeout=60) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise FailureError(f"{method} {url}: {error.code} {error.read().decode()}") from None


class Cluster:
    def __init__(self, directory, stack):
        self.directory, self.stack = directory, stack
        self.key, self.authority = directory / "tls.key", directory / "tls.crt"
        self.url = f"https://127.0.0.1:{free_port()}"
        options = f"""req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout {self.key}
            -out {self.authority} -addext subjectAltName=IP:127.0.0.1
            -addext basicConstraints=CA:FALSE"""
        run("openssl", *options.split())
        self.context = ssl.create_default_context(cafile=self.authority)
        self.start_servers()
        # An unprivileged Hale cannot reach a program in root's home.
        (directory / "bin").mkdir()
        shutil.copy(shutil.which("kubectl"), directory / "bin")
        self.install_role("reader", "")
        self.install_role("writer", "--set rbac.write=true")

    def start_servers(self):
        etcd, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        self.spawn(f"""etcd --listen-client-urls={etcd} --advertise-client-urls={etcd}
            --listen-peer-urls={peer} --unsafe-no-fsync""")
        (self.directory / "tokens.csv").write_text("admin,admin,1,system:masters\n")
        (self.directory / "admission.yaml").write_text(ADMISSION)
        self.spawn(f"""kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1
            --advertise-address=127.0.0.1 --secure-port={self.url.rsplit(":")[-1]}
            --endpoint-reconciler-type=none --token-auth-file=tokens.csv --authorization-mode=RBAC
            --tls-cert-file={self.authority} --tls-private-key-file={self.key}
            --service-account-key-file={self.key} --service-account-signing-key-file={self.key}
            --service-account-issuer={self.url} --service-cluster-ip-range=10.96.0.0/24
            --admission-control-config-file=admission.yaml --allow-privileged
            --disable-admission-plugins=ServiceAccount,TaintNodesByCondition""")
        wait_for("the API server is ready", lambda: self.api("GET", "api/v1/namespaces/default"))
        self.admin = self.kubeconfig(self.directory, "admin")
        self.spawn(f"""kube-controller-manager --kubeconfig={self.admin} --leader-elect=false
            --secure-port=0 --controllers={CONTROLLERS}""")

    def spawn(self, command):
        argv = command.split()
        with (self.directory / f"{argv[0]}.log").open("w") as log:
            process = subprocess.Popen(argv, cwd=self.directory, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def install_role(self, release, values):
        """Creates the chart's service account and role under the name of a release."""
        options = f"-n default --set cluster.firstNode=none -s templates/rbac.yaml {values}"
        chart = REPOSITORY / "deploy/helm/hale"
        self.kubectl("create -f -", run("helm", "template", release, chart, *options.split()))

    def kubeconfig(self, directory, token):
        (directory / "token").write_text(token)
        server = {"server": self.url, "certificate-authority": str(self.authority)}
        config = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"tokenFile": str(directory / "token")}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (directory / "kubeconfig").write_text(json.dumps(config))
        return directory / "kubeconfig"

    def kubectl(self, arguments, stdin=""):
        options = f"--kubeconfig={self.admin}", f"--cache-dir={self.directory}/cache"
        return run("kubectl", *options, *arguments.split(), stdin=stdin)

    def api(self, method, path, body=None):
        return request(method, f"{self.url}/{path}", "admin", body, self.context)
