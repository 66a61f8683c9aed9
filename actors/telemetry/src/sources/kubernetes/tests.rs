//! The fixtures were recorded from kube-apiserver 1.34.

use super::nodes::Nodes;
use super::objects::{Change, Object, Page};
use super::*;
use crate::sensors::reader::testing::{Ledger, lines, serve};
use expect_test::expect;
use hale_model::signal::{Resume, SignalState, Update};
use hale_model::{Level, SourceState, Timestamp};
use serde_json::{Value, json};
use std::sync::Mutex;

const NODES: &str = include_str!("fixtures/nodes.json");
const EVENTS: &str = include_str!("fixtures/events.jsonl");
const EXPIRED: &str = include_str!("fixtures/expired.jsonl");
const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

fn list(version: u64, next: &str, items: &[Value]) -> Option<(u16, String)> {
    let metadata = json!({"resourceVersion": version.to_string(), "continue": next});
    Some((
        200,
        json!({"metadata": metadata, "items": items}).to_string(),
    ))
}

fn event(version: u64) -> Value {
    json!({
        "metadata": {"uid": version.to_string(), "resourceVersion": version.to_string()},
        "involvedObject": {"kind": "Node", "name": "node-1"},
    })
}

async fn read(url: String, resume: Resume, done: impl Fn(&Update) -> bool) -> Update {
    let config = KubernetesConfig {
        url: Some(url),
        namespaces: vec!["shop".into()],
        ..KubernetesConfig::default()
    };
    let ledger = Ledger::refusing(1);
    let reader = Box::pin(run(config, resume, ledger.port()));
    ledger.until(reader, done).await
}

fn is_for_workloads(request: &str) -> bool {
    let lists = ["/pods?", "/deployments?", "/cronjobs?"];
    lists.iter().any(|path| request.contains(path))
}

fn from(version: u64) -> Resume {
    Resume {
        cursor: Some(version.to_string()),
        ..Resume::default()
    }
}

