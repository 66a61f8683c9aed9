//! Renders an incident as text, for the embedding model and for operators. The embedded text
//! describes only the fault: hosts, tags, sigma and trend make all incidents look alike, which was
//! measured to cost a tenth of the correct matches.

use super::evidence::names_cause;
use crate::text::words;
use hale_model::log_meaning::{Meaning, is_any};
use hale_model::{Anomaly, Direction, Event, Incident, ServiceName, Urgency};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// Limit on the series, events and consumers that a text lists.
const MAX_LISTED: usize = 6;
/// Limit on the further log lines that a text lists because they name a cause.
const MAX_FURTHER_CAUSES: usize = 2;
/// The longest text of one event, in bytes.
const MAX_EVENT_BYTES: usize = 240;
/// A warning that fired this long before the harm began is about something else.
const STANDING_WARNING_AGE: Duration = Duration::from_secs(5);

/// Leaves out the outside warnings that predate an incident's harm, so that the harm is ranked as
/// it would be alone. One that reports damaged data stays, because it must still prevent a restart.
pub fn without_standing_warnings(incident: &Incident) -> Incident {
    let harm = incident
        .symptoms
        .iter()
        .filter(|s| s.is_measured_harm() && s.ended_at.is_none());
    let onset = harm.map(|s| s.since).min();
    let standing = incident.symptoms.iter().filter(|s| {
        s.urgency < Urgency::Page
            && onset.is_some_and(|at| at.since(s.since) >= STANDING_WARNING_AGE)
    });
    let ids = Vec::from_iter(standing.filter_map(|s| Some(s.key.rsplit_once('#')?.1)));
    let mut focused = incident.clone();
    focused.events.retain(|event| {
        let id = event.fields.get("id").and_then(|id| id.as_str());
        id.is_none_or(|id| !ids.contains(&id))
            || is_any(
                &event.message,
                &[Meaning::DataCorrupt, Meaning::MentionsDamage],
            )
    });
    focused
}

/// Replaces service names with their software, so that PostgreSQL playbooks match `orders-db`.
pub fn by_software<'i>(
    incident: &'i Incident,
    software: &BTreeMap<ServiceName, String>,
) -> Cow<'i, Incident> {
    let known = |service: &ServiceName| {
        let name = software.get(service).filter(|s| *s != service.as_str())?;
        ServiceName::new(name.clone()).ok()
    };
    let readings = incident.anomalies.iter().map(|a| &a.reading);
    let mut services = readings.filter_map(|r| r.service.as_ref());
    if !services.any(|s| known(s).is_some()) && incident.service.as_ref().and_then(known).is_none()
    {
        return Cow::Borrowed(incident);
    }
    let mut incident = incident.clone();
    let readings = incident
        .anomalies
        .iter_mut()
        .map(|a| &mut a.reading.service);
    for service in readings.chain([&mut incident.service]) {
        if let Some(name) = service.as_ref().and_then(known) {
            *service = Some(name);
        }
    }
    Cow::Owned(incident)
}

/// Returns the text to embed: metric names with their direction, top consumers, and log lines without
/// their variable parts.
pub fn describe(incident: &Incident) -> String {
    let mut parts: Vec<String> = vec![];
    for anomaly in incident.anomalies.iter().take(MAX_LISTED) {
        push_once(&mut parts, series_in_words(incident, anomaly));
    }
    for consumer in incident.top_consumers.iter().take(MAX_LISTED) {
        push_once(&mut parts, words::without_variables(&consumer.text));
    }
    for event in listed_events(incident) {
        push_once(&mut parts, event_in_words(event));
    }
    let text = parts.join(". ");
    match &incident.service {
        // A log line rarely names its service.
        Some(service) if !text.contains(service.as_str()) => format!("{service}: {text}"),
        _ => text,
    }
}

/// Returns the first events, which are the most severe and the oldest, and the later lines that name
/// a cause. A service that restarts often logs many routine lines before the reason why it fails.
fn listed_events(incident: &Incident) -> impl Iterator<Item = &Event> {
    let events = incident.events.iter();
    let later = events.clone().skip(MAX_LISTED);
    let causes = later
        .clone()
        .filter(|e| names_cause(e))
        .take(MAX_FURTHER_CAUSES);

    // Once an outage is over, its events must not crowd out what the service has logged since.
    let mut harm = incident
        .symptoms
        .iter()
        .filter(|s| s.is_measured_harm())
        .peekable();
    let is_over = harm.peek().is_some() && harm.all(|s| s.ended_at.is_some());
    let latest = later.max_by_key(|event| event.at).filter(|_| is_over);

    // The model reads only the start of a long text.
    latest
        .into_iter()
        .chain(causes)
        .chain(events.take(MAX_LISTED))
}

fn push_once(parts: &mut Vec<String>, part: String) {
    if !part.is_empty() && !parts.contains(&part) {
        parts.push(part);
    }
}

