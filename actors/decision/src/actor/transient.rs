//! What may pass by itself, or has not shown yet what it is: nobody is disturbed for it at once.

use hale_model::{Anomaly, Direction, EventSource, Incident, Reading};

/// What came and went so often is told at once.
const OFTEN: u32 = 3;

/// What has an end is not near it up to this share of the way: a disk that is busy for a quarter of the
/// time, a tenth of the memory more.
const ENOUGH_ROOM: f64 = 0.8;

/// Series that tell whether something works, not how much of something there is.
const STATES: &[&str] = &[
    "health.",
    "check.state",
    "check.value",
    "systemd.unit_active",
    "systemd.unit_restarts",
    "systemd.units_failed",
    "process.instances",
];

/// What a server logs of a client that has left early, as a proxy's health check does once it has read the status.
const LEFT: &[&str] = &["connection reset by peer", "broken pipe"];
/// What Python logs before it says what the error is.
const PREAMBLES: &[&str] = &[
    "exception occurred during processing of request",
    "traceback (most recent call last)",
];

/// Whether nothing but values out of the ordinary speaks of it: nothing was logged but that a client has left, no
/// check fails, and nothing is near its end.
pub(super) fn may_pass(incident: &Incident) -> bool {
    let is_new = incident.recurrence_30d < OFTEN;
    let logged = incident.events.iter();
    let logged = logged.map(|e| (e.source == EventSource::Log).then_some(&*e.message));
    let is_quiet = logged
        .collect::<Option<Vec<_>>>()
        .is_some_and(|l| clients_left(&l));
    is_new && is_quiet && incident.anomalies.iter().all(is_deviation)
}

/// Returns whether it consists of log lines and, at most, values out of the ordinary.
pub(super) fn is_only_logged(incident: &Incident) -> bool {
    let mut events = incident.events.iter();
    events.all(|e| e.source == EventSource::Log) && incident.anomalies.iter().all(is_deviation)
}

fn is_deviation(anomaly: &Anomaly) -> bool {
    let r = &anomaly.reading;
    let is_state = STATES.iter().any(|s| r.series.metric.starts_with(s));
    has_room(r) && r.seconds_to_limit.is_none() && !is_state
}

/// Whether these lines, if there are any, tell of nothing else.
fn clients_left(lines: &[&str]) -> bool {
    let says = |line: &str, words: &[&str]| {
        let line = line.to_ascii_lowercase();
        words.iter().any(|w| line.contains(w))
    };
    let mut errors = lines
        .iter()
        .filter(|line| !says(line, PREAMBLES))
        .peekable();
    lines.is_empty() || errors.peek().is_some() && errors.all(|line| says(line, LEFT))
}

/// Whether all that speaks of it is on its way to its end, and not there yet.
pub(super) fn is_filling(incident: &Incident) -> bool {
    let fills = |a: &Anomaly| {
        let r = &a.reading;
        r.seconds_to_limit.is_some() && r.bounds.is_some() && has_room(r)
    };
    incident.events.is_empty() && incident.anomalies.iter().all(fills)
}

fn has_room(r: &Reading) -> bool {
    r.bounds.is_none_or(|b| {
        let share = (r.value - b.min) / (b.max - b.min);
        match r.direction() {
            Direction::Above => share < ENOUGH_ROOM,
            Direction::Below => share > 1.0 - ENOUGH_ROOM,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_left_is_no_news_and_any_other_error_is() {
        let traceback = "Traceback (most recent call last):";
        let reset = "ConnectionResetError: [Errno 104] Connection reset by peer";
        assert!(clients_left(&[]) && clients_left(&[traceback, reset]));
        assert!(!clients_left(&[traceback]));
        assert!(!clients_left(&[traceback, reset, "KeyError: 'price'"]));
    }
}