#[tokio::test]
async fn recorded_nodes_and_events_become_signals_on_their_hosts() {
    let url = serve(|request| match request {
        r if is_for_workloads(r) => None,
        r if r.contains("/pods/shop-3") => Some((200, r#"{"spec":{"nodeName":"node-2"}}"#.into())),
        r if r.contains("/nodes") => (!r.contains("watch=")).then(|| (200, NODES.into())),
        r if r.contains("resourceVersion=7&") => Some((200, format!("{EVENTS}garbage\n"))),
        r if r.contains("watch=") => None,
        _ => list(7, "", &[event(5)]),
    });
    let firing = [
        "node/node-1/MemoryPressure",
        "node/node-2/DiskPressure",
        "node/gone/Ready",
    ];
    let resume = Resume {
        cursor: None,
        firing: firing.map(String::from).into(),
    };
    let stored = read(url.await, resume, |all| all.dropped == 2).await;
    expect![[r#"
        Firing Error DiskPressure [node-1,i-0123456789abcdef0,192.0.2.11,web-1] Kubernetes node node-1 has DiskPressure=True: KubeletHasDiskPressure: kubelet has disk pressure  (condition=DiskPressure, kind=Node, node=node-1)
        Resolved Error MemoryPressure [node-1,i-0123456789abcdef0,192.0.2.11,web-1] Kubernetes node node-1 has MemoryPressure=False: KubeletHasSufficientMemory  (condition=MemoryPressure, kind=Node, node=node-1)
        Firing Error NodeNotReady [node-2] Kubernetes node node-2 is not ready: NodeStatusUnknown: Kubelet stopped posting node status.  (condition=Ready, kind=Node, node=node-2)
        Firing Error KernelDeadlock [node-2] Kubernetes node node-2 has KernelDeadlock=True: DockerHung: task docker:7 blocked for more than 120 seconds.  (condition=KernelDeadlock, kind=Node, node=node-2)
        Resolved Error NodeNotReady [gone] Kubernetes node gone was deleted  (condition=Ready, kind=Node, node=gone)
        Occurred(1) Error SystemOOM [node-1,i-0123456789abcdef0,192.0.2.11,web-1] Kubernetes SystemOOM on Node node-1: System OOM encountered, victim process: java, pid: 4711  (kind=Node, node=node-1)
        Occurred(1) Warning BackOff [node-2] Kubernetes BackOff on Pod default/shop-1: Back-off restarting failed container shop  (kind=Pod, namespace=default, node=node-2, pod=shop-1, workload=Pod/shop-1)
        Occurred(5) Warning BackOff [node-2] Kubernetes BackOff on Pod default/shop-1: Back-off restarting failed container shop  (kind=Pod, namespace=default, node=node-2, pod=shop-1, workload=Pod/shop-1)
        Occurred(3) Warning Unhealthy [node-1,i-0123456789abcdef0,192.0.2.11,web-1] Kubernetes Unhealthy on Pod default/shop-2: Readiness probe failed  (kind=Pod, namespace=default, node=node-1, pod=shop-2, workload=Pod/shop-2)
        Occurred(1) Warning FailedAttachVolume [node-2] Kubernetes FailedAttachVolume on Pod default/shop-3: Multi-Attach error for volume data  (kind=Pod, namespace=default, node=node-2, pod=shop-3, workload=Pod/shop-3)
    "#]].assert_eq(&lines(&stored.signals));
    let remark = &stored.status.last().unwrap().detail;
    expect!["warnings without a node: 1, latest FailedGetResourceMetric on HorizontalPodAutoscaler default/shop"].assert_eq(remark);
    let Some(Change::Deleted(last)) = Change::parse(EVENTS.lines().last().unwrap()) else {
        panic!("the recording ends with a deletion");
    };
    assert_eq!(
        stored.cursor,
        last.metadata.version().map(|v| v.to_string())
    );
}

#[tokio::test]
async fn every_form_of_410_leads_to_a_list_of_only_the_missed_events() {
    let check = async |expired: (u16, &'static str)| {
        let is_token_expired = Mutex::new(true);
        let url = serve(move |request| match request {
            r if is_for_workloads(r) => None,
            r if r.contains("/events") && r.contains("resourceVersion=10&") => {
                Some((expired.0, expired.1.into()))
            }
            r if r.contains("watch=") => None,
            r if r.contains("/nodes") => list(400, "", &[]),
            r if !r.contains("continue=a%2Fb") => list(400, "a/b", &[event(9), event(10)]),
            _ if std::mem::take(&mut is_token_expired.lock().unwrap()) => Some((410, "".into())),
            _ => list(400, "", &Vec::from_iter((11..311).map(event))),
        });
        let stored = read(url.await, from(10), |all| all.signals.len() >= 257).await;
        let keys: Vec<_> = stored.signals.into_iter().map(|s| s.key).collect();
        assert_eq!(
            keys,
            Vec::from_iter((11..311).map(|n| format!("event/{n}")))
        );
        assert_eq!(stored.cursor.as_deref(), Some("400"));
    };
    tokio::join!(check((200, EXPIRED)), check((410, "")));
}

#[tokio::test]
async fn a_cursor_from_the_future_is_replaced() {
    let url = serve(|r| list(20, "", &[]).filter(|_| !r.contains("watch=")));
    let stored = read(url.await, from(999), |all| all.cursor.is_some()).await;
    assert_eq!(stored.cursor.as_deref(), Some("20"));
}

#[tokio::test]
async fn refusals_name_the_missing_permission() {
    let url = serve(|request| match request {
        r if is_for_workloads(r) => None,
        r if r.contains("/events") && !r.contains("watch=") => list(7, "", &[]),
        r if r.contains("/events") => Some((403, String::new())),
        _ => Some((403, include_str!("fixtures/forbidden.json").into())),
    });
    let stored = read(url.await, from(7), |all| all.status.len() == 2).await;
    assert!(
        stored
            .status
            .iter()
            .all(|s| s.state == SourceState::Failing)
    );
    assert!(stored.status[0].detail.contains("permission to list nodes"));
    assert!(stored.status[0].detail.contains("User \"hale\""));
    assert!(
        stored.status[1]
            .detail
            .contains("permission to watch events")
    );
}

#[tokio::test]
async fn workloads_are_read_in_the_configured_namespaces_and_only_if_permitted() {
    let url = serve(|request| {
        let stuck = |namespace: &str| {
            let condition = json!({"type": "Progressing", "reason": "ProgressDeadlineExceeded"});
            let metadata = json!({"namespace": namespace, "name": "web"});
            json!({"metadata": metadata, "status": {"conditions": [condition]}})
        };
        match request {
            r if r.contains("watch=") => None,
            r if r.contains("/apis/apps/v1/") => list(7, "", &[stuck("shop"), stuck("other")]),
            r if r.contains("/api/v1/pods?") => Some((403, String::new())),
            _ => list(7, "", &[]),
        }
    });
    let firing = ["Deployment shop/gone", "Pod shop/web-1"];
    let resume = Resume {
        cursor: None,
        firing: firing.map(String::from).into(),
    };
    let stored = read(url.await, resume, |all| all.signals.len() >= 3).await;
    let mut states = Vec::from_iter(stored.signals.iter().map(|s| (s.key.as_str(), s.state)));
    states.sort_by_key(|(key, _)| *key);
    let expected = [
        ("Deployment shop/gone", SignalState::Resolved),
        ("Deployment shop/web", SignalState::Firing),
        ("Pod shop/web-1", SignalState::Resolved),
    ];
    assert_eq!(states, expected);
    let pods = stored.status.iter().find(|s| s.target == "pods").unwrap();
    assert_eq!(pods.state, SourceState::Working);
    assert!(pods.detail.contains("permission to list pods"));
}

#[test]
fn an_event_carries_its_object_as_plain_names() {
    let labels = |name: &str| {
        let mut event = event(1);
        event["involvedObject"] = json!({
            "kind": "Pod", "namespace": "shop", "name": name, "fieldPath": "spec.containers{app}",
        });
        let event: Object = serde_json::from_value(event).unwrap();
        let labels = events::labels_of(&event, "node-1", Some(("StatefulSet".into(), "db".into())));
        let signal = events::signal(&event, vec![], &labels, NOW).unwrap();
        signal.text_and_labels().1.unwrap().to_owned()
    };
    expect!["(container=app, kind=Pod, namespace=shop, node=node-1, pod=db-0, statefulset=db, workload=StatefulSet/db)"].assert_eq(&labels("db-0"));
    assert!(!labels("--all").contains("pod="));
}

#[test]
fn conditions_fire_once_and_by_their_polarity() {
    let states = |nodes: &mut Nodes, kind: &str, status: &str| {
        let conditions = json!([{"type": kind, "status": status, "lastTransitionTime": null}]);
        let node = json!({"metadata": {"name": "n"}, "status": {"conditions": conditions}});
        let signals = nodes.apply(&serde_json::from_value(node).unwrap(), NOW);
        Vec::from_iter(signals.unwrap().iter().map(|signal| signal.state))
    };
    for (kind, bad, good) in [
        ("Ready", "False", "True"),
        ("Ready", "Unknown", "True"),
        ("KernelReady", "False", "True"),
        ("NetworkUnavailable", "True", "False"),
        ("KubeletUnhealthy", "True", "False"),
        ("example.com/GpuNotReady", "True", "False"),
    ] {
        let nodes = &mut Nodes::default();
        assert_eq!(states(nodes, kind, good), [], "{kind}");
        assert_eq!(states(nodes, kind, bad), [SignalState::Firing], "{kind}");
        assert_eq!(states(nodes, kind, "Unknown"), [], "{kind}");
        assert_eq!(states(nodes, kind, good), [SignalState::Resolved], "{kind}");
    }
}

#[test]
fn routine_node_warnings_do_not_open_incidents() {
    for (reason, message, level) in [
        ("InvalidDiskCapacity", "", Level::Warning),
        (
            "OOMKilling",
            "Memory cgroup out of memory: Killed",
            Level::Warning,
        ),
        ("OOMKilling", "Out of memory: Killed", Level::Error),
    ] {
        let mut event: Object = serde_json::from_value(event(1)).unwrap();
        (event.reason, event.message) = (reason.into(), message.into());
        let signal = events::signal(&event, vec![], &vec![], NOW);
        assert_eq!(signal.unwrap().level, level);
    }
}

#[test]
fn one_malformed_item_does_not_spoil_its_page() {
    let (_, page) = list(1, "", &[json!({"count": "x"}), event(1)]).unwrap();
    let page: Page = serde_json::from_str(&page).unwrap();
    assert!(matches!(page.items[..], [None, Some(_)]));
}

#[test]
fn the_service_account_is_used_only_for_the_in_cluster_server() {
    let in_pod = |name: &str| (name == "KUBERNETES_SERVICE_HOST").then(|| "::1".to_owned());
    let mut config = KubernetesConfig::default();
    let (url, resolved) = config.resolve(in_pod).unwrap();
    assert_eq!(url, "https://[::1]:443");
    assert!(resolved.token_file.is_some() && resolved.ca_file.is_some());
    assert!(
        config
            .resolve(|_| None)
            .unwrap_err()
            .contains("set telemetry.kubernetes.url")
    );
    config.url = Some("https://localhost/".into());
    assert_eq!(config.resolve(in_pod).unwrap().1, config);
}

#[test]
fn bad_settings_and_files_are_named() {
    let parse = |value| serde_json::from_value::<KubernetesConfig>(value).unwrap();
    for (config, expected) in [
        (json!({"url": "k8s:6443"}), "not an HTTP"),
        (
            json!({"url": "https://a:secret@k8s"}),
            "without credentials",
        ),
        (json!({"url": "http://k8s"}), "only allowed on loopback"),
        (json!({"cert_file": "/a"}), "both or neither"),
        (json!({"namespaces": ["a, b"]}), "name of a namespace"),
    ] {
        let error = parse(config).validate().unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains("secret"),
            "{error}"
        );
    }
    for (config, expected) in [
        (
            json!({"token_file": "/nonexistent"}),
            "cannot read token_file",
        ),
        (json!({"token_file": "/dev/null"}), "contains no token"),
        (json!({"ca_file": "/dev/null"}), "contains no certificate"),
    ] {
        assert!(parse(config).check().unwrap_err().contains(expected));
    }
}

#[test]
fn arbitrary_responses_are_handled() {
    hale_hostile::hold(&fuzz::PARSER);
}
