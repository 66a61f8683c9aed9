//! Classifies events by their kind and fields. Text can lower an urgency, but never raises one.

use super::restated::Restatement;
use super::sign::{End, REQUESTS_DELAY, Sign, value_of};
use super::statement::{self, field};
use hale_model::Urgency::{Notice, Page};
use hale_model::log_meaning::{Meaning, is_any};
use hale_model::quantity::Unit;
use hale_model::{Event, EventKind, EventSource, Level, Observed, SeriesKey, SymptomKind, Urgency};

/// Returns what an event of at least warning level shows.
pub(in crate::incident) fn of_event(event: &Event, observed: &Observed) -> Sign {
    use EventKind as K;
    use SymptomKind::{Alert, Check, Down, Limit, Report};
    let origin = event.origin.as_str();
    let sign = |class: &str, object: &str, kind, urgency, end| {
        Sign::new(
            format!("{class}:{object}"),
            kind,
            urgency,
            statement::of_event(event),
            end,
        )
    };
    let polled = |metric: &str| End::Polled(vec![SeriesKey::new(metric)]);
    let of_database = |class, kind, urgency| {
        let product = field(event, "product").unwrap_or("postgresql");
        sign(
            class,
            product,
            kind,
            urgency,
            database_end(product, origin, observed),
        )
    };
    let page_if = |is_harm: bool| if is_harm { Page } else { Notice };
    match event.kind {
        K::UnitFailed | K::UnitDown | K::UnitSuspended => {
            let urgency = page_if(is_service_unit(event, observed));
            sign(
                "unit",
                origin,
                Down,
                urgency,
                polled("systemd.units_failed"),
            )
        }
        K::ContainerFailed => {
            let up = SeriesKey::new("process.container_up").with("container", origin);
            sign("container", origin, Down, Page, End::Above(up, 1.0))
        }
        K::UnitOpenFilesExhausted => sign("files", origin, Limit, Page, End::of_open_files(origin)),
        K::HealthCheckFailed | K::CheckFailed => {
            let urgency = page_if(event.level >= Level::Error);
            sign("check", origin, Check, urgency, End::Passes(origin.into()))
        }
        K::FilesystemUnresponsive | K::FilesystemReadOnly => {
            let usage = SeriesKey::new("system.disk_usage_percent").with("mount", origin);
            sign("mount", origin, Report, Page, End::Polled(vec![usage]))
        }
        K::LinkDown => sign("link", origin, Down, Page, polled("system.memory_percent")),
        K::DatabaseUnavailable => of_database("database", Check, Page),
        K::DatabaseConnectionsExhausted => of_database("connections", Limit, Page),
        K::ReplicationFailed => of_database("replication", Report, Page),
        // Redis then refuses writes by default.
        K::SnapshotFailed => of_database("snapshot", Report, Page),
        K::WalArchivingFailed => of_database("archive", Report, Notice),
        K::QueryTooLong => of_database("query", Report, Notice),
        K::RequestsFailing => requests(event, observed),
        K::Alert | K::Kubernetes | K::Aws => {
            let urgency = match page_if(event.level >= Level::Critical || is_node_failing(event)) {
                Notice if event.is_informational() => hale_model::Urgency::None,
                urgency => urgency,
            };
            match field(event, "id").filter(|_| event.source.is_resolved_upstream()) {
                Some(id) => {
                    let object = format!("{}#{id}", event.template);
                    Sign {
                        restates: Restatement::of(event),
                        ..sign("alert", &object, Alert, urgency, End::Absent)
                    }
                }
                None => sign(
                    "alert",
                    &event.template,
                    Alert,
                    urgency,
                    reported_end(event),
                ),
            }
        }
        K::AuditLogForked => sign("report", origin, Report, Page, End::Absent),
        K::ClusterFault => {
            let urgency = page_if(event.level >= Level::Critical);
            sign("report", origin, Limit, urgency, End::Absent)
        }
        // A service that does not survive the kill fails its check or its unit.
        K::ProcessOomKilled => sign("oom", origin, Report, Notice, End::Silence),
        K::Kernel | K::ReceiverFailed | K::RiskFound => {
            sign("report", origin, Report, Notice, End::Silence)
        }
        K::Log | K::Unknown => match event.source {
            EventSource::Log => logged(event),
            EventSource::Health => sign("check", origin, Check, Page, End::Passes(origin.into())),
            _ => sign("report", origin, Report, Notice, reported_end(event)),
        },
    }
}

fn reported_end(event: &Event) -> End {
    match event.source.is_resolved_upstream() {
        true => End::Absent,
        false => End::Silence,
    }
}

/// Returns whether a unit is a daemon or belongs to a watched service, unlike a housekeeping job.
fn is_service_unit(event: &Event, observed: &Observed) -> bool {
    let watched = &observed.snapshot["metrics"]["systemd"]["unit_restarts"];
    event.kind != EventKind::UnitFailed
        || watched.get(&event.origin).is_some()
        || event.origin.ends_with(".service") && !event.fields.contains_key("job")
}

/// Returns whether the kubelet reports its node as down or out of a resource.
fn is_node_failing(event: &Event) -> bool {
    let conditions = [
        "NodeNotReady",
        "DiskPressure",
        "MemoryPressure",
        "PIDPressure",
        "NetworkUnavailable",
    ];
    event.source == EventSource::Condition && conditions.contains(&event.template.as_str())
}

fn database_end(product: &str, origin: &str, observed: &Observed) -> End {
    let unnamed = SeriesKey::new(match product {
        "mysql" => "mysql.connections_total",
        "redis" => "redis.up",
        _ => "database.up",
    });
    let named = unnamed.clone().with("instance", origin);
    End::Polled(match value_of(observed, &named) {
        Some(_) => vec![named],
        None => vec![named, unnamed],
    })
}

/// The sensor reports only a share of at least 5 % that chance cannot explain.
fn requests(event: &Event, observed: &Observed) -> Sign {
    let service = event.service.as_ref().map_or("", |s| s.as_str());
    let operation = field(event, "operation").unwrap_or_default();
    let series = SeriesKey::new("trace.error_percent").with("service", service);
    let series = series.with("operation", operation);
    let share = value_of(observed, &series).map_or("some".into(), |v| Unit::Percent.format(v));
    let text = format!("{service} fails {share} of its requests for {operation}");
    let key = format!("requests:{service}");
    Sign {
        delay: REQUESTS_DELAY,
        ..Sign::new(key, SymptomKind::Requests, Page, text, End::Served(series))
    }
}

/// All lines of one log are one symptom, which quotes the first error that has a word.
fn logged(event: &Event) -> Sign {
    let is_error = event.level >= Level::Error
        && !is_any(
            &event.message,
            &[
                Meaning::Disconnect,
                Meaning::ClientLeft,
                Meaning::Preamble,
                Meaning::Shutdown,
            ],
        );
    let urgency = if is_error { Notice } else { Urgency::None };
    let (key, text) = (format!("log:{}", event.origin), statement::of_line(event));
    let is_word = |token: &str| {
        token.contains(char::is_alphabetic) && !token.contains(|c: char| c.is_ascii_digit())
    };
    Sign {
        is_weak: true,
        is_bare: !event.message.split_whitespace().any(is_word),
        ..Sign::new(key, SymptomKind::Logged, urgency, text, End::Silence)
    }
}
