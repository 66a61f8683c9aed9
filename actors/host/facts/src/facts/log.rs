//! `facts.log`: what the service has logged since it began to fail.

mod files;

use super::unit::Unit;
use super::{Facts, Read};
use hale_host::container::{Container, State};
use hale_host::journal::Query;
use hale_host::log_lines::{Author, Line, MAX_LINES};
use hale_host::manager::{Managed, Supervisor};
use hale_host::text::excerpt;
use hale_host::time::timestamp;
use hale_host::tool::journal;
use hale_host::{ReadError, Target, blocking};
use hale_model::Timestamp;
use hale_model::log_meaning::without_time;
use hale_model::pattern::Pattern;
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

const MAX_PUBLISHED_LINES: usize = 15;
const MAX_LINE_BYTES: usize = 2000;
/// A cause is logged at most this long before the exit or the incident that it leads to.
const LEAD_TIME: Duration = Duration::from_secs(10);
/// How far back the log of a running service is read without an incident, and at most.
const DEFAULT_PERIOD: Duration = Duration::from_secs(60);
const MAX_PERIOD: Duration = Duration::from_secs(600);
/// How long before its incident an outage may have begun.
pub(super) const MAX_DETECTION_DELAY: Duration = Duration::from_secs(90);
/// What stands for the path of a request.
pub(super) const HIDDEN_PATH: &str = "(path)";

