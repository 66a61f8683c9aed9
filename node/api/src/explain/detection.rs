//! Explains why no incident was opened or no playbook ran, and what would have changed that.

use crate::{IncidentRow, SeriesView};
use hale_model::human::number;
use hale_model::{Decision, Gate, Harm, Route, Timestamp};
use serde::Serialize;
use std::time::Duration;

/// An incident that opened at most this long after the requested time still counts.
const MAX_DETECTION_DELAY: Duration = Duration::from_secs(120);

/// A series at the requested time.
#[derive(Debug, Serialize)]
pub struct Seen {
    /// The series name.
    pub series: String,
    /// The value of the nearest reading.
    pub value: f64,
    /// The expected value.
    pub expected: f64,
    /// The distance from the expected value, in spreads.
    pub sigma: f64,
    /// The conditions for an anomaly.
    pub gates: Vec<Gate>,
}

/// Returns whether an incident was open at a time, or opened soon after.
pub fn was_open(row: &IncidentRow, at: Timestamp) -> bool {
    // The audit log does not show how long an incident without a recovery stayed open.
    !row.from_audit_log
        && row.opened_at <= at.plus(MAX_DETECTION_DELAY)
        && row.resolved_at.is_none_or(|r| r >= at)
}

/// Evaluates the detection gates at the reading nearest to the time.
pub fn seen_at(view: &SeriesView, at: Timestamp) -> Option<Seen> {
    let away = |t: Timestamp| t.as_millis().abs_diff(at.as_millis());
    let point = view.points.iter().min_by_key(|p| away(p.at))?;
    let spread = if point.sigma == 0.0 {
        view.reading.baseline.spread
    } else {
        ((point.value - point.expected) / point.sigma).abs()
    };
    let reading = &view.reading;
    let needed = match view.sensitivity.as_deref() {
        Some("low") => 5.0,
        Some("high") => 2.0,
        _ => 3.0,
    };
    let toward = match reading.harm {
        Harm::High => point.sigma,
        Harm::Low => -point.sigma,
        Harm::Both => point.sigma.abs(),
        Harm::Neither => 0.0,
    };
    let least = match reading.harm {
        Harm::Low => format!("at most {}", number(point.expected - needed * spread)),
        _ => format!("at least {}", number(point.expected + needed * spread)),
    };
    let or_burst = if needed < 5.0 { ", or a burst" } else { "" };
    let late_s = away(point.at) / 1000;
    let step_s = view.step_seconds.max(1.0);
    let gate = |name: &str, passed, value: String, needed: String, flip: String| Gate {
        objection: None,
        name: name.into(),
        passed,
        value,
        needed,
        flip,
    };
    let mut anomalies = view.anomalies.iter();
    let anomaly = anomalies
        .rfind(|a| a.from <= at.plus(MAX_DETECTION_DELAY) && a.until.is_none_or(|u| u >= at));
    let gates = vec![
        gate(
            "sampled",
            late_s as f64 <= 3.0 * step_s,
            format!("the nearest reading is {late_s} s away"),
            format!("within {} s", number(3.0 * step_s)),
            "a time within the retained history, or a sensor that responds".into(),
        ),
        gate(
            "judged",
            view.sensitivity.is_some(),
            view.sensitivity.clone().unwrap_or_else(|| "ignored".into()),
            "the series is not ignored".into(),
            "remove `ignore = true` from `[[baseline.overrides]]`".into(),
        ),
        gate(
            "harmful",
            reading.harm != Harm::Neither,
            format!("{:?}", reading.harm).to_lowercase(),
            "a direction in which the metric is unhealthy".into(),
            "none: this series is informational and never alerts".into(),
        ),
        gate(
            "far_enough",
            toward >= needed || anomaly.is_some_and(|a| a.burst.is_some()),
            format!(
                "{} is {:+.1}σ from {}",
                number(point.value),
                point.sigma,
                number(point.expected)
            ),
            format!("{needed}σ in the unhealthy direction{or_burst}"),
            format!("a value of {least} in 2 of 3 readings"),
        ),
        gate(
            "persistent",
            anomaly.is_some(),
            "the deviation was too brief, or no other metric of the host deviated".into(),
            "2 of 3 readings over the threshold, or 1 at 5σ".into(),
            "another such reading, or another metric that deviates at the same time".into(),
        ),
    ];
    Some(Seen {
        series: reading.series.to_string(),
        value: point.value,
        expected: point.expected,
        sigma: point.sigma,
        gates,
    })
}

/// Lists what must change at each failed gate for an unattended run.
pub fn changes(decision: &Decision) -> Vec<String> {
    if decision.route == Route::Execute {
        return vec![];
    }
    flips(decision.blocking_gates())
}

/// Lists what must change at each failed gate.
pub fn flips<'a>(gates: impl IntoIterator<Item = &'a Gate>) -> Vec<String> {
    let failed = gates.into_iter().filter(|g| !g.passed);
    failed.map(|g| format!("{}: {}", g.name, g.flip)).collect()
}
