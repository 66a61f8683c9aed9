//! States a signal in plain words. Free text comes from an event's message, because only that is
//! masked with the secrets in the service's files.

use super::sign::naming;
use hale_model::quantity::{Quantity, Unit};
use hale_model::{Event, EventKind, Level, Reading};
use std::collections::BTreeSet;

/// The labels that only repeat an incident's host and service, unless they are a URL.
const ROUTING_LABELS: [&str; 8] = [
    "hale_host",
    "hale_service",
    "host",
    "hostname",
    "instance",
    "job",
    "nodename",
    "service",
];

pub(super) fn field<'a>(event: &'a Event, name: &str) -> Option<&'a str> {
    event.fields.get(name)?.as_str()
}

/// Returns the service of an event, or else its origin.
fn owner(event: &Event) -> &str {
    event
        .service
        .as_ref()
        .map_or(event.origin.as_str(), |s| s.as_str())
}

/// Returns the part of a sensor's message that follows its own introduction.
fn detail<'a>(event: &'a Event, introduction: &str) -> &'a str {
    let parts = event.message.split_once(introduction);
    parts.map_or(event.message.as_str(), |(_, detail)| detail)
}

pub(super) fn of_event(event: &Event) -> String {
    let (owner, origin, message) = (owner(event), &event.origin, &event.message);
    let text = match event.kind {
        EventKind::HealthCheckFailed => health(event),
        EventKind::CheckFailed => {
            let verb = if event.level >= Level::Error {
                "fails"
            } else {
                "warns"
            };
            format!("check {origin} {verb}: {}", detail(event, " fails: "))
        }
        EventKind::UnitFailed | EventKind::UnitDown | EventKind::UnitSuspended => unit(event),
        EventKind::LinkDown => {
            let interface = field(event, "interface").unwrap_or(origin);
            format!("network interface {interface} was set down")
        }
        EventKind::DatabaseUnavailable => {
            format!("{owner} is unavailable: {}", detail(event, ": "))
        }
        EventKind::DatabaseConnectionsExhausted => match event.fields.get("limit") {
            Some(limit) => format!("{owner} refuses clients: all {limit} connections are in use"),
            None => format!("{owner} refuses clients: all connections are in use"),
        },
        EventKind::Kernel | EventKind::ProcessOomKilled => format!("the kernel reports: {message}"),
        _ => match unseen_labels(event).join(", ").as_str() {
            "" => message.clone(),
            labels => format!("{message} ({labels})"),
        },
    };
    naming(event.service.as_ref(), &text)
}

/// Returns the labels that tell a reader something new, such as a mount point.
fn unseen_labels(event: &Event) -> Vec<String> {
    let is_edge = |c: char| ".,:()\"".contains(c);
    let words = event.message.split(' ').map(|w| w.trim_matches(is_edge));
    let mut seen: BTreeSet<String> = words.map(str::to_owned).collect();
    let unseen = event.labels().into_iter().filter(|(name, value)| {
        let is_routing = ROUTING_LABELS.contains(&name.as_str()) && !value.contains('/');
        !is_routing && seen.insert(value.clone())
    });
    unseen.map(|(k, v)| format!("{k}={v}")).collect()
}

fn health(event: &Event) -> String {
    if let Some(finding) = field(event, "clients") {
        return format!("{} fails its clients: {finding}", owner(event));
    }
    let target = field(event, "target").unwrap_or(&event.origin);
    let result = match event.fields.get("status") {
        Some(status) => format!("HTTP {status} from {target}"),
        None => format!("{} ({target})", detail(event, " fails: ")),
    };
    // A default name only repeats the service and the protocol.
    let suffix = event.origin.strip_prefix(owner(event));
    let name = match suffix {
        Some("" | "-http" | "-https" | "-tcp" | "-unix" | "-pid" | "-program") => String::new(),
        _ => format!(" {}", event.origin),
    };
    format!("{} fails its health check{name}: {result}", owner(event))
}

fn unit(event: &Event) -> String {
    let (owner, unit) = (owner(event), event.origin.as_str());
    let name = match unit.strip_suffix(".service").unwrap_or(unit) == owner {
        true => owner.to_owned(),
        false => format!("{owner} ({unit})"),
    };
    let how = match (field(event, "result"), event.fields.get("exit_status")) {
        (Some("exit-code"), Some(status)) => format!("exit status {status}"),
        (Some("signal" | "core-dump"), Some(signal)) => format!("killed by signal {signal}"),
        (Some("exit-code"), None) => "a command of its unit failed".to_owned(),
        (Some("oom-kill"), _) => "out of memory".to_owned(),
        (Some("start-limit-hit"), _) => "it was started too often".to_owned(),
        (result, _) => format!("systemd reports {}", result.unwrap_or("a failure")),
    };
    let how = field(event, "output").map_or(how.clone(), |line| format!("{how} ({line})"));
    let is_looping = event.fields.get("restart_loop").and_then(|v| v.as_bool()) == Some(true);
    match (event.kind, field(event, "cause")) {
        (EventKind::UnitSuspended, _) => format!("{name} is suspended by a signal"),
        _ if event.fields.contains_key("init_script") => format!("{name} has no process left"),
        (EventKind::UnitDown, Some("exited")) => format!("{name} has exited with status 0"),
        (EventKind::UnitDown, Some("stopping")) => format!("{name} is stuck stopping"),
        (EventKind::UnitDown, _) => format!("{name} is stopped"),
        // systemd resets the result when it starts the unit again.
        _ if field(event, "result") == Some("success") => match is_looping {
            true => format!("{name} keeps crashing"),
            false => format!("{name} has failed"),
        },
        _ if is_looping => format!("{name} keeps crashing: {how}"),
        _ => format!("{name} has failed: {how}"),
    }
}

/// Quotes a log line and names its writer. The origin is a path or `SOURCE:[HOST/]PROGRAM`.
pub(super) fn of_line(event: &Event) -> String {
    let line = match event.message.trim() {
        "" => event.template.as_str(),
        message => message,
    };
    let writer = event
        .origin
        .split_once(':')
        .filter(|(source, _)| !source.contains('/'));
    match (&event.service, writer) {
        (Some(service), _) => format!("{service} logs: {line}"),
        (None, Some((_, writer))) => match writer.split_once('/') {
            Some((host, "-")) => format!("{host} logs: {line}"),
            Some((host, program)) => format!("{program} on {host} logs: {line}"),
            None => format!("{writer} logs: {line}"),
        },
        (None, None) => format!("{}: {line}", event.origin),
    }
}

/// Compares a reading with its usual value.
pub(super) fn of_reading(reading: &Reading) -> String {
    let Quantity { name, unit } = Quantity::of(&reading.series);
    let (value, usual) = (
        unit.format(reading.value),
        unit.format(reading.baseline.expected),
    );
    let text = match reading.series.labels.get("check") {
        Some(check) if unit == Unit::UpDown => format!("health check {check} has failed"),
        _ if unit == Unit::UpDown || value == usual => format!("{name} is {value}"),
        _ => format!("{name} is {value}, usually {usual}"),
    };
    naming(reading.service.as_ref(), &text)
}
