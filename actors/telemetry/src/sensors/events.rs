//! Builds the events and samples of sensors.

use hale_model::template;
use hale_model::{Event, EventKind, EventSource, Level, Sample, ServiceName, Timestamp};

/// Creates an event with a redacted message and its template.
pub(crate) fn event(
    at: Timestamp,
    kind: EventKind,
    service: Option<&ServiceName>,
    level: Level,
    message: &str,
    origin: &str,
) -> Event {
    let mut message = hale_model::redact::output(message).into_owned();
    template::truncate(&mut message, crate::fold::MAX_MESSAGE_BYTES);
    Event {
        at,
        source: source_of(kind),
        kind,
        fields: Default::default(),
        service: service.cloned(),
        level,
        template: template::template(&message),
        message,
        count: 1,
        origin: hale_model::redact::text(origin).into_owned(),
    }
}

fn source_of(kind: EventKind) -> EventSource {
    match kind {
        EventKind::Log => EventSource::Log,
        EventKind::HealthCheckFailed | EventKind::CheckFailed => EventSource::Health,
        EventKind::Kernel | EventKind::ProcessOomKilled => EventSource::Kernel,
        EventKind::UnitFailed
        | EventKind::ContainerFailed
        | EventKind::UnitDown
        | EventKind::UnitSuspended
        | EventKind::UnitOpenFilesExhausted => EventSource::Unit,
        _ => EventSource::Sensor,
    }
}

/// Attributes a sample to a service, if there is one.
pub(crate) fn attributed(sample: Sample, service: Option<&ServiceName>) -> Sample {
    match service {
        Some(service) => sample.of(service),
        None => sample,
    }
}
