//! Queries the latest journal lines of a failing service. A healthy host runs no query.

use crate::config::TelemetryConfig;
use crate::log_line;
use crate::sensors::event;
use hale_host::journal::Query;
use hale_host::{Runner, systemd};
use hale_model::log_meaning::is_os_error;
use hale_model::{Event, EventKind, EventSource, Level, ServiceName, Timestamp};
use hale_services::Monitoring;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The minimum period of the journal that is read.
const MIN_LOOKBACK: Duration = Duration::from_secs(30);
/// After this time, the failure is reported without the lines.
const TIMEOUT: Duration = Duration::from_millis(700);
const MAX_LINES: usize = 50;
/// The maximum number of error lines per service.
const MAX_EVENTS: usize = 3;
/// The maximum number of concurrent queries.
const MAX_SERVICES: usize = 4;

/// The journal of this host's services.
#[derive(Debug)]
pub(crate) struct Journal {
    units: BTreeMap<ServiceName, String>,
    span: Duration,
    /// The time of the last query, by service and by whether its unit had failed.
    queried_at: BTreeMap<(ServiceName, bool), Instant>,
}

impl Journal {
    /// Covers the services that have a unit but no followed log file.
    pub(crate) fn new(config: &TelemetryConfig) -> Self {
        let logs = config.named_logs().filter_map(|l| l.service.as_ref());
        let followed: BTreeSet<_> = logs.collect();
        let has_systemd = config.systemd.unwrap_or_else(systemd::is_booted);
        let services = config.services.iter().filter(|_| has_systemd);
        let silent = services.filter(|s| !followed.contains(&s.name));
        Self {
            units: silent
                .filter_map(|s| Some((s.name.clone(), s.unit.clone()?)))
                .collect(),
            span: MIN_LOOKBACK.max(config.interval.0 * 2),
            queried_at: BTreeMap::new(),
        }
    }

    /// Returns the latest error lines of each service that the events report as failing.
    pub(crate) async fn explain(
        &mut self,
        reported: &[Event],
        monitoring: &Monitoring,
        at: Timestamp,
    ) -> Vec<Event> {
        let mut running = JoinSet::new();
        for (service, (unit, exited_with_error)) in self.due(reported) {
            // systemd's own messages about the unit are already known.
            let query = Query::latest(MAX_LINES)
                .matching(&[&format!("_SYSTEMD_UNIT={unit}")])
                .newest_first_within(self.span);
            running.spawn(async move {
                let journal = hale_host::Journal::new(Runner::isolated().timeout(TIMEOUT));
                (
                    service,
                    unit,
                    exited_with_error,
                    journal.messages(&query).await,
                )
            });
        }
        let mut events = vec![];
        while let Some(done) = running.join_next().await {
            match done {
                Ok((service, unit, exited_with_error, Ok(messages))) => {
                    let mut text: Vec<&str> = messages.lines().collect();
                    text.retain(|line| !monitoring.provokes(service.as_str(), line));
                    text.reverse();
                    let text = text.join("\n");
                    let mut errors = errors(&text);
                    if exited_with_error {
                        let words = final_lines(&text, &errors);
                        errors.extend(words);
                    }
                    let errors = errors.into_iter();
                    events.extend(errors.map(|(level, line)| {
                        event(at, EventKind::Log, Some(&service), level, line, &unit)
                    }));
                }
                Ok((service, _, _, Err(error))) => {
                    tracing::debug!(%service, %error, "failed to read the journal")
                }
                Err(_) => {}
            }
        }
        events
    }

    /// Returns the services to query, each with its unit and whether that exited with an error.
    fn due(&mut self, reported: &[Event]) -> BTreeMap<ServiceName, (String, bool)> {
        let now = Instant::now();
        self.queried_at
            .retain(|_, at| now.duration_since(*at) < self.span);
        let failures = reported.iter().filter(|e| {
            let is_relevant = !matches!(e.source, EventSource::Log | EventSource::Kernel);
            is_relevant && e.level >= Level::Warning
        });
        // A unit may log the cause after its check has failed, so its failure is queried again.
        let wanted = failures.filter_map(|e| {
            let has_failed = e.source == EventSource::Unit;
            // A killed process logs no reason.
            let exited_with_error = has_failed && e.message.contains("exit-code");
            Some(((e.service.clone()?, has_failed), exited_with_error))
        });
        let mut due = BTreeMap::new();
        for (key, exited_with_error) in wanted {
            if let Some(unit) = self.units.get(&key.0)
                && due.len() < MAX_SERVICES
                && !self.queried_at.contains_key(&key)
            {
                due.entry(key.0.clone())
                    .and_modify(|(_, ended)| *ended |= exited_with_error)
                    .or_insert_with(|| (unit.clone(), exited_with_error));
                self.queried_at.insert(key, now);
            }
        }
        due
    }
}

