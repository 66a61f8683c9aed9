//! Assigns each signal to a service or to a resource of the host.

use crate::text::words;
use hale_model::{Event, EventSource, Incident, Reading, SeriesKey, ServiceName};
use serde::{Deserialize, Serialize};

/// What an incident is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Subject {
    /// A service.
    Service(ServiceName),
    /// A resource of the host: `cpu`, `memory`, `disk /var`.
    Host(String),
}

/// The words in metric names that identify each resource. The first match applies.
const RESOURCES: &[(&str, &[&str])] = &[
    ("memory", &["memory", "swap", "oom", "hugepages"]),
    ("io", &["io", "disk_read", "disk_write", "iowait", "await"]),
    ("disk", &["disk", "inodes", "filesystem", "mount"]),
    (
        "network",
        &["network", "interface", "tcp", "udp", "conntrack", "link"],
    ),
    ("cpu", &["cpu", "load", "context", "runnable"]),
    (
        "processes",
        &[
            "zombies",
            "count",
            "processes",
            "pids",
            "threads",
            "fds",
            "descriptors",
            "open",
        ],
    ),
];

/// The words in a service's signals that link its incident to each host resource.
const MENTIONS: &[(&str, &[&str])] = &[
    (
        "disk",
        &[
            "disk",
            "space",
            "wal",
            "archive",
            "archiver",
            "segment",
            "volume",
            "filesystem",
            "quota",
        ],
    ),
    ("memory", &["memory", "oom", "heap", "swap", "killed"]),
    ("io", &["io", "fsync", "checkpoint", "slow", "disk"]),
    (
        "network",
        &[
            "network",
            "unreachable",
            "reset",
            "packet",
            "retransmit",
            "interface",
        ],
    ),
    ("cpu", &["cpu", "load", "throttled"]),
    (
        "processes",
        &["zombie", "descriptor", "files", "pid", "fork", "thread"],
    ),
];

impl Subject {
    pub(super) fn of_series(reading: &Reading) -> Self {
        match &reading.service {
            Some(service) => Self::Service(service.clone()),
            None => Self::of_host_series(&reading.series),
        }
    }

    fn of_host_series(series: &SeriesKey) -> Self {
        let (group, name) = series
            .metric
            .split_once('.')
            .unwrap_or(("", &series.metric));
        let label = |name: &str| {
            series
                .labels
                .get(name)
                .map(|l| format!(" {l}"))
                .unwrap_or_default()
        };
        let words = words::split(name);
        let is = |resource: &&(&str, &[&str])| words.iter().any(|w| resource.1.contains(&w));
        let resource = match group {
            "system" | "process" => RESOURCES.iter().find(is).map(|r| r.0),
            _ => None,
        };
        Self::Host(match resource {
            Some("disk") => format!("disk{}", label("mount")),
            Some("network") => format!("network{}", label("interface")),
            Some(resource) => resource.to_owned(),
            None if group == "disk" => format!("disk{}", label("path")),
            // Use the same subject as the check's events.
            None if group == "check" => label("check").trim_start().to_owned(),
            None if group == "health" => format!("health{}", label("check")),
            None => format!("{group} {name}"),
        })
    }

    pub(super) fn of_event(event: &Event) -> Self {
        if let Some(service) = &event.service {
            return Self::Service(service.clone());
        }
        if let Some(series) = event.alerted_resource() {
            return Self::of_host_series(&series);
        }
        let words = words::split(&event.template);
        let is = |resource: &&(&str, &[&str])| words.iter().any(|w| resource.1.contains(&w));
        match event.source {
            EventSource::Kernel => {
                let resource = MENTIONS.iter().find(is).map_or("kernel", |r| r.0);
                Self::Host(resource.to_owned())
            }
            // The origin is the name of a unit or check, or the path of a log.
            _ => Self::Host(event.origin.clone()),
        }
    }

    pub(super) fn is_service(&self) -> bool {
        matches!(self, Self::Service(_))
    }

    pub(super) fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Service(service) => Some(service),
            Self::Host(_) => None,
        }
    }

    /// Returns whether two subjects are equal or nested, like a directory and its file system.
    pub(super) fn is_same_place(&self, other: &Self) -> bool {
        let place = |subject: &Self| match subject {
            Self::Host(resource) => resource
                .strip_prefix("disk /")
                .map(|p| format!("/{p}/").replace("//", "/")),
            Self::Service(_) => None,
        };
        self == other
            || place(self).zip(place(other)).is_some_and(|(a, b)| {
                a != "/" && b != "/" && (a.starts_with(&b) || b.starts_with(&a))
            })
    }

    /// Returns a unique key.
    pub(super) fn key(&self) -> String {
        match self {
            Self::Service(service) => format!("service {service}"),
            Self::Host(resource) => format!("host {resource}"),
        }
    }

    /// Returns whether a service's incident mentions this host resource. A full disk belongs to a
    /// database whose WAL grows; a busy CPU does not.
    pub(super) fn is_mentioned_in(&self, incident: &Incident) -> bool {
        let Self::Host(resource) = self else {
            return false;
        };
        let kind = resource.split(' ').next().unwrap_or_default();
        let Some((_, keywords)) = MENTIONS.iter().find(|(name, _)| *name == kind) else {
            return false;
        };
        let metrics = incident
            .anomalies
            .iter()
            .filter(|a| a.reading.service.is_some());
        let mut texts = metrics
            .map(|a| &a.reading.series.metric)
            .chain(incident.events.iter().map(|e| &e.template));
        texts.any(|text| {
            words::split(text)
                .iter()
                .any(|word| keywords.contains(&word))
        })
    }
}
