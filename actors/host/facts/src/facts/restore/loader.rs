//! Measures who ended a service's good state. Hale cannot read intent from files, but it can see
//! whether a change was loaded on request.

use crate::facts::Facts;
use hale_host::journal::{Entry, Query};
use hale_host::manager::Managed;
use hale_host::time::timestamp;
use hale_host::tool::{journal, show};
use hale_host::{ReadError, proc};
use hale_model::Timestamp;
use hale_model::change::{Change, Kind, Part};
use hale_snapshots::blame::Fault;
use hale_snapshots::known_good::Snapshot;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

/// With more of systemd's messages than this, the first one after the change may be missing.
const MAX_ENTRIES: usize = 1000;
/// A removal or a new mode is dated by an inode, which the restart may have changed again.
const INEXACT_DATING: Duration = Duration::from_secs(10);
/// A start or a failure that follows a change this closely is taken for its author's work.
const AUTHOR_PERIOD: Duration = Duration::from_secs(60);
/// The difference between the times of an event as two programs report it.
const TOLERANCE: Duration = Duration::from_secs(2);

/// The results of a run that no one has asked to end.
const CRASHES: [&str; 4] = ["'signal'.", "'core-dump'.", "'watchdog'.", "'oom-kill'."];

/// Who made the service load a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loader {
    /// Someone requested a start or a reload after the last write.
    Author,
    /// A crash, a reboot or log rotation.
    NoOne,
    /// The rules of both apply.
    Unknown,
}

/// What systemd has logged about a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    /// A requested stop.
    Stop,
    /// A requested start or reload.
    Load,
    /// An end by a signal, the watchdog or a lack of memory.
    Crash,
    /// An exit with any status. A reload by a signal can end like that too.
    Exit,
}

/// The times of the last good load, and of the first and the last of the tied changes.
#[derive(Clone, Copy)]
struct Period {
    good_at: Timestamp,
    first_at: Timestamp,
    last_at: Timestamp,
}

pub(super) async fn measure(
    facts: &Facts,
    latest: &Snapshot,
    tied: &[&Change],
    fault: &Fault,
) -> Loader {
    let times = tied.iter().map(|change| {
        let is_exact = change.part <= Part::Configuration && change.kind != Kind::Removed;
        change.at.minus(if is_exact {
            Duration::ZERO
        } else {
            INEXACT_DATING
        })
    });
    let Some((first_at, last_at)) = times.clone().min().zip(times.max()) else {
        return Loader::Unknown;
    };
    let period = Period {
        good_at: latest.loaded_at.max(latest.taken_at).min(first_at),
        first_at,
        last_at,
    };

    // The uptime in a container is that of the machine around it.
    let now = timestamp(SystemTime::now());
    let failed_at = fault.began_at.unwrap_or(now);
    let booted_at = proc::of(1).stat().map(|init| now.minus(init.elapsed()));
    match booted_at
        .ok()
        .filter(|at| *at > last_at.plus(INEXACT_DATING))
    {
        Some(at) if failed_at >= at => return Loader::NoOne,
        Some(_) => return Loader::Unknown,
        None => {}
    }

    match Managed::of(facts.target()) {
        Some(Managed::Unit(unit)) => {
            let before = fault.was_treated.then_some(failed_at);
            let found = Box::pin(of_unit(&unit, period, before)).await;
            found.unwrap_or(Loader::Unknown)
        }
        Some(Managed::Program(manager, name)) => {
            let pid = latest.process.map_or(0, |(pid, _)| pid);
            match Box::pin(manager.has_stopped(&name, pid)).await {
                Some(true) if last_at <= failed_at.plus(TOLERANCE) && !fault.was_treated => {
                    Loader::Author
                }
                Some(false) => Loader::NoOne,
                _ => Loader::Unknown,
            }
        }
        // Nothing records a request here, so only the timing can show one.
        _ => {
            let is_prompt =
                last_at <= failed_at.plus(TOLERANCE) && failed_at.since(last_at) <= AUTHOR_PERIOD;
            match is_prompt && !fault.has_good_process {
                true => Loader::Author,
                false => Loader::Unknown,
            }
        }
    }
}

/// A request after the time `before` may be Hale's own.
async fn of_unit(
    unit: &str,
    period: Period,
    before: Option<Timestamp>,
) -> Result<Loader, ReadError> {
    let name = match unit.contains('.') {
        true => format!("UNIT={unit}"),
        false => format!("UNIT={unit}.service"),
    };
    let entries = since(period.good_at, &[&name]).await?;
    if entries.len() >= MAX_ENTRIES {
        return Ok(Loader::Unknown);
    }

    let mut events = events(&entries);
    events.retain(|(at, _)| *at >= period.good_at);
    Ok(match judge(&events, period, before) {
        (Loader::Author, Some(at)) if at.since(period.last_at) > AUTHOR_PERIOD => {
            timer_job(at).await?.unwrap_or(Loader::Author)
        }
        (loader, _) => loader,
    })
}

/// Returns systemd's messages since a time.
async fn since(at: Timestamp, matches: &[&str]) -> Result<Vec<Entry>, ReadError> {
    let since = format!("--since=@{}", at.as_millis() / 1000);
    let query = Query::latest(MAX_ENTRIES).this_boot();
    let query = query.matching(&[&since, "_PID=1"]).matching(matches);
    let fields = "MESSAGE,UNIT,JOB_TYPE,JOB_RESULT";
    journal()
        .readable_entries(&query, fields)
        .await
        .map_err(Into::into)
}

