//! The symptoms that an alert can report, each in the terms of Hale's own sensors.

use crate::products::{self, Product};
use crate::{Event, EventKind, SeriesKey};

/// What an alert's symptom is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SymptomScope {
    /// A resource of the host. The first metric is its use in percent.
    Resource,
    /// A service. The symptom does not apply unless the host has that service.
    Service,
    /// The host or one of its services.
    Any,
}

/// A symptom that the table of alerts can name.
#[derive(Debug, PartialEq, Eq)]
pub struct AlertSymptom {
    /// The name in the configuration and in the field `symptom` of an event.
    pub name: &'static str,
    /// What it is about.
    pub scope: SymptomScope,
    /// The metrics with which playbook signatures name it.
    pub metrics: &'static [&'static str],
    /// The kind of event with which Hale reports it.
    pub event: Option<EventKind>,
    /// The text that ranks playbooks in place of the alert's, which names exporters and probers.
    pub words: &'static str,
    /// Patterns for the keys of the same symptom when Hale measures it. `{mount}` is the alert's.
    pub keys: &'static [&'static str],
}

const fn resource(
    name: &'static str,
    metrics: &'static [&'static str],
    words: &'static str,
    keys: &'static [&'static str],
) -> AlertSymptom {
    AlertSymptom {
        name,
        scope: SymptomScope::Resource,
        metrics,
        event: None,
        words,
        keys,
    }
}

const fn of_service(
    name: &'static str,
    metrics: &'static [&'static str],
    words: &'static str,
    keys: &'static [&'static str],
) -> AlertSymptom {
    AlertSymptom {
        scope: SymptomScope::Service,
        ..resource(name, metrics, words, keys)
    }
}

const OUTAGE: &[&str] = &["unit:*", "check:*", "database:*", "process:*", "requests:*"];

/// All symptoms.
pub const ALERT_SYMPTOMS: &[AlertSymptom] = &[
    resource(
        "disk_full",
        &["system.disk_usage_percent"],
        "system disk usage percent high",
        &["disk:{mount}"],
    ),
    resource(
        "inodes_full",
        &["system.disk_inodes_percent"],
        "system disk inodes percent high",
        &["inodes:{mount}"],
    ),
    resource(
        "memory_full",
        &["system.memory_percent"],
        "system memory percent high",
        &["memory:host"],
    ),
    resource(
        "swap_full",
        &["system.swap_percent"],
        "system swap percent high",
        &[],
    ),
    resource(
        "cpu_busy",
        &["system.cpu_percent"],
        "system cpu percent high",
        &[],
    ),
    resource(
        "file_table_full",
        &["system.file_descriptors_percent"],
        "system file descriptors percent high",
        &["files:host"],
    ),
    resource(
        "conntrack_full",
        &["system.conntrack_percent"],
        "system conntrack percent high",
        &["conntrack:host"],
    ),
    AlertSymptom {
        event: Some(EventKind::UnitFailed),
        ..of_service(
            "unit_failed",
            &["systemd.unit_active", "systemd.units_failed"],
            "systemd unit failed",
            OUTAGE,
        )
    },
    AlertSymptom {
        event: Some(EventKind::HealthCheckFailed),
        ..of_service(
            "service_down",
            &["health.up", "database.up", "redis.up"],
            "health check down. health check fails, the service does not answer",
            OUTAGE,
        )
    },
    of_service(
        "connections_full",
        &[
            "database.connections_utilization",
            "database.connections_total",
            "mysql.connections_total",
            "redis.connected_clients",
        ],
        "connections utilization high. too many connections",
        &["connections:*"],
    ),
    of_service(
        "cache_full",
        &["redis.memory_percent"],
        "memory percent high",
        &["memory:redis"],
    ),
    of_service(
        "dead_rows",
        &["database.dead_tuples"],
        "dead tuples high",
        &[],
    ),
    of_service(
        "replication_lag",
        &[
            "database.replication_lag_seconds",
            "mysql.replication_lag_seconds",
        ],
        "replication lag seconds high",
        &[],
    ),
    of_service(
        "replication_failed",
        &["mysql.replication_runs", "redis.master_link_up"],
        "replication fails",
        &["replication:*"],
    ),
    AlertSymptom {
        scope: SymptomScope::Any,
        ..resource(
            "clock_unsynchronized",
            &["node_timex_sync_status"],
            "the clock is not synchronising with its time servers",
            &[],
        )
    },
    AlertSymptom {
        scope: SymptomScope::Any,
        ..resource(
            "certificate_expiring",
            &["probe_ssl_earliest_cert_expiry"],
            "the TLS certificate expires soon",
            &[],
        )
    },
];

impl AlertSymptom {
    /// Returns the symptom with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        ALERT_SYMPTOMS.iter().find(|symptom| symptom.name == name)
    }

    /// Returns the metrics that apply to a software, without those of other databases.
    pub fn metrics_of(&self, software: Option<&str>) -> impl Iterator<Item = &'static str> {
        let own = software.and_then(products::of_service);
        self.metrics.iter().copied().filter(move |metric| {
            let product = match metric.split('.').next() {
                Some("database") => "postgresql",
                Some(product @ ("mysql" | "redis")) => product,
                _ => return true,
            };
            own == Product::by_name(product)
        })
    }
}

impl Event {
    /// Returns whether it is an outside alert whose severity asks for no action.
    pub fn is_informational(&self) -> bool {
        self.labels()
            .into_iter()
            .any(|(name, value)| name == "severity" && value == "info")
    }

    /// Returns the symptom of an alert, if the table of alerts names one.
    pub fn alert_symptom(&self) -> Option<&'static AlertSymptom> {
        let name = self.fields.get("symptom")?.as_str()?;
        AlertSymptom::named(name).filter(|_| self.kind == EventKind::Alert)
    }

    /// Returns Hale's own series for the resource of the host that an alert is about.
    pub fn alerted_resource(&self) -> Option<SeriesKey> {
        let is_resource = |symptom: &&AlertSymptom| symptom.scope == SymptomScope::Resource;
        let metric = *self.alert_symptom().filter(is_resource)?.metrics.first()?;
        let series = SeriesKey::new(metric);
        Some(match self.labels().remove("mount") {
            Some(mount) if metric.starts_with("system.disk_") => series.with("mount", mount),
            _ => series,
        })
    }

    /// Returns patterns for the keys of the measured symptoms that an alert only restates.
    pub fn restated_keys(&self) -> Vec<String> {
        let Some(symptom) = self.alert_symptom() else {
            return vec![];
        };
        let mount = self.labels().remove("mount").unwrap_or_default();
        let keys = symptom.keys.iter();
        keys.map(|key| key.replace("{mount}", &mount)).collect()
    }
}
