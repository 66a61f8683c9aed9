use super::*;
use crate::sensors::reader::testing::lines;
use expect_test::expect;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

fn object(name: &str, status: &Value) -> Object {
    let metadata = json!({
        "namespace": "shop",
        "name": name,
        "labels": {"pod-template-hash": "5d9f"},
        "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d9f", "controller": true}],
    });
    let object = json!({"metadata": metadata, "spec": {"nodeName": "node-2"}, "status": status});
    serde_json::from_value(object).unwrap()
}

fn crashing(restarts: i64, reason: &str) -> Value {
    json!({"containerStatuses": [{"name": "proxy"}, {
        "name": "app",
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"reason": reason, "exitCode": 2}},
    }]})
}

fn progressing(reason: &str) -> Value {
    json!({"conditions": [{"type": "Progressing", "reason": reason, "message": "a  (pod=db-0)"}]})
}

fn apply(workloads: &mut Workloads, name: &str, status: &Value) -> Vec<Signal> {
    workloads.apply(&object(name, status), NOW).unwrap()
}

fn states(signals: &[Signal]) -> Vec<SignalState> {
    signals.iter().map(|signal| signal.state).collect()
}

#[test]
fn one_pod_reports_the_crashes_of_its_workload_until_it_stays_ready() {
    let pods = &mut Workloads::new(Kind::Pod, &BTreeSet::new());
    assert_eq!(apply(pods, "web-a", &crashing(2, "Error")), []);
    expect![[r#"
        Firing Error OOMKilled [] Kubernetes Pod shop/web-a has OOMKilled: the container app keeps running out of memory  (container=app, deployment=web, kind=Pod, namespace=shop, node=node-2, pod=web-a, workload=Deployment/web)
    "#]].assert_eq(&lines(&apply(pods, "web-a", &crashing(3, "OOMKilled"))));
    assert_eq!(apply(pods, "web-b", &crashing(9, "OOMKilled")), []);

    let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    let later = NOW.plus(POD_RECOVERY_PERIOD);
    assert_eq!(apply(pods, "web-a", &ready), []);
    assert_eq!(apply(pods, "web-a", &crashing(4, "OOMKilled")), []);
    assert_eq!(pods.expire(later), []);
    assert_eq!(apply(pods, "web-a", &ready), []);
    assert_eq!(states(&pods.expire(later)), [SignalState::Resolved]);
    let next = apply(pods, "web-b", &crashing(9, "Error"));
    assert_eq!(next[0].name, "CrashLoopBackOff");
}

#[test]
fn a_stuck_rollout_lasts_until_a_rollout_completes() {
    let all = &mut Workloads::new(Kind::Deployment, &BTreeSet::new());
    assert_eq!(apply(all, "web", &progressing("ReplicaSetUpdated")), []);
    let stuck = apply(all, "web", &progressing("ProgressDeadlineExceeded"));
    assert_eq!(stuck[0].labels()["deployment"], "web");
    assert!(!stuck[0].labels().contains_key("pod"));
    assert_eq!(apply(all, "web", &progressing("ReplicaSetUpdated")), []);

    let next_reader = &mut Workloads::new(Kind::Deployment, &[stuck[0].key.clone()].into());
    let ended = apply(next_reader, "web", &progressing("NewReplicaSetAvailable"));
    assert_eq!(states(&ended), [SignalState::Resolved]);
}

#[test]
fn a_cron_job_fails_until_a_later_run_succeeds() {
    let all = &mut Workloads::new(Kind::CronJob, &BTreeSet::new());
    let mut status = json!({"lastScheduleTime": "2026-03-01T10:00:00Z", "active": [{}]});
    assert_eq!(apply(all, "report", &status), []);
    status["active"] = json!([]);
    status["lastSuccessfulTime"] = "2026-03-01T09:00:30Z".into();
    let failed = apply(all, "report", &status);
    assert_eq!(failed[0].labels()["job_name"], "report-29539320");
    status["lastSuccessfulTime"] = "2026-03-01T10:20:00Z".into();
    assert_eq!(
        states(&apply(all, "report", &status)),
        [SignalState::Resolved]
    );
}

#[test]
fn faults_beyond_the_limit_and_malformed_names_are_refused() {
    let all = &mut Workloads::new(Kind::Deployment, &BTreeSet::new());
    let stuck = progressing("ProgressDeadlineExceeded");
    assert!(all.apply(&object("--all", &stuck), NOW).is_none());
    for n in 0..MAX_FAULTS {
        assert_eq!(apply(all, &format!("web-{n}"), &stuck).len(), 1);
    }
    assert!(all.apply(&object("more", &stuck), NOW).is_none());
}

#[test]
fn a_deployment_without_an_available_pod_fires_only_if_that_lasts() {
    let all = &mut Workloads::new(Kind::Deployment, &BTreeSet::new());
    let with = |pods| json!({"availableReplicas": pods, "conditions": [{"type": "Available", "status": "False"}]});
    for (name, pods) in [("moved", 0), ("down", 0), ("moved", 1), ("down", 0)] {
        assert_eq!(apply(all, name, &with(pods)), []);
    }
    let due = all.expire(NOW.plus(all.next_due(NOW).unwrap()));
    assert_eq!(states(&due), [SignalState::Firing]);
    assert!(due[0].message.contains("shop/down has no available pod"));
    assert_eq!(
        states(&apply(all, "down", &with(1))),
        [SignalState::Resolved]
    );
}