/// Reads a unit's messages. The jobs of an automatic restart are no request.
fn events(entries: &[Entry]) -> Vec<(Timestamp, Event)> {
    let mut all = vec![];
    let mut is_automatic = false;
    for entry in entries {
        let message = entry.field("MESSAGE").unwrap_or_default();
        is_automatic |= message.contains(": Scheduled restart job");
        let event = match entry.field("JOB_TYPE") {
            Some(job) if is_automatic => {
                is_automatic = job != "start" || entry.field("JOB_RESULT").is_none();
                None
            }
            Some("stop" | "restart") => Some(Event::Stop),
            Some(_) => Some(Event::Load),
            None if CRASHES.iter().any(|end| message.ends_with(end)) => Some(Event::Crash),
            None if message.contains(": Failed with result ") => Some(Event::Exit),
            None if message.ends_with(": Deactivated successfully.") => Some(Event::Exit),
            None => message.ends_with(": Succeeded.").then_some(Event::Exit),
        };
        all.extend(entry.time().zip(event));
    }
    all
}

/// Judges the events since the last good load, and returns the time of an author's request too.
fn judge(
    events: &[(Timestamp, Event)],
    period: Period,
    before: Option<Timestamp>,
) -> (Loader, Option<Timestamp>) {
    let mut relevant = events
        .iter()
        .filter(|(at, event)| *event != Event::Load || *at >= period.first_at);
    let first = relevant.next();

    // A deploy that writes again after its restart is not done until the next one.
    let mut loads = events.iter().filter(|(_, event)| *event == Event::Load);
    let load_at = loads
        .find(|(at, _)| *at >= period.last_at)
        .map(|(at, _)| *at);

    // Only the end of the good run counts. A crash loop goes on while its author edits again.
    match first {
        Some((at, Event::Crash)) if *at >= period.first_at => (Loader::NoOne, None),
        Some((at, Event::Exit)) if *at >= period.first_at => (Loader::Unknown, None),
        _ if load_at.is_some_and(|at| before.is_none_or(|before| at <= before.plus(TOLERANCE))) => {
            (Loader::Author, load_at)
        }
        _ => (Loader::Unknown, None),
    }
}

/// Returns who requested a load, if a job that a timer had just started was running at that time.
async fn timer_job(at: Timestamp) -> Result<Option<Loader>, ReadError> {
    let entries = since(at.minus(AUTHOR_PERIOD), &["JOB_TYPE=start"]).await?;
    let mut is_running = BTreeMap::new();
    for entry in entries.iter().filter(|entry| entry.time() < Some(at)) {
        if let Some(unit) = entry.field("UNIT") {
            is_running.insert(unit, entry.field("JOB_RESULT").is_none());
        }
    }
    is_running.retain(|_, is_running| *is_running);
    if is_running.contains_key("logrotate.service") {
        return Ok(Some(Loader::NoOne));
    }

    // Any other job may only coincide with the author's restart.
    let jobs = show(&Vec::from_iter(is_running.into_keys()), "Id,TriggeredBy").await?;
    let has_timer = jobs
        .iter()
        .any(|job| job.get("TriggeredBy").contains(".timer"));
    Ok(has_timer.then_some(Loader::Unknown))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Judges a change at a second. The messages follow each other every 10 s, from second 20.
    fn loader(messages: &str, second: i64, before: Option<i64>) -> Loader {
        let line = |(index, word): (usize, &str)| {
            let (message, job, result) = match word {
                "crash" => ("a.service: Failed with result 'signal'.", None, None),
                "exit" => ("a.service: Deactivated successfully.", None, None),
                "again" => (
                    "a.service: Scheduled restart job, restart counter is at 1.",
                    None,
                    None,
                ),
                job => ("", Some(job), Some("done")),
            };
            let at = ((index + 2) * 10_000_000).to_string();
            json!({"__REALTIME_TIMESTAMP": at, "MESSAGE": message, "JOB_TYPE": job, "JOB_RESULT": result})
        };
        let lines = messages.split(' ').enumerate().map(line);
        let text = Vec::from_iter(lines.map(|line| line.to_string())).join("\n");
        let events = events(&Entry::parse_all(&text));
        let period = Period {
            good_at: Timestamp::default(),
            first_at: Timestamp::from_secs(second),
            last_at: Timestamp::from_secs(second),
        };
        judge(&events, period, before.map(Timestamp::from_secs)).0
    }

    #[test]
    fn the_first_event_after_a_change_shows_who_loaded_it() {
        for (messages, expected) in [
            ("stop exit start crash again stop start", Loader::Author),
            ("stop crash start", Loader::Author),
            ("reload crash", Loader::Author),
            ("crash again stop start crash", Loader::NoOne),
            ("crash start crash", Loader::NoOne),
            ("exit again stop start crash", Loader::Unknown),
            ("stop exit", Loader::Unknown),
        ] {
            assert_eq!(loader(messages, 10, None), expected, "{messages}");
        }
    }

    #[test]
    fn a_write_after_the_restart_leaves_the_deploy_unfinished() {
        assert_eq!(
            loader("stop start crash again stop start", 35, None),
            Loader::Unknown
        );
        assert_eq!(
            loader("stop start crash again stop start start", 35, None),
            Loader::Author
        );
    }

    #[test]
    fn a_crash_loop_does_not_make_a_later_edit_no_ones() {
        let messages = "stop start crash again stop start crash";
        assert_eq!(loader(messages, 75, None), Loader::Unknown);
    }

    #[test]
    fn hales_own_restart_is_no_request() {
        assert_eq!(loader("stop start crash", 10, Some(12)), Loader::Unknown);
        assert_eq!(loader("stop start crash", 10, Some(31)), Loader::Author);
    }
}
