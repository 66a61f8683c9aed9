//! Gives reports about Kubernetes workloads a host. A workload has none of its own, so the node that
//! reads Kubernetes treats them all, and has one incident for each workload.

use hale_consensus::Ledger;
use hale_model::signal::{Signal, SignalLabels, Upstream, WORKLOAD_LABEL};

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
pub(crate) fn attribute(ledger: &Ledger, labels: &SignalLabels, mut signal: Signal) -> Signal {
    let member = ledger.member_named(&signal.hosts).map(|(node, _)| node);
    let Some((label, workload)) = workload(labels, member.is_some()) else {
        return signal;
    };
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
            let pairs = labels.split(' ').filter_map(|pair| pair.split_once('='));
            let all = pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
            let found = workload(&all, names_member).unwrap_or_default().1;
            assert_eq!(found, expected, "{labels}");
        }
    }
}
