//! Classifies anomalous series: states, failing requests, limits and mere deviations.

use super::capacity::Usage;
use super::sign::{End, REQUESTS_DELAY, Sign, naming, value_of};
use super::statement::of_reading;
use hale_model::SymptomKind::{Check, Deviation, Requests};
use hale_model::quantity::{Quantity, Unit};
use hale_model::{Anomaly, Direction, Observed, Reading, SeriesKey, Urgency};
use std::time::Duration;

/// A check that never fails often enough in a row for an event pages after failing for this long.
const INTERMITTENT_DELAY: Duration = Duration::from_secs(15);
/// Failing requests are harm from this share.
pub(super) const MIN_FAILING_SHARE: f64 = 0.05;
/// A share that is itself an average must last this long, so that it shows more than one burst.
const AVERAGED_REQUESTS_DELAY: Duration = Duration::from_secs(30);
/// The start of the key of a series that merely deviates.
pub(super) const KEY_PREFIX: &str = "series:";

/// Returns what an anomaly of at least warning severity shows.
pub(in crate::incident) fn of_anomaly(anomaly: &Anomaly, observed: &Observed) -> Option<Sign> {
    let reading = &anomaly.reading;
    let harm = state(anomaly)
        .or_else(|| Usage::of(reading, observed)?.near_limit())
        .or_else(|| requests(reading, observed));
    // A burst is over when it is reported, so it is no measured harm.
    if harm.is_some() && !anomaly.is_only_burst() {
        // An anomaly outlasts its last abnormal reading.
        return harm.filter(|_| reading.at >= observed.at);
    }
    let key = format!("{KEY_PREFIX}{}", reading.series);
    Some(Sign::new(
        key,
        Deviation,
        Urgency::None,
        of_reading(reading) + &anomaly.burst_remark(),
        back_to_usual(reading),
    ))
}

/// Returns the end at which half of a reading's deviation is gone.
fn back_to_usual(reading: &Reading) -> End {
    let (series, halfway) = (
        reading.series.clone(),
        reading.value.midpoint(reading.baseline.expected),
    );
    match reading.direction() {
        _ if !halfway.is_finite() => End::Polled(vec![series]),
        Direction::Above => End::Below(series, halfway),
        Direction::Below => End::Above(series, halfway),
    }
}

/// Classifies a series that says whether something works. Most have an event with the same key,
/// which sets the urgency.
fn state(anomaly: &Anomaly) -> Option<Sign> {
    let reading = &anomaly.reading;
    let (series, metric) = (&reading.series, reading.series.metric.as_str());
    let label = |name: &str| series.labels.get(name).map_or("", String::as_str);
    let has_lasted = reading.at.since(anomaly.since) >= INTERMITTENT_DELAY;
    let is_down = reading.value == 0.0 && reading.baseline.expected > 0.5;
    let is_probe = SeriesKey::can_be_pushed(metric)
        && reading.baseline.expected <= 1.0
        && (metric == "probe_success"
            || matches!(metric.rsplit(['_', '.']).next(), Some("up" | "healthy")));
    let (key, urgency) = match metric {
        "health.up" if has_lasted => (format!("check:{}", label("check")), Urgency::Page),
        "health.up" | "check.state" => (format!("check:{}", label("check")), Urgency::None),
        "systemd.unit_active" => (format!("unit:{}", label("unit")), Urgency::None),
        "database.up" => ("database:postgresql".into(), Urgency::None),
        "database.connections_refused" => ("connections:postgresql".into(), Urgency::None),
        "redis.up" => ("database:redis".into(), Urgency::None),
        "redis.master_link_up" => ("replication:redis".into(), Urgency::None),
        "mysql.replication_runs" => ("replication:mysql".into(), Urgency::Notice),
        "process.instances" if is_down => return Some(no_process(reading, label("service"))),
        // Only an exporter is known to be down.
        "up" if is_down && reading.service.is_none() => {
            (format!("check:{series}"), Urgency::Notice)
        }
        _ if is_probe && is_down => (format!("check:{series}"), Urgency::Page),
        _ => return None,
    };
    let kind = if urgency == Urgency::None {
        Deviation
    } else {
        Check
    };
    Some(Sign {
        is_weak: true,
        ..Sign::new(
            key,
            kind,
            urgency,
            of_reading(reading),
            back_to_usual(reading),
        )
    })
}

fn no_process(reading: &Reading, service: &str) -> Sign {
    let (key, text) = (
        format!("process:{service}"),
        format!("{service} has no running process"),
    );
    Sign::new(
        key,
        Check,
        Urgency::Page,
        text,
        End::Above(reading.series.clone(), 1.0),
    )
}

fn requests(reading: &Reading, observed: &Observed) -> Option<Sign> {
    let (series, metric) = (&reading.series, reading.series.metric.as_str());
    // For a service of this host, the event says whether its failed spans were requests.
    let is_local_trace = metric.starts_with("trace.") && reading.service.is_some();
    if !SeriesKey::can_be_pushed(metric) || is_local_trace || reading.sigma < 0.0 {
        return None;
    }
    let (share, delay) = match metric {
        _ if metric.ends_with("error_percent") => (reading.value / 100.0, AVERAGED_REQUESTS_DELAY),
        _ if metric.ends_with("error_ratio") => (reading.value, AVERAGED_REQUESTS_DELAY),
        _ if metric.starts_with("trace.") => return None,
        _ => (failing_share(reading, observed)?, REQUESTS_DELAY),
    };
    let name = Quantity::of(series).name;
    let text = format!(
        "{} of the requests fail: {name}",
        Unit::Ratio.format(share.min(1.0))
    );
    let (key, text) = (
        format!("requests:{metric}"),
        naming(reading.service.as_ref(), &text),
    );
    (share >= MIN_FAILING_SHARE).then(|| Sign {
        delay,
        ..Sign::new(
            key,
            Requests,
            Urgency::Page,
            text,
            End::Served(series.clone()),
        )
    })
}

/// Divides a rate of failures by that of all requests: the same counter with any HTTP status, or
/// the counter that has `requests` in place of `errors`.
fn failing_share(reading: &Reading, observed: &Observed) -> Option<f64> {
    let (series, metric) = (&reading.series, &reading.series.metric);
    let is_server_error = |key: &SeriesKey| {
        key.labels.iter().any(|(name, value)| {
            (name.ends_with("code") || name.ends_with("status"))
                && value.len() == 3
                && value.starts_with('5')
        })
    };
    let is_count = ["total", "count", "requests", "responses"]
        .iter()
        .any(|end| metric.ends_with(end));
    let (failed, all) = if is_count && is_server_error(series) {
        let senders = ["service", "job", "instance", "host"];
        let is_sibling = |key: &SeriesKey| {
            key.metric == *metric
                && senders
                    .iter()
                    .all(|l| key.labels.get(*l) == series.labels.get(*l))
        };
        let siblings = || observed.values.iter().filter(|(key, _)| is_sibling(key));
        let failed = siblings().filter(|(key, _)| is_server_error(key));
        (
            failed.map(|(_, v)| v).sum::<f64>(),
            siblings().map(|(_, v)| v).sum::<f64>(),
        )
    } else {
        let (start, end) = metric.rsplit_once("errors")?;
        let all = SeriesKey {
            metric: format!("{}requests{end}", start.trim_end_matches("request_")),
            labels: series.labels.clone(),
        };
        (reading.value, value_of(observed, &all)?)
    };
    (all > 0.0).then(|| failed / all)
}