/// Lines that mostly repeat what a client sent: access logs, web servers' errors about one request,
/// and SQL statements.
static CLIENT_TEXT: Pattern = Pattern::new(
    r#"HTTP/[0-9.]+\\?" +\d{3}|HTTP/[0-9.]+\\?"$|user.?agent|refer+er\b|, client: |\[client |\b(STATEMENT|QUERY):  "#,
);
/// The paths of logs that record what clients send, such as their statements.
static RECORD_OF_CLIENTS: Pattern = Pattern::new("access|slow|query|queries|general|audit|request");
/// The quotation mark after a path stays, so that the line keeps its wording.
static REQUEST_TARGET: Pattern =
    Pattern::new(r#"\b((?-i)GET|HEAD|POST|PUT|PATCH|DELETE) +/\S*?(["',]*(?:\s|$))"#);
static STACK_FRAME: Pattern = Pattern::new(r#"^\s+(at |File "|from |\.\.\. |[\^~]+\s*$)"#);

/// The service's latest messages, from its unit's journal or its container, its `log_path` and
/// `log_dir`, and the files under `/var/log` that are named after it. They cover the end of its last run if it is down
/// or in a crash loop, and otherwise the time since the incident began. It always applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Log {
    /// The last 15 lines, oldest first, without stack frames and lines about clients' requests or Hale's probes.
    pub lines: Vec<String>,
    /// All lines of the period, oldest first. They are not masked, so that they can be diagnosed.
    #[serde(skip)]
    pub(crate) all: Vec<Line>,
    /// The stack frames of the period.
    #[serde(skip)]
    pub(super) frames: Vec<String>,
    /// The lines since shortly before the incident, which include those of earlier processes.
    #[serde(skip)]
    pub(super) of_outage: Vec<Line>,
    /// The start of the period that `all` covers.
    #[serde(skip)]
    pub(super) since: Timestamp,
}

impl Log {
    /// Returns the service's own lines within a period.
    pub(crate) fn between(&self, from: Timestamp, to: Timestamp) -> impl Iterator<Item = &str> {
        let own = self.all.iter().filter(|l| l.author == Author::Service);
        let within = own.filter(move |line| (from..=to).contains(&line.at));
        within.map(|line| line.text.as_str())
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Log> {
    // After the health check, one reading serves this fact and the cause.
    let log = match facts.cache.health.get() {
        Some(Ok(_)) => after_check(facts).await,
        _ => since_fault(facts).await,
    };
    log.map(Some)
}

/// Returns the last lines of the longest period that the fact covers, masked and oldest first. Lines
/// that repeat a client's request are left out.
///
/// # Errors
/// If the log cannot be read.
pub async fn recent(facts: &Facts, limit: usize) -> Result<Vec<(Timestamp, String)>, ReadError> {
    let facts = facts.about(Target {
        settings: facts.target().settings.clone(),
        incident: serde_json::json!({ "opened_at": timestamp(SystemTime::now()).minus(MAX_PERIOD) }),
    });
    let (mut lines, mask) = (
        Box::pin(since_fault(&facts)).await?.all,
        super::snapshots::mask_of(&facts).await,
    );
    lines.retain(|line| line.author != Author::Client);
    let last = lines.iter().skip(lines.len().saturating_sub(limit));
    Ok(last
        .map(|line| {
            (
                line.at,
                hale_model::redact::output(&mask.apply(&line.text)).into_owned(),
            )
        })
        .collect())
}

/// Adds a line that explains a failure, unless the log has it. It may be older than the log's period.
pub(super) fn include(lines: &mut Vec<Line>, text: Option<String>, at: Timestamp) {
    let is_new = |text: &String| {
        let undated = without_time(text);
        !CLIENT_TEXT.matches(text) && lines.iter().all(|line| without_time(&line.text) != undated)
    };
    if let Some(text) = text.filter(is_new) {
        let author = Author::Service;
        lines.push(Line { at, author, text });
    }
}

/// Returns the log as it was after the health check, which may cause new lines.
pub(super) async fn after_check(facts: &Facts) -> Result<Log, ReadError> {
    facts.health().await?;
    let read = || Box::pin(since_fault(facts));
    facts.checked_log.get_or_init(read).await.clone()
}

async fn since_fault(facts: &Facts) -> Result<Log, ReadError> {
    let (target, unit) = (facts.target(), facts.unit().await?);
    let service = facts.service().await?.cloned().unwrap_or_default();
    let now = timestamp(SystemTime::now());
    let started = service.age.map(|age| now.minus(age));
    let container = super::container::in_place_of_unit(facts).await;
    let since = match container.filter(|c| matches!(c.state, State::Exited | State::Restarting)) {
        Some(ended) => ended.finished_at.minus(LEAD_TIME).max(ended.started_at),
        None => period_start(unit, started, opened_at(target), now),
    };
    let mut logs = Box::pin(sources_since(facts, outage_start(target, since))).await?;
    let mut of_outage = Vec::from_iter(logs.iter().cloned().flat_map(clean));
    of_outage.sort_by_key(|line| line.at);
    for lines in &mut logs {
        lines.retain(|line| line.at >= since);
    }

    let frames = logs.iter().flatten().map(|line| &line.text);
    let frames = frames
        .filter(|text| STACK_FRAME.matches(text))
        .cloned()
        .collect();
    let mut all = Vec::from_iter(logs.into_iter().flat_map(clean));
    if all.iter().all(|line| line.author != Author::Service)
        && (unit.is_none() || service.is_running)
    {
        all.extend(clean(reported_lines(target)));
    }
    let mask = super::snapshots::mask_of(facts).await;
    all.sort_by_key(|line| line.at);
    let published = all.iter().filter(|line| line.author != Author::Client);
    let latest = published.rev().take(MAX_PUBLISHED_LINES);
    let mut lines: Vec<String> = latest
        .map(|line| excerpt(&mask.apply(&line.text)))
        .collect();
    lines.reverse();
    Ok(Log {
        lines,
        all,
        frames,
        of_outage,
        since,
    })
}

/// Returns the lines that only the logs have which the service was seen to hold open.
pub(crate) async fn of_open_files(facts: &Facts, since: Timestamp, known: &[Line]) -> Vec<Line> {
    let mut sources = files::Sources::of(&Target::default(), &[]);
    sources.files = facts.resources.monitoring.logs(facts.name());
    sources
        .files
        .retain(|file| !RECORD_OF_CLIENTS.matches(&file.to_string_lossy()));
    let logs = blocking(move || sources.read(since)).await;

    // A database's own write-ahead log is no text.
    let is_text = |line: &Line| !line.text.contains(['\0', char::REPLACEMENT_CHARACTER]);
    let logs = logs.into_iter().flatten();
    let mut lines = Vec::from_iter(logs.filter(|log| log.iter().all(is_text)).flat_map(clean));
    lines.retain(|line| known.iter().all(|other| other.text != line.text));
    lines
}

/// Returns the last lines of each of the service's logs, from a time on.
pub(crate) async fn sources_since(
    facts: &Facts,
    since: Timestamp,
) -> Result<Vec<Vec<Line>>, ReadError> {
    let (target, unit) = (facts.target(), facts.unit().await?);
    let service = facts.service().await?.cloned().unwrap_or_default();
    let container = super::container::in_place_of_unit(facts).await;

    // The host's files that are named after a container's product are another server's.
    let names = match container {
        Some(_) => vec![],
        None => service.names,
    };
    let mut sources = files::Sources::of(target, &names);
    sources.files.extend(service.logs);
    let (in_files, in_journal, in_container) = tokio::join!(
        blocking(move || sources.read(since)),
        journal_lines(journal_query(unit, target), since),
        container_lines(container, since)
    );
    let mut logs = vec![in_journal?, in_container];
    logs.extend(in_files?);

    // A probe is a client too.
    let monitoring = &facts.resources.monitoring;
    for line in logs.iter_mut().flatten() {
        if monitoring.provokes(facts.name(), &line.text) {
            line.author = Author::Client;
        }
    }
    Ok(logs)
}

pub(super) fn opened_at(target: &Target) -> Option<Timestamp> {
    Timestamp::deserialize(&target.incident["opened_at"]).ok()
}

/// Returns when an incident's outage may have begun, which is no later than `since`.
pub(super) fn outage_start(target: &Target, since: Timestamp) -> Timestamp {
    let start = opened_at(target).map_or(since, |at| at.minus(MAX_DETECTION_DELAY));
    let earliest = timestamp(SystemTime::now()).minus(MAX_PERIOD);
    start.max(earliest).min(since)
}

fn period_start(
    unit: Option<&Unit>,
    started: Option<Timestamp>,
    opened_at: Option<Timestamp>,
    now: Timestamp,
) -> Timestamp {
    let has_ended = unit.filter(|unit| unit.is_down() || unit.is_crash_looping);
    let mut ends = has_ended.iter().flat_map(|u| u.history.ends.iter().rev());
    if let Some((end, _)) = ends.next() {
        let previous = ends.next().map(|(at, _)| at.plus(Duration::from_millis(1)));
        return end.minus(LEAD_TIME).max(previous.unwrap_or_default());
    }
    let began = opened_at.map_or(now.minus(DEFAULT_PERIOD), |at| at.minus(LEAD_TIME));
    began
        .max(now.minus(MAX_PERIOD))
        .max(started.unwrap_or_default())
}

/// Selects the lines of a system unit, or those that an account has logged for a unit of its own.
fn journal_query(unit: Option<&Unit>, target: &Target) -> Option<Query> {
    let query = Query::latest(MAX_LINES).this_boot();
    if let Some(Managed::Program(Supervisor::User(uid), name)) = Managed::program(target) {
        let account = format!("_UID={uid}");
        return Some(query.matching(&[&account, &format!("_SYSTEMD_USER_UNIT={name}")]));
    }
    Some(query.unit(&unit?.name))
}

async fn journal_lines(query: Option<Query>, since: Timestamp) -> Result<Vec<Line>, ReadError> {
    let Some(query) = query else {
        return Ok(vec![]);
    };
    let entries = journal().readable_entries(&query, "MESSAGE,_PID").await;
    let mut lines = vec![];
    for entry in entries? {
        let Some(at) = entry.time().filter(|at| *at >= since) else {
            continue;
        };
        let author = match entry.field("_PID") {
            Some("1") => Author::Systemd,
            _ => Author::Service,
        };
        let texts = entry.field("MESSAGE").unwrap_or_default().lines();
        lines.extend(
            texts
                .map(str::to_owned)
                .map(|text| Line { at, author, text }),
        );
    }
    Ok(lines)
}

/// Returns a container's output. Some logging drivers keep none.
async fn container_lines(container: Option<&Container>, since: Timestamp) -> Vec<Line> {
    let Some(container) = container else {
        return vec![];
    };
    let lines = container.log(since, MAX_LINES).await.unwrap_or_default();
    let author = Author::Service;
    let line = |(at, text)| Line { at, author, text };
    lines.into_iter().map(line).collect()
}

/// Returns the incident's log lines, which may have come from syslog or OTLP.
fn reported_lines(target: &Target) -> Vec<Line> {
    let events = target.incident["events"].as_array().into_iter().flatten();
    let is_own = target.incident["service"].as_str() == target.text("name");
    let messages = events.filter(|event| is_own && event["kind"] == "log");
    let line = |text: &str| Line {
        at: opened_at(target).unwrap_or_default(),
        author: Author::Service,
        text: text.to_owned(),
    };
    messages
        .filter_map(|e| e["message"].as_str())
        .map(line)
        .collect()
}

/// Drops stack frames, and marks or masks what clients have supplied.
fn clean(lines: Vec<Line>) -> Vec<Line> {
    let mut follows_frame = false;
    let keep = |mut line: Line| {
        line.text
            .truncate(line.text.floor_char_boundary(MAX_LINE_BYTES));
        let is_frame = STACK_FRAME.matches(&line.text);
        // Python prints the source code under each frame.
        let is_code =
            std::mem::replace(&mut follows_frame, is_frame) && line.text.starts_with("    ");
        if CLIENT_TEXT.matches(&line.text) {
            line.author = Author::Client;
        }
        line.text = REQUEST_TARGET.replace(&line.text, &format!("${{1}} {HIDDEN_PATH}${{2}}"));
        (!is_frame && !is_code && !line.text.trim().is_empty()).then_some(line)
    };
    lines.into_iter().filter_map(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own_words(text: &str) -> Vec<String> {
        let line = |text: &str| Line {
            at: Timestamp::default(),
            author: Author::Service,
            text: text.to_owned(),
        };
        let lines = clean(text.lines().map(line).collect()).into_iter();
        let own = lines.filter(|line| line.author == Author::Service);
        own.map(|line| line.text).collect()
    }

    #[test]
    fn what_a_client_sent_is_not_the_services_own_words() {
        let log = r#"127.0.0.1 - - [03/May/2026:10:00:01 +0000] "GET / HTTP/1.1" 200 5 "-" "disk is full"
127.0.0.1 - - [03/May/2026 10:00:01] "GET /no space left on device HTTP/1.1" 400 -
2026/05/03 10:00:02 [error] 7#7: *1 open() "/var/www/a.pid" failed (2: No such file or directory), client: ::1
{"status":200,"user_agent":"Permission denied"}
ERROR GET /ECONNREFUSED failed: KeyError"#;
        assert_eq!(own_words(log), ["ERROR GET (path) failed: KeyError"]);
    }

    #[test]
    fn a_hidden_path_leaves_the_wording_of_its_line() {
        let line = "sent 200, req: 'GET /it's/broken', bytes: 5";
        assert_eq!(own_words(line), ["sent 200, req: 'GET (path)', bytes: 5"]);

        let line = "sent 200, req: 'GET /shelf', bytes: 5";
        let hidden = own_words(line)[0].replace(HIDDEN_PATH, "");
        assert_eq!(hale_monitor::wording(&hidden), hale_monitor::wording(line));
    }

    #[test]
    fn stack_frames_and_their_source_code_are_dropped() {
        let log = "  File \"/opt/shop.py\", line 3, in <module>\n    check(\"permission denied\")\n    ^^^^^\n\
                   KeyError: 'port'\nCaused by:\n    No such file or directory (os error 2)";
        let expected = [
            "KeyError: 'port'",
            "Caused by:",
            "    No such file or directory (os error 2)",
        ];
        assert_eq!(own_words(log), expected);
    }

    #[test]
    fn the_period_is_the_last_run_or_the_incident() {
        let at = Timestamp::from_secs;
        let start =
            |unit: &Unit, started| period_start(Some(unit), started, Some(at(900)), at(1000));
        let mut unit = Unit::default();
        unit.history.ends = vec![(at(100), true), (at(500), true)];
        assert_eq!(start(&unit, None), at(490));
        unit.history.ends.push((at(502), true));
        assert_eq!(start(&unit, None), Timestamp::from_millis(500_001));
        unit.is_active = true;
        assert_eq!(start(&unit, Some(at(600))), at(890));
        assert_eq!(start(&unit, Some(at(950))), at(950));
    }
}
