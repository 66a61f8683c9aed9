//! Turns Warning events into signals. The core API also serves the events that were written through
//! `events.k8s.io`; those have `eventTime` and `series` instead of `lastTimestamp` and `count`.

use super::labels::{self, Labels, Owner};
use super::nodes::Nodes;
use super::objects::Object;
use crate::sensors::reader::{is_name, text};
use hale_model::signal::{Signal, SignalState};
use hale_model::{Level, Timestamp};

/// Reasons of the warnings that healthy nodes emit, most of them whenever the kubelet starts.
const ROUTINE_NODE_REASONS: [&str; 8] = [
    "CgroupV1",
    "CheckLimitsForResolvConf",
    "ContainerdStart",
    "DockerStart",
    "InvalidDiskCapacity",
    "KubeletStart",
    "NodeSysctlChange",
    "PossibleMemoryBackedVolumesOnDisk",
];

/// Returns the node that the event itself names.
pub(super) fn node<'a>(event: &'a Object, nodes: &Nodes) -> Option<&'a str> {
    let (object, instance) = (&event.involved_object, &event.reporting_instance);
    // A controller's instance is usually the name of its pod.
    let is_node = event.reporting_component.ends_with("kubelet") || nodes.contains(instance);
    let candidates = [
        (object.kind == "Node").then_some(&object.name),
        Some(&event.source.host),
        is_node.then_some(instance),
    ];
    let mut candidates = candidates.into_iter().flatten().map(String::as_str);
    candidates.find(|name| is_name(name))
}

/// Returns whether the event is about a pod that may have a node.
pub(super) fn is_about_scheduled_pod(event: &Object) -> bool {
    event.involved_object.kind == "Pod" && event.reason != "FailedScheduling"
}

/// Returns the event's reason and object, such as `BackOff on Pod shop/web-1`.
pub(super) fn summary(event: &Object) -> String {
    let object = &event.involved_object;
    let (reason, kind, name) = (reason(event), &object.kind, &object.name);
    match object.namespace.as_str() {
        "" => format!("{reason} on {kind} {name}"),
        namespace => format!("{reason} on {kind} {namespace}/{name}"),
    }
}

/// Returns the labels of an event on a node. `owner` is that of its pod, if it is known.
pub(super) fn labels_of(event: &Object, node: &str, owner: Option<Owner>) -> Labels {
    let object = &event.involved_object;
    let mut all = labels::of_object(&object.namespace, &object.kind, &object.name);
    let part = object.field_path.split_once('{');
    let container = part.and_then(|(_, rest)| rest.strip_suffix('}'));
    all.extend(container.map(|name| ("container", name.to_owned())));
    all.push(("node", node.to_owned()));
    if object.kind != "Node" && !object.namespace.is_empty() {
        let itself = || (object.kind.clone(), object.name.clone());
        all.extend(labels::of_owner(&owner.unwrap_or_else(itself)));
    }
    all
}

/// Returns `None` if the event has no UID to identify it.
pub(super) fn signal(
    event: &Object,
    hosts: Vec<String>,
    labels: &Labels,
    now: Timestamp,
) -> Option<Signal> {
    let uid = Some(&event.metadata.uid).filter(|uid| is_name(uid))?;
    let series = event.series.as_ref();
    let count = event.count.max(series.map_or(1, |s| s.count)).max(1);
    let observed = series.and_then(|s| s.last_observed_time);
    let at = observed.max(event.last_timestamp).max(event.event_time);
    let signal = Signal {
        key: format!("event/{uid}"),
        at: at.map_or(now, |at| at.min(now)),
        state: SignalState::Occurred(u32::try_from(count).unwrap_or(u32::MAX)),
        hosts,
        service: None,
        level: level(event),
        name: reason(event).to_owned(),
        message: text(&format!("Kubernetes {}: {}", summary(event), event.message)),
    };
    Some(labels::attach(signal, labels))
}

fn reason(event: &Object) -> &str {
    match is_name(&event.reason) {
        true => &event.reason,
        false => "Warning",
    }
}

fn level(event: &Object) -> Level {
    // The problem detector reports a container that exceeds its own limit as an event of the node.
    let is_routine = ROUTINE_NODE_REASONS.contains(&event.reason.as_str())
        || event.message.starts_with("Memory cgroup out of memory");
    match event.involved_object.kind == "Node" && !is_routine {
        true => Level::Error,
        false => Level::Warning,
    }
}
