//! Node conditions and events from a real kube-apiserver.

use super::{TIMEOUT, fleet, incident, incidents, installed, reader_and_other, source};
use hale_harness::{Guarded, ProcessOutput, Scratch, free_port, run, wait_until};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// An API server that keeps 3 s of history, so that any older watch gets a 410.
struct Server {
    url: String,
    bin: PathBuf,
    _processes: [Guarded; 2],
    scratch: Scratch,
}

impl Server {
    fn start(bin: PathBuf) -> Self {
        let scratch = Scratch::new();
        scratch.certificate("accounts");
        scratch.write("tokens.csv", "admin,admin,1,system:masters\n");
        let spawn = |program: &str, args: String| {
            let mut command = Command::new(bin.join(program));
            command.args(args.split(' ')).current_dir(scratch.dir());
            Guarded::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))
        };
        let (port, peer) = (free_port(), free_port());
        let etcd = format!("http://127.0.0.1:{}", free_port());
        let url = format!("https://127.0.0.1:{port}");
        let store = format!(
            "--listen-client-urls={etcd} --advertise-client-urls={etcd} \
             --listen-peer-urls=http://127.0.0.1:{peer}"
        );
        let api = format!(
            "--etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 \
             --endpoint-reconciler-type=none --secure-port={port} --cert-dir=certs \
             --token-auth-file=tokens.csv --authorization-mode=RBAC --allow-privileged \
             --service-account-key-file=accounts.crt --service-account-issuer={url} \
             --service-account-signing-key-file=accounts.key --watch-cache=false \
             --service-cluster-ip-range=10.96.0.0/24 --etcd-compaction-interval=3s \
             --disable-admission-plugins=ServiceAccount"
        );
        let server = Self {
            _processes: [spawn("etcd", store), spawn("kube-apiserver", api)],
            url,
            bin,
            scratch,
        };
        wait_until("the API server is ready", TIMEOUT, || {
            server.try_kubectl("get namespace default").success()
        });
        server
    }

    fn try_kubectl(&self, args: &str) -> ProcessOutput {
        let mut kubectl = Command::new(self.bin.join("kubectl"));
        kubectl.current_dir(self.scratch.dir()).env_clear();
        kubectl.args(["--server", &self.url, "--token=admin", "--cache-dir=cache"]);
        kubectl.arg("--certificate-authority=certs/apiserver.crt");
        run(kubectl.args(args.split(' ')), TIMEOUT)
    }

    fn kubectl(&self, args: &str) -> String {
        self.try_kubectl(args).succeeded().stdout
    }

    fn create(&self, kind: &str, name: &str, mut object: Value) {
        (object["apiVersion"], object["kind"]) = ("v1".into(), kind.into());
        object["metadata"] = json!({ "name": name });
        self.scratch.write("object.json", object.to_string());
        self.kubectl("create --validate=false -f object.json");
    }

    fn deploy(&self, file: &str) {
        let root = hale_harness::repository().join("deploy/kubernetes");
        std::fs::copy(root.join(file), self.scratch.path(file)).unwrap();
        self.kubectl(&format!("apply -f {file}"));
    }

    fn warn(&self, node: &str, text: &str) {
        let object = json!({"kind": "Node", "name": node});
        let event = json!({"involvedObject": object, "type": "Warning", "reason": text});
        self.create("Event", &text.to_lowercase(), event);
    }

    fn set(&self, node: &str, kind: &str, status: &str) {
        let patch = json!({"status": {"conditions": [{"type": kind, "status": status}]}});
        self.kubectl(&format!(
            "patch node {node} --subresource=status -p {patch}"
        ));
    }

    fn issue_token(&self) {
        let token = self.kubectl("create token hale -n hale");
        let new = self.scratch.write("token.new", token);
        std::fs::rename(new, self.scratch.path("token")).unwrap();
    }

    /// Returns the server's own figure for watches of events.
    fn watches(&self, metric: &str) -> u32 {
        let metrics = self.kubectl("get --raw /metrics");
        let parts = [metric, "resource=\"events\"", "verb=\"WATCH\""];
        let lines = metrics
            .lines()
            .filter(|l| parts.iter().all(|p| l.contains(p)));
        let value = |line: &str| line.rsplit(' ').next()?.parse::<u32>().ok();
        lines.filter_map(value).sum()
    }
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn one_node_reads_through_refusals_rotation_expiry_and_its_own_death() {
    let Some(bin) = installed("kubernetes", "kubernetes") else {
        return;
    };
    let server = Server::start(bin);
    server.deploy("daemonset.yaml");
    for n in 1..=3 {
        let spec = json!({"providerID": format!("aws:///zone/i-{n}")});
        server.create("Node", &format!("node-{n}"), json!({ "spec": spec }));
        server.warn(&format!("node-{n}"), &format!("History{n}"));
    }
    let section = format!(
        "[telemetry.kubernetes]\nurl = {:?}\ntoken_file = {:?}\nca_file = {:?}\n",
        server.url,
        server.scratch.write("token", "wrong"),
        server.scratch.path("certs/apiserver.crt"),
    );
    let mut fleet = fleet(&section, &[]);
    source(&fleet, "nodes", "failing", "HTTP 401");
    server.issue_token();
    source(&fleet, "nodes", "failing", "permission to list nodes");
    server.deploy("rbac.yaml");
    source(&fleet, "nodes", "working", "");
    let (reader, other) = reader_and_other(&fleet, "events");
    let node = &format!("node-{}", other + 1);

    server.set(node, "DiskPressure", "True");
    incident(&fleet.members[other], "DiskPressure", Some("open"));
    assert_eq!(incidents(&fleet.members[reader], "DiskPressure"), []);
    assert_eq!(server.watches("apiserver_longrunning_requests"), 1);

    // A new account of the same name invalidates the token. The next watch needs the new one.
    server.kubectl("delete serviceaccount hale -n hale");
    server.deploy("daemonset.yaml");
    server.issue_token();
    let ended = server.watches("apiserver_request_total");
    wait_until("the watch ends", TIMEOUT, || {
        server.watches("apiserver_request_total") > ended
    });
    server.warn(node, "AfterRotation");
    incident(&fleet.members[other], "AfterRotation", None);

    // The lease outlasts the server's history, so the next reader's cursor has expired.
    fleet.members[reader].kill9();
    server.set(node, "DiskPressure", "False");
    server.warn(node, "WhileUnread");
    let member = &fleet.members[other];
    for text in ["WhileUnread", "AfterRotation"] {
        assert_eq!(incident(member, text, None)["count"], 1, "{text}");
    }
    incident(member, "DiskPressure", Some("resolved"));
    assert_ne!(reader_and_other(&fleet, "events").0, reader);
    assert_eq!(server.watches("apiserver_longrunning_requests"), 1);
    assert_eq!(incidents(member, "History"), []);
}
