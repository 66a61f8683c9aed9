//! The labels that name a signal's object. They are those of kube-state-metrics, so a playbook reads
//! the same ones from an alert or a scraped series.

use super::objects::Object;
use crate::sensors::reader::is_name;
use hale_model::signal::{Signal, WORKLOAD_LABEL};

/// Labels, the most important first.
pub(super) type Labels = Vec<(&'static str, String)>;
/// The kind and the name of a workload.
pub(super) type Owner = (String, String);

/// The label that has the name of each kind of object.
const NAMES: [(&str, &str); 9] = [
    ("CronJob", "cronjob"),
    ("DaemonSet", "daemonset"),
    ("Deployment", "deployment"),
    ("HorizontalPodAutoscaler", "horizontalpodautoscaler"),
    ("Job", "job_name"),
    ("Node", "node"),
    ("PersistentVolumeClaim", "persistentvolumeclaim"),
    ("Pod", "pod"),
    ("StatefulSet", "statefulset"),
];

pub(super) fn of_object(namespace: &str, kind: &str, name: &str) -> Labels {
    vec![
        ("namespace", namespace.to_owned()),
        ("kind", kind.to_owned()),
        (label_of(kind).unwrap_or("name"), name.to_owned()),
    ]
}

pub(super) fn of_owner(owner: &Owner) -> Labels {
    let mut labels = vec![(WORKLOAD_LABEL, workload(owner))];
    labels.extend(label_of(&owner.0).map(|label| (label, owner.1.clone())));
    labels
}

/// Returns the value of the label `workload`, such as `Deployment/web`.
pub(super) fn workload((kind, name): &Owner) -> String {
    format!("{kind}/{name}")
}

/// Returns the workload that controls a pod. A Deployment's ReplicaSet has the name of the
/// Deployment, followed by the hash of its template.
pub(super) fn owner(pod: &Object) -> Option<Owner> {
    let mut owners = pod.metadata.owner_references.iter();
    let owner = owners.find(|owner| owner.controller)?;
    let suffix = format!("-{}", pod.metadata.labels.pod_template_hash);
    Some(match owner.name.strip_suffix(&suffix) {
        Some(name) if owner.kind == "ReplicaSet" => ("Deployment".to_owned(), name.to_owned()),
        _ => (owner.kind.clone(), owner.name.clone()),
    })
}

/// Sets a signal's labels. Any tenant can write an event, so a value must be a plain name.
pub(super) fn attach(signal: Signal, labels: &Labels) -> Signal {
    let valid = labels.iter().filter(|(_, v)| v.split('/').all(is_name));
    signal.with_labels(valid.map(|(name, value)| (*name, value.as_str())))
}

fn label_of(kind: &str) -> Option<&'static str> {
    let row = NAMES.iter().find(|(known, _)| *known == kind);
    row.map(|(_, label)| *label)
}
