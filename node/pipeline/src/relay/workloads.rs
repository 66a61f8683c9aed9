//! Gives reports about Kubernetes workloads a host. A workload has none of its own, so the node that
//! reads Kubernetes treats them all, and has one incident for each workload.

use hale_consensus::Ledger;
use hale_model::signal::{Signal, SignalLabels, SignalState, Upstream, WORKLOAD_LABEL};

/// The labels of kube-state-metrics that name an object, with its kind. `pod` is not among them,
/// because Prometheus also adds it to every series that it scrapes from a pod.
const OBJECTS: [(&str, &str); 7] = [
    ("deployment", "Deployment"),
    ("statefulset", "StatefulSet"),
    ("daemonset", "DaemonSet"),
    ("cronjob", "CronJob"),
    ("job_name", "Job"),
    ("horizontalpodautoscaler", "HorizontalPodAutoscaler"),
    ("persistentvolumeclaim", "PersistentVolumeClaim"),
];

/// Returns the host of the node that reads Kubernetes.
pub(super) fn reader(ledger: &Ledger) -> Option<String> {
    let holder = ledger.feed(Upstream::Kubernetes)?.reader.holder?;
    Some(ledger.host_of(&holder)?.to_string())
}

/// Names the workload of an alert that has one. `labels` are all of the alert's labels.
pub fn attribute(ledger: &Ledger, labels: &SignalLabels, mut signal: Signal) -> Signal {
    let member = ledger.member_named(&signal.hosts).map(|(node, _)| node);
    let Some((label, workload)) = workload(labels, member.is_some()) else {
        return signal;
    };
    let workload = known_workload(ledger, &signal.key, label, labels).unwrap_or(workload);
    if member.is_none() {
        signal.hosts = reader(ledger).map_or(signal.hosts, |host| vec![host]);
    }
    // The label `service` usually names the exporter, whose incident all workloads would share.
    let host = ledger.member_named(&signal.hosts);
    let services = host.map_or(&[][..], |(node, _)| ledger.services(node));
    signal.service = (signal.service.take())
        .filter(|service| labels.contains_key("hale_service") || services.contains(service));
    let rest = signal.labels();
    signal.message = signal.text_and_labels().0.to_owned();
    let first = ["namespace", label, "container"].map(|name| labels.get_key_value(name));
    let all = first.into_iter().flatten().chain(&rest);
    let all = all.map(|(name, value)| (name.as_str(), value.as_str()));
    signal.with_labels(std::iter::once((WORKLOAD_LABEL, workload.as_str())).chain(all))
}

/// Returns the owner of an alert's pod or Job, if Kubernetes has reported it. An alert keeps its
/// workload, and thus its incident, for as long as it fires.
fn known_workload(ledger: &Ledger, key: &str, label: &str, alert: &SignalLabels) -> Option<String> {
    if !matches!(label, "pod" | "job_name") {
        return None;
    }
    let alerts = ledger.feed(Upstream::Alertmanager);
    if let Some(stored) = alerts.and_then(|feed| feed.signals.get(key))
        && stored.signal.state == SignalState::Firing
    {
        return stored.signal.labels().remove(WORKLOAD_LABEL);
    }
    let mut reports = ledger.feed(Upstream::Kubernetes)?.signals.values();
    reports.find_map(|routed| owner(label, alert, &routed.signal.labels()))
}

/// Returns a report's workload, if that owns the object that `label` names in an alert.
fn owner(label: &str, alert: &SignalLabels, report: &SignalLabels) -> Option<String> {
    let (name, reported) = (alert.get(label)?, report.get(label)?);
    // One pod is reported for all replicas, whose names differ only in the last part.
    let stems = name.rsplit_once('-').zip(reported.rsplit_once('-'));
    let is_replica = stems.is_some_and(|(a, b)| a.0 == b.0 && a.1.len() == b.1.len());
    let is_same = name == reported || label == "pod" && is_replica;
    let workload = report.get(WORKLOAD_LABEL)?;
    let is_owned = workload.split_once('/')?.1 != reported.as_str();
    let is_in_namespace = alert.get("namespace") == report.get("namespace");
    (is_same && is_owned && is_in_namespace).then(|| workload.clone())
}

/// Returns the label that names an alert's object, and that object as `KIND/NAME`.
fn workload(labels: &SignalLabels, names_member: bool) -> Option<(&'static str, String)> {
    let value = |name: &str| labels.get(name).filter(|value| !value.is_empty());
    value("namespace")?;
    // An exporter in a pod reports on the host or the node that the alert names.
    let is_of_host = value("instance").is_some() && (names_member || value("node").is_some());
    let pod = (!is_of_host).then_some(("pod", "Pod"));
    let mut objects = OBJECTS.into_iter().chain(pod);
    objects.find_map(|(label, kind)| Some((label, format!("{kind}/{}", value(label)?))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(labels: &str) -> SignalLabels {
        let pairs = labels.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
    }

    #[test]
    fn a_pod_or_a_job_belongs_to_the_owner_that_kubernetes_reports() {
        let web = "namespace=a pod=web-5d9-abcde workload=Deployment/web";
        let cron = "namespace=a job_name=dump-100 workload=CronJob/dump";
        let bare = "namespace=a pod=tool-1 workload=Pod/tool-1";
        for (label, alert, report, is_owned) in [
            ("pod", "namespace=a pod=web-5d9-abcde", web, true),
            ("pod", "namespace=a pod=web-5d9-fghij", web, true),
            ("pod", "namespace=b pod=web-5d9-abcde", web, false),
            ("pod", "namespace=a pod=web-api-5d9-abcde", web, false),
            ("pod", "namespace=a pod=tool-2", bare, false),
            ("job_name", "namespace=a job_name=dump-100", cron, true),
            ("job_name", "namespace=a job_name=dump-old", cron, false),
        ] {
            let report = parse(report);
            let expected = is_owned.then(|| report[WORKLOAD_LABEL].clone());
            assert_eq!(owner(label, &parse(alert), &report), expected, "{alert}");
        }
    }

    #[test]
    fn the_pod_of_an_exporter_is_not_the_workload() {
        for (labels, names_member, expected) in [
            (
                "namespace=a pod=ksm deployment=web",
                false,
                "Deployment/web",
            ),
            ("namespace=a pod=web-1 instance=ksm", false, "Pod/web-1"),
            ("namespace=a pod=web-1 hale_host=db-1", true, "Pod/web-1"),
            ("namespace=a pod=exporter instance=db-1", true, ""),
            ("namespace=a pod=ksm instance=ksm node=gone", false, ""),
            ("namespace=a deployment=", false, ""),
            ("deployment=blue", false, ""),
        ] {
            let found = workload(&parse(labels), names_member).unwrap_or_default().1;
            assert_eq!(found, expected, "{labels}");
        }
    }
}
