//! Writes the verifications that show that a fault has ended.

use super::fault::{Fault, Line, Report, Series};
use super::text;
use crate::node::quoted;
use hale_model::{Direction, EventKind, SeriesKey};

/// A line has stopped once this many of its usual intervals pass without it, within these limits.
const QUIET_INTERVALS: u64 = 3;
const MIN_QUIET_SECONDS: u64 = 30;
const MAX_QUIET_SECONDS: u64 = 300;
/// A manual run may have no incident whose symptom could end.
const WITH_INCIDENT: &str = "when: size(incident.events) > 0";

/// Returns the items of the `verification` section.
pub(super) fn of(fault: &Fault) -> String {
    let mut steps = match (&fault.report, &fault.series, &fault.line) {
        (Some(report), ..) => of_report(report),
        (_, Some(series), _) => of_series(series),
        (.., line) => line.as_ref().map(of_line).unwrap_or_default(),
    };
    let is_job = fault.report.as_ref().is_some_and(|report| report.is_job);
    if fault.fails_health_check || fault.service.is_some() && !is_job {
        steps += "  - use: service_is_healthy\n";
    }
    steps
}

fn step(name: &str, kind: &str, keys: &[&str]) -> String {
    format!(
        "  - name: {name}\n    type: {kind}\n    {}\n",
        keys.join("\n    ")
    )
}

fn of_report(report: &Report) -> String {
    match (report.kind, report.exact("unit"), report.exact("check")) {
        (EventKind::HealthCheckFailed, ..) => String::new(),
        (EventKind::UnitFailed | EventKind::UnitDown, Some(unit), _) => {
            let expect = match report.is_job {
                true => "expect: result.active_state in ['active', 'inactive']",
                false => "expect: result.active_state == 'active'",
            };
            let unit = format!("unit: {}", quoted(unit));
            step(
                "unit_has_recovered",
                "systemd_unit",
                &[&unit, expect, "retries: 30", "hold: 3s"],
            )
        }
        (EventKind::CheckFailed, _, Some(check)) => {
            let series = SeriesKey::new("check.state").with("check", check);
            metric_check("check_passes", &series, "value == 0.0", "max_age: 10m")
        }
        // Alertmanager reports a resolution after its `group_interval`, which is 5 min by default.
        _ => {
            let symptom = format!("symptom: {}", quoted(&report.symptom));
            step(
                "symptom_has_ended",
                "symptom_check",
                &[WITH_INCIDENT, &symptom, "retries: 60", "retry_delay: 10s"],
            )
        }
    }
}

fn metric_check(name: &str, series: &SeriesKey, condition: &str, other_key: &str) -> String {
    let series = format!("series: {}", quoted(&series.to_string()));
    let condition = format!("condition: {}", quoted(condition));
    step(
        name,
        "metric_check",
        &[
            other_key,
            &series,
            &condition,
            "retries: 60",
            "retry_delay: 2s",
        ],
    )
}

/// The series must return at least halfway to the value that is normal on the run's host.
fn of_series(Series { key, direction }: &Series) -> String {
    let (operator, is_normal) = match direction {
        Direction::Above => ("<=", "sigma < 3.0"),
        Direction::Below => (">=", "sigma > -3.0"),
    };
    let is_it = text::comparison("a.metric", &key.metric);
    let recedes = format!(
        "incident.anomalies.exists(a, {is_it} && value * 2.0 {operator} a.value + a.expected)"
    );
    metric_check(
        "metric_recedes",
        key,
        &recedes,
        "when: incident.series != null",
    ) + &metric_check(
        "metric_is_normal",
        key,
        is_normal,
        "when: incident.series == null",
    )
}

fn of_line(line: &Line) -> String {
    let seconds = line.interval.as_secs().saturating_mul(QUIET_INTERVALS);
    let seconds = seconds.clamp(MIN_QUIET_SECONDS, MAX_QUIET_SECONDS);
    let pattern = format!("pattern: {}", quoted(&line.pattern));
    let (duration, quiet) = (
        format!("duration: {seconds}s"),
        format!("quiet: {seconds}s"),
    );
    step("watch_the_log", "wait", &[WITH_INCIDENT, &duration])
        + &step(
            "line_has_stopped",
            "symptom_check",
            &[WITH_INCIDENT, &pattern, &quiet, "retries: 15"],
        )
}
