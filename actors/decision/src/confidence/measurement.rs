//! Decides whether Hale has measured the fault that a playbook treats. An incident collects all
//! signals of its service, so one that is about something else, or is over, does not count.

use super::GateInput;
use crate::catalogue::Entry;
use crate::catalogue::log_pattern::Lines;
use crate::incident::{ended_at, is_harmless};
use crate::ranking::evidence::is_measured_by;
use hale_model::{Anomaly, Event, EventKind, EventSource, Incident, Level, SeriesKey, Timestamp};
use std::time::Duration;

/// An event counts for this long after its symptom has ended, because a fault may come and go.
const PAUSE_TOLERANCE: Duration = Duration::from_secs(15);

/// Returns the pushed series from which an event is derived.
fn series_of(event: &Event) -> Option<SeriesKey> {
    (event.kind == EventKind::RequestsFailing).then(|| SeriesKey::of_traces(event.service.as_ref()))
}

/// Returns the series behind an incident's anomalies and events, each with the time of its reading.
pub(crate) fn readings(incident: &Incident) -> Vec<(SeriesKey, Timestamp)> {
    let anomalies = incident
        .anomalies
        .iter()
        .map(|a| (a.reading.series.clone(), a.reading.at));
    let events = incident
        .events
        .iter()
        .filter_map(|e| Some((series_of(e)?, e.at)));
    anomalies.chain(events).collect()
}

/// Returns the metrics with which a signature names the fault that an event reports. `health.up`
/// stands for any outage of the service.
fn metrics_of(event: &Event) -> &'static [&'static str] {
    use EventKind as K;
    match (event.kind, event.source) {
        (K::CheckFailed, _) => &["check.state", "check.value"],
        (K::UnitOpenFilesExhausted, _) => &["systemd.unit_open_files_percent"],
        (K::DatabaseUnavailable, _) => &["health.up", "database.up", "redis.up"],
        (K::DatabaseConnectionsExhausted, _) => &[
            "database.connections_total",
            "database.connections_utilization",
            "database.connections_refused",
            "mysql.connections_total",
            "redis.connected_clients",
        ],
        (K::ReplicationFailed, _) => &["mysql.replication_runs", "redis.master_link_up"],
        (K::WalArchivingFailed, _) => &["database.archiver_failures"],
        (K::QueryTooLong, _) => &["database.longest_query_seconds"],
        (K::SnapshotFailed, _) => &["redis_rdb_last_bgsave_status"],
        (K::FilesystemReadOnly, _) => &["node_filesystem_readonly"],
        (K::LinkDown, _) => &["node_network_up"],
        (K::RequestsFailing, _) => &["health.up", "trace.error_percent"],
        (K::Alert, _) => event.alert_symptom().map_or(&[], |symptom| symptom.metrics),
        (_, EventSource::Health) => &["health.up"],
        (_, EventSource::Unit) => &["health.up", "systemd.unit_active", "systemd.units_failed"],
        _ => &[],
    }
}

/// Describes how an event was measured, unless it is only another party's word.
fn method(event: &Event) -> Option<&'static str> {
    match event.source {
        _ if event.kind == EventKind::ContainerFailed => Some("a container's state"),
        EventSource::Health => Some("a failing check"),
        EventSource::Unit => Some("a unit's state"),
        EventSource::Sensor => Some("a sensor reading"),
        EventSource::Alert if event.fields.contains_key("measured_percent") => {
            Some("a reading that confirms the alert")
        }
        // An alert may be stale, name the wrong host, or rest on log text.
        EventSource::Alert => None,
        // Any member can take the lease to relay these, and any tenant can cause an event.
        EventSource::Condition | EventSource::Platform => None,
        EventSource::Log | EventSource::Kernel => None,
    }
}

fn is_in_signature(entry: &Entry, event: &Event) -> bool {
    let is_listed = |metric: &&str| {
        let mut series = entry.series.iter();
        series.any(|pattern| glob_match::glob_match(&pattern.metric, metric))
    };
    entry.events.iter().any(|pattern| pattern.matches(event))
        || metrics_of(event).iter().any(is_listed)
}

/// Returns whether a deviation without harm is all that supports the first playbook. A series that
/// moves, or a warning in a log, also fits a busy moment that has passed.
pub(super) fn is_only_unusual(g: &GateInput<'_>) -> bool {
    let incident = g.incident;
    let has_cause = incident.cause.is_some() || !incident.holders.is_empty();
    let Some(first) = g.ranking.playbooks.first() else {
        return false;
    };
    if has_cause || !is_harmless(incident) {
        return false;
    }

    let entry = &g.entries[first.entry];
    let mut found = first.findings.iter().filter(|f| f.found == Some(true));
    let is_examined = found.any(|f| entry.examining.contains(&f.probe));

    // An error means that an operation has failed, and the playbook's checks examine why.
    let errors = incident.events.iter().filter(|e| e.level >= Level::Error);
    let errors: Lines<'_> = errors.map(|event| event.message.as_str()).collect();
    !is_examined && !entry.logs.iter().any(|pattern| pattern.is_in(&errors))
}

/// Describes how the first playbook's fault was measured, if it was.
pub(super) fn measurement(g: &GateInput<'_>) -> Option<String> {
    let (incident, first) = (g.incident, g.ranking.playbooks.first()?);
    let entry = &g.entries[first.entry];
    let is_over = |event: &&Event| {
        ended_at(incident, event).is_some_and(|at| incident.updated_at.since(at) > PAUSE_TOLERANCE)
    };
    let is_fault = |e: &&Event| e.level >= Level::Error || e.source == EventSource::Health;
    let errors = incident.events.iter().filter(is_fault);
    let (over, lasting): (Vec<&Event>, Vec<&Event>) = errors.partition(is_over);
    let is_verified = |series: &SeriesKey| !g.policy.unverified.contains(series);

    // A nomination has already tied the playbook to the fault.
    let is_related = |e: &&Event| g.ranking.nomination.is_some() || is_in_signature(entry, e);
    let of_events = (lasting.iter().copied().filter(is_related))
        .filter(|event| series_of(event).as_ref().is_none_or(is_verified))
        .find_map(method);

    // An incident keeps the last anomalous reading of a check that has passed since.
    let is_stale = |series: &SeriesKey| {
        let metric = series.metric.as_str();
        let shows = |e: &&Event| e.kind != EventKind::Alert && metrics_of(e).contains(&metric);
        over.iter().any(shows) && !lasting.iter().any(shows)
    };
    let measures = |anomaly: &Anomaly| {
        let series = &anomaly.reading.series;
        is_verified(series) && !is_stale(series) && is_measured_by(entry, &anomaly.into())
    };
    let mut deviations = incident.anomalies.iter().filter(|a| !a.is_only_burst());
    let of_series = deviations
        .any(measures)
        .then_some("a series in the playbook's signature");

    let mut found = first.findings.iter().filter(|f| f.found == Some(true));
    let probe = found.find(|f| entry.measuring.contains(&f.probe));
    let of_probe = || probe.map(|f| format!("probe {}", f.probe));
    of_events.or(of_series).map(str::to_owned).or_else(of_probe)
}