/// Describes a series in words, such as "postgresql connections utilization high".
fn series_in_words(incident: &Incident, anomaly: &Anomaly) -> String {
    let reading = &anomaly.reading;
    let service = reading.service.as_ref().or(incident.service.as_ref());
    let (group, name) = reading
        .series
        .metric
        .split_once('.')
        .unwrap_or(("", &reading.series.metric));
    let subject = match (group, service) {
        ("database" | "custom" | "log" | "health", Some(service)) => service.as_str(),
        _ => group,
    };
    let name = match group {
        "health" if name == "up" => "health check".to_owned(),
        _ => words::humanise(name),
    };
    let side = match (group, reading.direction()) {
        ("health", Direction::Below) => "down",
        (_, Direction::Above) => "high",
        (_, Direction::Below) => "low",
    };
    // A mount point or a check's name carries meaning; a PID or a device number does not.
    let label = ["mount", "name", "check", "unit", "state"]
        .iter()
        .find_map(|l| reading.series.labels.get(*l));
    let label = label.map(|l| format!(" {l}")).unwrap_or_default();
    format!("{} {name}{label} {side}", words::humanise(subject))
        .trim()
        .to_owned()
}

fn event_in_words(event: &Event) -> String {
    if let Some(symptom) = event.alert_symptom() {
        return symptom.words.to_owned();
    }
    let text = if event.message.is_empty() {
        &event.template
    } else {
        &event.message
    };
    let cut = text.floor_char_boundary(MAX_EVENT_BYTES);
    words::without_variables(&text[..cut])
}

/// Returns the full description for `hale why`, notifications and records.
pub fn narrative(incident: &Incident) -> String {
    let mut text = format!(
        "{} {}",
        capitalize(incident.severity.as_str()),
        scope(incident)
    );
    for anomaly in incident.anomalies.iter().take(MAX_LISTED) {
        let _ = write!(text, " {}", anomaly_sentence(anomaly));
    }
    for event in listed_events(incident) {
        let cut = event.message.floor_char_boundary(MAX_EVENT_BYTES);
        let times = if event.count > 1 {
            format!(" ({} times)", event.count)
        } else {
            String::new()
        };
        let _ = write!(
            text,
            " {} says{times}: \"{}\".",
            event.origin,
            event.message[..cut].trim()
        );
    }
    for consumer in incident.top_consumers.iter().take(MAX_LISTED) {
        let _ = write!(
            text,
            " Most of the {} is taken by {}.",
            consumer.resource, consumer.text
        );
    }
    let _ = match incident.recurrence_30d {
        0 => write!(text, " Not seen before in 30 days."),
        1 => write!(text, " The like was seen once in 30 days."),
        n => write!(text, " The like was seen {n} times in 30 days."),
    };
    text
}

fn scope(incident: &Incident) -> String {
    let service = incident
        .service
        .as_ref()
        .map(|s| format!("service {s} on "))
        .unwrap_or_default();
    let environment = if incident.environment.is_empty() {
        String::new()
    } else {
        format!(" ({})", incident.environment)
    };
    format!(
        "for {service}{}{environment} since {}.",
        incident.host, incident.opened_at
    )
}

fn anomaly_sentence(anomaly: &Anomaly) -> String {
    let r = &anomaly.reading;
    if anomaly.is_only_burst() {
        let (value, usual) = (number(r.value), number(r.baseline.expected));
        let remark = anomaly.burst_remark();
        return format!("{} reached {value}, usually {usual}{remark}.", r.series);
    }
    let mut text = format!(
        "{} is {}, {} its usual {} ({})",
        r.series,
        number(r.value),
        sigma(r.sigma),
        number(r.baseline.expected),
        anomaly.severity.as_str()
    );
    if r.trend_per_hour.is_finite() && r.trend_per_hour.abs() >= r.baseline.spread.abs().max(1e-9) {
        let _ = write!(text, ", changing by {} an hour", number(r.trend_per_hour));
    }
    if let Some(seconds) = r
        .seconds_to_limit
        .filter(|s| s.is_finite() && *s < 86_400.0)
    {
        let _ = write!(
            text,
            ", at its limit in {} min",
            number((seconds / 60.0).round())
        );
    }
    text.push('.');
    text
}

fn sigma(sigma: f64) -> String {
    let side = if sigma >= 0.0 { "above" } else { "below" };
    format!("{:.1}σ {side}", sigma.abs().min(999.0))
}

/// Formats a number without an exponent, with fewer decimals as it grows.
fn number(value: f64) -> String {
    let magnitude = value.abs();
    let text = match magnitude {
        m if !m.is_finite() => return "unknown".into(),
        m if m >= 100.0 => format!("{value:.0}"),
        m if m >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    };
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars
        .next()
        .map(|c| c.to_uppercase().chain(chars).collect())
        .unwrap_or_default()
}
