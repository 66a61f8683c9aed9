//! A real Alertmanager posts to one node of a cluster.

use hale_harness::{
    Client, Fleet, Guarded, Member, SETTLE_TIMEOUT, free_port, skipped, wait_for, wait_until,
};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

const PROGRAM: &str = "/usr/bin/prometheus-alertmanager";
const ROUTE: &str = "/v1/alerts/alertmanager";

/// Starts a webhook receiver. Returns its URL and the bodies that it gets.
fn webhook() -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let bodies = Arc::new(Mutex::new(vec![]));
    let received = Arc::clone(&bodies);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let head = reader.by_ref().lines().map_while(Result::ok);
            let length = (head.take_while(|line| !line.is_empty()))
                .filter_map(|l| {
                    l.to_lowercase()
                        .strip_prefix("content-length: ")?
                        .parse()
                        .ok()
                })
                .last();
            let mut body = String::new();
            if reader
                .take(length.unwrap_or(0))
                .read_to_string(&mut body)
                .is_ok()
            {
                received.lock().unwrap().push(body);
                let _ =
                    (&stream).write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
            }
        }
    });
    (url, bodies)
}

fn token(node: &Member, role: &str) -> String {
    let added = node.cli(&["user", "add", role, "--role", role, "--json"]);
    added.succeeded().json()["token"].as_str().unwrap().into()
}

/// Starts an Alertmanager that repeats its messages every second.
fn alertmanager(fleet: &Fleet, node: &Member) -> (Guarded, Client) {
    let config = format!(
        "route: {{receiver: hale, group_wait: 0s, group_interval: 1s, repeat_interval: 1s}}\n\
         receivers:\n- name: hale\n  webhook_configs:\n  - url: http://{}{ROUTE}\n    \
         http_config: {{authorization: {{credentials: {}}}}}\n",
        node.client().addr,
        token(node, "operator"),
    );
    let addr = ([127, 0, 0, 1], free_port()).into();
    let process = Guarded::spawn(
        Command::new(PROGRAM)
            .arg("--config.file")
            .arg(fleet.scratch.write("am.yml", config))
            .arg("--storage.path")
            .arg(fleet.scratch.path("am"))
            .arg(format!("--web.listen-address={addr}"))
            .arg("--cluster.listen-address=")
            .stderr(Stdio::null()),
    );
    wait_until("Alertmanager listens", SETTLE_TIMEOUT, || {
        std::net::TcpStream::connect(addr).is_ok()
    });
    (process, Client { addr, token: None })
}

fn incidents(node: &Member, name: &str) -> Vec<Value> {
    let all = node.get("/v1/incidents?state=all")["incidents"].clone();
    let all = all.as_array().unwrap().iter();
    let is_named = |incident: &&Value| incident["title"].as_str().unwrap().contains(name);
    all.filter(is_named).cloned().collect()
}

#[track_caller]
fn only_incident(node: &Member, name: &str, state: &str) -> Value {
    wait_for(&format!("{name} is {state}"), 2 * SETTLE_TIMEOUT, || {
        let found = incidents(node, name);
        assert!(found.len() <= 1, "{found:?}");
        found.into_iter().find(|i| i["state"] == state)
    })
}

#[test]
fn alerts_open_and_resolve_one_incident_on_the_host_that_they_name() {
    if !Path::new(PROGRAM).exists() {
        return skipped("alertmanager", "prometheus-alertmanager is not installed");
    }
    let (url, notified) = webhook();
    let mut fleet = Fleet::new(None);
    let notify = format!("[notify]\nwebhook_url = {url:?}\ngroup_wait = \"100ms\"\n");
    fleet.members[0].sections += &notify;
    fleet.found();
    let second = fleet.add(fleet.joining());
    fleet.members[second].sections += &notify;
    fleet.members[second].run();
    let (first, second) = (&fleet.members[0], &fleet.members[second]);
    let (_process, api) = alertmanager(&fleet, first);
    let post = |ends_at: &str| {
        let instance = format!("{}.example.com:9100", second.host);
        let alerts = [
            json!({"alertname": "LedgerMismatch", "instance": instance, "severity": "critical"}),
            json!({"alertname": "SwitchOverheats", "instance": "switch-7:9116"}),
        ];
        let starts_at = "2020-01-01T00:00:00Z";
        let alerts = alerts.map(|l| json!({"labels": l, "startsAt": starts_at, "endsAt": ends_at}));
        assert_eq!(api.try_post("/api/v2/alerts", &json!(alerts)).status, 200);
    };

    post("2999-01-01T00:00:00Z");
    let routed = only_incident(second, "LedgerMismatch", "open");
    assert_eq!(routed["host"], json!(second.host));
    assert_eq!(routed["severity"], "critical");
    let detail = second.get(&format!("/v1/incidents/{}", routed["id"].as_str().unwrap()));
    assert!(
        detail.to_string().contains(r#""source":"alert""#),
        "{detail}"
    );
    assert_eq!(
        only_incident(second, "SwitchOverheats", "open")["host"],
        "switch-7"
    );
    wait_until("the unknown host is notified", SETTLE_TIMEOUT, || {
        let bodies = notified.lock().unwrap();
        bodies
            .iter()
            .any(|body| body.contains("No single member is named switch-7"))
    });
    let status = second.cli(&["status"]).stdout;
    assert!(
        status.contains("2 firing, 1 of them for no known host"),
        "{status}"
    );

    post("2020-01-01T00:00:01Z");
    assert_eq!(
        only_incident(second, "LedgerMismatch", "resolved")["id"],
        routed["id"]
    );
    only_incident(second, "SwitchOverheats", "resolved");

    let message = json!({"alerts": [{"status": "firing", "labels": {"alertname": "Forged"}}]});
    assert_eq!(
        first.anonymous_client().try_post(ROUTE, &message).status,
        401
    );
    let viewer = Client {
        token: Some(token(first, "viewer")),
        ..first.client()
    };
    assert_eq!(viewer.try_post(ROUTE, &message).status, 403);
    let unlabeled = json!({"alerts": [{"status": "firing", "labels": {}}]});
    assert_eq!(first.client().try_post(ROUTE, &unlabeled).status, 422);
    assert_eq!(incidents(first, "Forged"), [] as [Value; 0]);
}
