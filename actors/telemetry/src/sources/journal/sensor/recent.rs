//! What a service has said to systemd's journal shortly before its trouble was told. It is asked for
//! only then, so that a host in good health pays nothing for it.

use crate::config::TelemetryConfig;
use crate::log_line;
use crate::sensors::event;
use hale_host::journal::Query;
use hale_host::{Runner, systemd};
use hale_model::log_meaning::is_os_error;
use hale_model::{Event, EventKind, EventSource, Level, ServiceName, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The minimum period of the journal that is read.
const MIN_LOOKBACK: Duration = Duration::from_secs(30);
/// The trouble itself is told without it when it takes longer.
const TIMEOUT: Duration = Duration::from_millis(700);
const MAX_LINES: usize = 50;
/// So much of one service's words is told.
const MAX_EVENTS: usize = 3;
/// So many services are asked after at a time.
const MAX_SERVICES: usize = 4;

/// The journal of this host's services.
#[derive(Debug)]
pub struct Journal {
    units: BTreeMap<ServiceName, String>,
    span: Duration,
    /// When it was last asked after whom, and whether he had failed for good then.
    asked: BTreeMap<(ServiceName, bool), Instant>,
}

impl Journal {
    /// For the services that have a unit and no log file that is followed.
    pub fn new(config: &TelemetryConfig) -> Self {
        let logs = config.named_logs().filter_map(|l| l.service.as_ref());
        let followed: BTreeSet<_> = logs.collect();
        let is_there = config.systemd.unwrap_or_else(systemd::is_booted);
        let services = config.services.iter().filter(|_| is_there);
        let silent = services.filter(|s| !followed.contains(&s.name));
        Self {
            units: silent
                .filter_map(|s| Some((s.name.clone(), s.unit.clone()?)))
                .collect(),
            span: MIN_LOOKBACK.max(config.interval.0 * 2),
            asked: BTreeMap::new(),
        }
    }

    /// The last complaints of each service that these events tell trouble of.
    pub async fn explain(&mut self, told: &[Event], at: Timestamp) -> Vec<Event> {
        let mut running = JoinSet::new();
        for (service, (unit, ended_badly)) in self.due(told) {
            // systemd's own messages about the unit are already known.
            let query = Query::latest(MAX_LINES)
                .matching(&[&format!("_SYSTEMD_UNIT={unit}")])
                .newest_first_within(self.span);
            running.spawn(async move {
                let journal = hale_host::Journal::new(Runner::isolated().timeout(TIMEOUT));
                (service, unit, ended_badly, journal.messages(&query).await)
            });
        }
        let mut events = vec![];
        while let Some(done) = running.join_next().await {
            match done {
                Ok((service, unit, ended_badly, Ok(messages))) => {
                    let mut text: Vec<&str> = messages.lines().collect();
                    text.reverse();
                    let text = text.join("\n");
                    let mut complaints = complaints(&text);
                    if ended_badly {
                        let words = last_words(&text, &complaints);
                        complaints.extend(words);
                    }
                    let complaints = complaints.into_iter();
                    events.extend(complaints.map(|(level, line)| {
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

    /// Whose words are wanted and were not read lately, with the unit and whether it has ended with an error.
    fn due(&mut self, told: &[Event]) -> BTreeMap<ServiceName, (String, bool)> {
        let now = Instant::now();
        self.asked
            .retain(|_, at| now.duration_since(*at) < self.span);
        let in_trouble = told.iter().filter(|e| {
            let is_news = !matches!(e.source, EventSource::Log | EventSource::Kernel);
            is_news && e.level >= Level::Warning
        });
        // Why a unit failed may be said after its service was missed.
        let asks = in_trouble.filter_map(|e| {
            let has_failed = e.source == EventSource::Unit;
            // Who was killed has no last words.
            let ended_badly = has_failed && e.message.contains("exit-code");
            Some(((e.service.clone()?, has_failed), ended_badly))
        });
        let mut due = BTreeMap::new();
        for (ask, ended_badly) in asks {
            if let Some(unit) = self.units.get(&ask.0)
                && due.len() < MAX_SERVICES
                && !self.asked.contains_key(&ask)
            {
                due.entry(ask.0.clone())
                    .and_modify(|(_, ended)| *ended |= ended_badly)
                    .or_insert_with(|| (unit.clone(), ended_badly));
                self.asked.insert(ask, now);
            }
        }
        due
    }
}

/// The last lines that complain, each kind once, in their order; with them the last that names a cause.
fn complaints(text: &str) -> Vec<(Level, &str)> {
    let mut last: Vec<(Level, &str)> = vec![];
    for line in text.lines().rev() {
        let parsed = log_line::parse(line);
        let says_nothing = line.starts_with("Traceback (most recent call last)");
        if parsed.continues || parsed.level < Level::Warning || says_nothing {
            continue;
        }
        let template = crate::template::template(line);
        let is_news = last
            .iter()
            .all(|(_, l)| crate::template::template(l) != template);
        if is_news && last.len() < MAX_EVENTS {
            last.push((parsed.level, line));
        } else if is_news && is_os_error(line) {
            last.pop();
            last.push((parsed.level, line));
        }
        if last.len() == MAX_EVENTS && last.iter().any(|(_, l)| is_os_error(l)) {
            break;
        }
    }
    // Not all call a cause a complaint.
    if last.is_empty()
        && let Some(line) = text.lines().rev().find(|line| is_os_error(line))
    {
        last.push((Level::Warning, line));
    }
    last.reverse();
    last
}

/// What a program said last before it ended with an error, after what it had complained of: not all call a
/// complaint one.
fn last_words<'a>(text: &'a str, complaints: &[(Level, &str)]) -> Vec<(Level, &'a str)> {
    let after = complaints
        .last()
        .and_then(|(_, line)| text.rsplit_once(line));
    let after = after.map_or(text, |(_, after)| after);
    let says_something =
        |line: &&str| line.contains(char::is_alphabetic) && !log_line::parse(line).continues;
    let said = after.lines().rev().filter(says_something);
    let mut last: Vec<_> = said.take(2).map(|line| (Level::Warning, line)).collect();
    last.reverse();
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_complaints_are_told_once_each() {
        let text = "listening on 8080\n\
            ERROR old\n\
            WARNING cache is cold\n\
            Traceback (most recent call last):\n  File \"/opt/shop.py\", line 3, in <module>\n\
            PermissionError: [Errno 13] Permission denied: '/srv/shop/1'\n\
            PermissionError: [Errno 13] Permission denied: '/srv/shop/2'\n\
            ERROR gave up\n";
        let told: Vec<_> = complaints(text).into_iter().map(|(_, l)| l).collect();
        assert_eq!(
            told,
            [
                "WARNING cache is cold",
                "PermissionError: [Errno 13] Permission denied: '/srv/shop/2'",
                "ERROR gave up"
            ]
        );
        let text = "[ERROR] InnoDB: Operating system error number 13: Permission denied\n\
            [ERROR] InnoDB: Cannot open datafile\n[ERROR] Plugin 'InnoDB' init failed\n\
            [ERROR] Unknown storage engine\n[ERROR] Aborting\n";
        let told: Vec<_> = complaints(text).into_iter().map(|(_, l)| l).collect();
        assert!(told.len() == MAX_EVENTS && told[0].ends_with("Permission denied"));
        assert_eq!(told[2], "[ERROR] Aborting");
        assert_eq!(complaints(""), []);
        let text = "begins\n\nrepository is in use by another\n\nit goes on tomorrow\n";
        assert_eq!(complaints(text), []);
        let words: Vec<_> = last_words(text, &[]).into_iter().map(|(_, l)| l).collect();
        assert_eq!(
            words,
            ["repository is in use by another", "it goes on tomorrow"]
        );
        let text = "begins\nERROR a client is gone\n-----\nshop.pid exists: another is running\n";
        let (told, words) = (complaints(text), last_words(text, &complaints(text)));
        assert_eq!((told[0].1, told.len()), ("ERROR a client is gone", 1));
        assert_eq!(
            words,
            [(Level::Warning, "shop.pid exists: another is running")]
        );
    }

    #[test]
    fn a_service_in_trouble_is_asked_after_once_in_a_while() {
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
        let told = |service: &str, kind: EventKind| {
            let service = ServiceName::new(service).unwrap();
            let at = Timestamp::from_secs(1);
            event(at, kind, Some(&service), Level::Error, "it fails", "x")
        };
        let is_due = |journal: &mut Journal, event: Event| !journal.due(&[event]).is_empty();
        assert!(!is_due(&mut journal, told("shop", EventKind::Log)));
        assert!(!is_due(
            &mut journal,
            told("till", EventKind::HealthCheckFailed)
        ));
        assert!(is_due(
            &mut journal,
            told("shop", EventKind::HealthCheckFailed)
        ));
        assert!(!is_due(
            &mut journal,
            told("shop", EventKind::HealthCheckFailed)
        ));
        assert!(is_due(&mut journal, told("shop", EventKind::UnitFailed)));
        assert!(!is_due(&mut journal, told("shop", EventKind::UnitFailed)));
    }
}
