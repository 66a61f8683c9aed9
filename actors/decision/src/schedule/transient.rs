//! Classifies incidents as transient or still developing. Their decisions wait for evidence.

use hale_model::log_meaning::{Meaning, is_any};
use hale_model::{Anomaly, Direction, EventSource, Incident, Reading};

/// An incident with this many recurrences is not transient.
const MIN_RECURRENCES: u32 = 3;

/// A bounded series has headroom below this share of its range. Examples are a disk that is busy
/// 25% of the time, or 10% more memory in use.
const MAX_UTILIZATION: f64 = 0.8;

/// Prefixes of series that report a state rather than a quantity.
const STATE_SERIES: &[&str] = &[
    "health.",
    "check.state",
    "check.value",
    "systemd.unit_active",
    "systemd.unit_restarts",
    "systemd.units_failed",
    "process.instances",
];

/// Returns whether an incident consists only of deviations: no check fails, no resource is near its
/// limit, and the only logged errors are client disconnects.
pub(super) fn is_transient(incident: &Incident) -> bool {
    let is_new = incident.recurrence_30d < MIN_RECURRENCES;
    let logged = incident.events.iter();
    let logged = logged.map(|e| (e.source == EventSource::Log).then_some(&*e.message));
    let is_quiet = logged
        .collect::<Option<Vec<_>>>()
        .is_some_and(|l| only_disconnects(&l));
    is_new && is_quiet && incident.anomalies.iter().all(is_deviation)
}

/// Returns whether an incident consists only of log lines and deviations.
pub(super) fn is_only_logged(incident: &Incident) -> bool {
    let mut events = incident.events.iter();
    events.all(|e| e.source == EventSource::Log) && incident.anomalies.iter().all(is_deviation)
}

/// Returns whether an incident is about a service, and has more than log lines and deviations.
pub(crate) fn shows_failure(incident: &Incident) -> bool {
    incident.service.is_some() && !is_only_logged(incident)
}

fn is_deviation(anomaly: &Anomaly) -> bool {
    let r = &anomaly.reading;
    let is_state = STATE_SERIES.iter().any(|s| r.series.metric.starts_with(s));
    has_headroom(r) && r.seconds_to_limit.is_none() && !is_state
}

/// Returns whether the lines, if any, report only client disconnects. A proxy's health check causes
/// them when it closes the connection after reading the status.
pub(super) fn only_disconnects(lines: &[&str]) -> bool {
    let mut errors = lines
        .iter()
        .filter(|line| !Meaning::Preamble.matches(line))
        .peekable();
    lines.is_empty()
        || errors.peek().is_some()
            && errors.all(|line| is_any(line, &[Meaning::Disconnect, Meaning::ClientLeft]))
}

/// Returns whether all of an incident's signals are resources that approach their limit but still
/// have headroom.
pub(super) fn is_filling(incident: &Incident) -> bool {
    let fills = |a: &Anomaly| {
        let r = &a.reading;
        r.seconds_to_limit.is_some() && r.bounds.is_some() && has_headroom(r)
    };
    incident.events.is_empty() && incident.anomalies.iter().all(fills)
}

fn has_headroom(r: &Reading) -> bool {
    r.bounds.is_none_or(|b| {
        let share = (r.value - b.min) / (b.max - b.min);
        match r.direction() {
            Direction::Above => share < MAX_UTILIZATION,
            Direction::Below => share > 1.0 - MAX_UTILIZATION,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_client_disconnects_are_ignored() {
        let traceback = "Traceback (most recent call last):";
        let reset = "ConnectionResetError: [Errno 104] Connection reset by peer";
        assert!(only_disconnects(&[]) && only_disconnects(&[traceback, reset]));
        assert!(only_disconnects(&["FATAL:  connection to client lost"]));
        assert!(!only_disconnects(&[
            "upstream prematurely closed connection"
        ]));
        assert!(!only_disconnects(&[traceback]));
        assert!(!only_disconnects(&[traceback, reset, "KeyError: 'price'"]));
    }
}
