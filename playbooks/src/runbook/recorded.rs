//! Recovers the signals of an incident that its host no longer has. The audit log stores them as text.

use hale_model::{Direction, Event, EventKind, EventSource, Incident, Level, SeriesKey};
use regex::Regex;
use serde_json::Value;

/// The messages of sensors, with a group for each field. Any other message counts as a log line.
const MESSAGES: [(EventKind, &str); 6] = [
    (
        EventKind::HealthCheckFailed,
        r"^health check .* fails: (.*HTTP status (?<status>\d+)|.*(?<cause>refused|reset))?",
    ),
    (
        EventKind::UnitFailed,
        r"^systemd unit (?<unit>\S+) fail(ed: result (?<result>[a-z-]+)(, exit status (?<exit_status>\d+))?)?",
    ),
    (EventKind::UnitDown, r"^systemd unit (?<unit>\S+) is down"),
    (
        EventKind::ContainerFailed,
        r"^(docker|podman) container (?<container>\S+) ",
    ),
    (
        EventKind::CheckFailed,
        r"^check (?<check>\S+) (fails|warns)",
    ),
    (EventKind::Alert, r"^(?<name>\S+) is firing"),
];

/// Parses `COUNT × MESSAGE`.
pub(super) fn event(line: &str, incident: &Incident) -> Option<Event> {
    let (count, message) = line.split_once(" × ")?;
    let mut event = Event {
        at: incident.opened_at,
        source: EventSource::Log,
        kind: EventKind::Log,
        fields: Default::default(),
        service: None,
        level: Level::Error,
        template: message.to_owned(),
        message: message.to_owned(),
        count: count.parse().ok()?,
        origin: String::new(),
    };
    for (kind, pattern) in MESSAGES {
        let regex = Regex::new(pattern).ok()?;
        let Some(groups) = regex.captures(message) else {
            continue;
        };
        event.kind = kind;
        for name in regex.capture_names().flatten() {
            if let Some(text) = groups.name(name).map(|group| group.as_str()) {
                event = event.with(name, text.parse::<u16>().map_or(text.into(), Value::from));
            }
        }
    }
    Some(event)
}

/// Parses `SERIES was VALUE, normally VALUE`.
pub(super) fn series(line: &str) -> Option<(SeriesKey, Direction)> {
    let (series, values) = line
        .rsplit_once(" was ")
        .filter(|_| !line.contains(" × "))?;
    let (value, normal) = values.split_once(", normally ")?;
    let number = |text: &str| {
        let prefixes = [('k', "e3"), ('M', "e6"), ('G', "e9"), ('T', "e12")].into_iter();
        let text = prefixes.fold(text.to_owned(), |text, (prefix, power)| {
            text.replace(prefix, power)
        });
        text.parse::<f64>().ok()
    };
    let direction = match number(value)? < number(normal)? {
        true => Direction::Below,
        false => Direction::Above,
    };
    Some((SeriesKey::parse(series)?, direction))
}