/// Returns the last distinct warnings and errors in order, including the last OS error.
fn errors(text: &str) -> Vec<(Level, &str)> {
    let mut last: Vec<(Level, &str)> = vec![];
    for line in text.lines().rev() {
        let parsed = log_line::parse(line);
        let is_header = line.starts_with("Traceback (most recent call last)");
        if parsed.continues || parsed.level < Level::Warning || is_header {
            continue;
        }
        let template = hale_model::template::template(line);
        let is_relevant = last
            .iter()
            .all(|(_, l)| hale_model::template::template(l) != template);
        if is_relevant && last.len() < MAX_EVENTS {
            last.push((parsed.level, line));
        } else if is_relevant && is_os_error(line) {
            last.pop();
            last.push((parsed.level, line));
        }
        if last.len() == MAX_EVENTS && last.iter().any(|(_, l)| is_os_error(l)) {
            break;
        }
    }
    // Some programs log an OS error without a level.
    if last.is_empty()
        && let Some(line) = text.lines().rev().find(|line| is_os_error(line))
    {
        last.push((Level::Warning, line));
    }
    last.reverse();
    last
}

/// Returns the last lines after the errors. Some programs log why they exit without a level.
fn final_lines<'a>(text: &'a str, errors: &[(Level, &str)]) -> Vec<(Level, &'a str)> {
    let after = errors.last().and_then(|(_, line)| text.rsplit_once(line));
    let after = after.map_or(text, |(_, after)| after);
    let has_content =
        |line: &&str| line.contains(char::is_alphabetic) && !log_line::parse(line).continues;
    let lines = after.lines().rev().filter(has_content);
    let mut last: Vec<_> = lines.take(2).map(|line| (Level::Warning, line)).collect();
    last.reverse();
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_errors_are_reported_once_each() {
        let text = "listening on 8080\n\
            ERROR old\n\
            WARNING cache is cold\n\
            Traceback (most recent call last):\n  File \"/opt/shop.py\", line 3, in <module>\n\
            PermissionError: [Errno 13] Permission denied: '/srv/shop/1'\n\
            PermissionError: [Errno 13] Permission denied: '/srv/shop/2'\n\
            ERROR gave up\n";
        let reported: Vec<_> = errors(text).into_iter().map(|(_, l)| l).collect();
        assert_eq!(
            reported,
            [
                "WARNING cache is cold",
                "PermissionError: [Errno 13] Permission denied: '/srv/shop/2'",
                "ERROR gave up"
            ]
        );
        let text = "[ERROR] InnoDB: Operating system error number 13: Permission denied\n\
            [ERROR] InnoDB: Cannot open datafile\n[ERROR] Plugin 'InnoDB' init failed\n\
            [ERROR] Unknown storage engine\n[ERROR] Aborting\n";
        let reported: Vec<_> = errors(text).into_iter().map(|(_, l)| l).collect();
        assert!(reported.len() == MAX_EVENTS && reported[0].ends_with("Permission denied"));
        assert_eq!(reported[2], "[ERROR] Aborting");
        assert_eq!(errors(""), []);
        let text = "begins\n\nrepository is in use by another\n\nit goes on tomorrow\n";
        assert_eq!(errors(text), []);
        let words: Vec<_> = final_lines(text, &[]).into_iter().map(|(_, l)| l).collect();
        assert_eq!(
            words,
            ["repository is in use by another", "it goes on tomorrow"]
        );
        let text = "begins\nERROR a client is gone\n-----\nshop.pid exists: another is running\n";
        let (reported, words) = (errors(text), final_lines(text, &errors(text)));
        assert_eq!(
            (reported[0].1, reported.len()),
            ("ERROR a client is gone", 1)
        );
        assert_eq!(
            words,
            [(Level::Warning, "shop.pid exists: another is running")]
        );
    }

    #[test]
    fn a_failing_service_is_queried_once_per_period() {
        let config = serde_json::json!({
            "systemd": true,
            "services": [
                { "name": "shop", "unit": "shop.service" },
                { "name": "till", "unit": "till.service" },
            ],
            "logs": [{ "path": "/var/log/till.log", "service": "till" }],
        });
        let config: TelemetryConfig = serde_json::from_value(config).unwrap();
        let mut journal = Journal::new(&config);
        let reported = |service: &str, kind: EventKind| {
            let service = ServiceName::new(service).unwrap();
            let at = Timestamp::from_secs(1);
            event(at, kind, Some(&service), Level::Error, "it fails", "x")
        };
        let is_due = |journal: &mut Journal, event: Event| !journal.due(&[event]).is_empty();
        assert!(!is_due(&mut journal, reported("shop", EventKind::Log)));
        assert!(!is_due(
            &mut journal,
            reported("till", EventKind::HealthCheckFailed)
        ));
        assert!(is_due(
            &mut journal,
            reported("shop", EventKind::HealthCheckFailed)
        ));
        assert!(!is_due(
            &mut journal,
            reported("shop", EventKind::HealthCheckFailed)
        ));
        assert!(is_due(
            &mut journal,
            reported("shop", EventKind::UnitFailed)
        ));
        assert!(!is_due(
            &mut journal,
            reported("shop", EventKind::UnitFailed)
        ));
    }
}
