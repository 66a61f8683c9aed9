//! What may pass by itself, or has not shown yet what it is: nobody is disturbed for it at once.

use hale_model::{Anomaly, Direction, Incident, Reading};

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

/// Whether nothing but values out of the ordinary speaks of it: nothing was logged, no check fails, and
/// nothing is near its end.
pub(super) fn may_pass(incident: &Incident) -> bool {
    let is_deviation = |a: &Anomaly| {
        let r = &a.reading;
        let is_state = STATES.iter().any(|s| r.series.metric.starts_with(s));
        has_room(r) && r.seconds_to_limit.is_none() && !is_state
    };
    let is_new = incident.recurrence_30d < OFTEN;
    is_new && incident.events.is_empty() && incident.anomalies.iter().all(is_deviation)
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
