//! `facts.rsyslog`: the state of rsyslog's input sockets and of its forwarding.

use super::peers::Peers;
use super::{Facts, Read};
use hale_host::files::{self, read_config, read_configs};
use hale_host::journal::Query;
use hale_host::tool::journal;
use hale_host::{ReadError, blocking};
use regex::Regex;
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

const CONFIG: &str = "/etc/rsyslog.conf";
const MAX_SOCKETS: usize = 20;
/// How much of the system log is searched for rsyslog's own messages.
const LOG_BYTES: usize = 1 << 20;

/// The host's rsyslog. Absent without `/etc/rsyslog.conf`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rsyslog {
    /// The configured input sockets that are bound, but whose file was deleted; at most 20.
    pub deleted_sockets: Vec<String>,
    /// Whether its latest message about forwarding since its start says that it is suspended.
    pub is_suspended: bool,
    /// The servers that it is configured to forward to over TCP, checked as in `facts.peers`.
    pub destinations: Peers,
    /// Whether it retries, and does not save the waiting messages when it stops.
    pub has_volatile_queue: bool,
    /// Whether the index of a disk queue is incomplete, which also stops forwarding.
    pub has_damaged_queue: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Rsyslog> {
    let Some(config) = blocking(configuration).await?? else {
        return Ok(None);
    };
    let unit = facts.target().text("unit").unwrap_or("rsyslog.service");
    let query = Query::latest(200)
        .unit(unit)
        .newest_first_within(Duration::from_secs(86_400));
    let messages = journal().messages(&query).await.unwrap_or_default();
    let destinations = Peers::check(destinations(&config)).await?;
    blocking(move || {
        let bound = hale_host::proc::net::unix_paths()?;
        let is_bound = |path: &String| bound.values().any(|bound| bound == Path::new(path));
        let sockets = captures(
            r#"(?:\bsocket\s*=\s*"|addunixlistensocket\s+)(/[^"\s]+)"#,
            &config,
        );
        let deleted = sockets
            .into_iter()
            .filter(|path| is_bound(path) && !Path::new(path).exists());
        Ok(Some(Rsyslog {
            deleted_sockets: deleted.take(MAX_SOCKETS).collect(),
            is_suspended: is_suspended(messages.lines()).or_else(is_suspended_in_log) == Some(true),
            destinations,
            has_volatile_queue: has_volatile_queue(&config),
            has_damaged_queue: has_damaged_queue()?,
        }))
    })
    .await?
}

fn configuration() -> Read<String> {
    if !Path::new(CONFIG).exists() {
        return Ok(None);
    }
    let included = read_configs("/etc/rsyslog.d/*.conf")?.join("\n");
    Ok(Some(included + "\n" + &read_config(CONFIG)?))
}

/// Returns the first group of each match, ignoring case.
fn captures(pattern: &str, text: &str) -> Vec<String> {
    let regex = Regex::new(&format!("(?i){pattern}")).ok();
    let all = regex.iter().flat_map(|regex| regex.captures_iter(text));
    all.filter_map(|found| Some(found.get(1)?.as_str().to_owned()))
        .collect()
}

fn destinations(config: &str) -> BTreeSet<String> {
    let actions = captures(r"\baction\s*\(([^)]*)\)", config)
        .into_iter()
        .filter_map(|action| {
            let value = |key| captures(&format!(r#"\b{key}\s*=\s*"([^"]*)""#), &action).pop();
            let (target, port) = (value("target")?, value("port").unwrap_or("514".into()));
            value("protocol")?
                .eq_ignore_ascii_case("tcp")
                .then(|| format!("{target}:{port}"))
        });
    let legacy = captures(r"\s@@(?:\([^)]*\))?([^\s;]+)", config).into_iter();
    let legacy = legacy.map(|a| if a.contains(':') { a } else { a + ":514" });
    actions.chain(legacy).collect()
}

fn has_volatile_queue(config: &str) -> bool {
    let is_set = |pattern| !captures(pattern, config).is_empty();
    is_set(r#"resumeRetryCount["=\s]*(-|0*[1-9])"#) && !is_set(r#"saveOnShutdown["=\s]*(on)"#)
}

/// Returns what the first message about the state of forwarding says. A suspension ends with the process.
fn is_suspended<'a>(mut newest_first: impl Iterator<Item = &'a str>) -> Option<bool> {
    newest_first.find_map(|line| {
        if line.contains("[origin software=\"rsyslogd\"") && line.ends_with("] start") {
            return Some(false);
        }
        let (before, _) = line.split_once(" (module 'builtin:omfwd')")?;
        (before.ends_with("suspended") || before.ends_with("resumed"))
            .then(|| before.ends_with("suspended"))
    })
}

/// Depending on its settings, rsyslog writes its own messages only to the system log.
fn is_suspended_in_log() -> Option<bool> {
    ["/var/log/syslog", "/var/log/messages"]
        .iter()
        .find_map(|path| {
            let end = files::read_end(path, LOG_BYTES)?;
            is_suspended(
                String::from_utf8_lossy(&end)
                    .lines()
                    .rev()
                    .filter(|l| l.contains(" rsyslogd")),
            )
        })
}

/// A complete index has 3 objects: the queue, and the streams that write and read it.
fn has_damaged_queue() -> Result<bool, ReadError> {
    let mut indexes = read_configs("/var/spool/rsyslog/*.qi")?;
    indexes.extend(read_configs("/var/lib/rsyslog/*.qi")?);
    let objects = |index: &str| index.lines().filter(|line| *line == ">End").count();
    Ok(indexes.iter().any(|index| objects(index) < 3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_destinations_are_read_in_both_syntaxes() {
        let config = "local3.* action(type=\"omfwd\" Target=\"a\" port=\"5519\"\n protocol=\"tcp\")\n\
                      *.* action(type=\"omfwd\" target=\"udp\")\n*.* @@(z9)b;Format\n*.* @udp:514\n";
        assert_eq!(
            destinations(config),
            ["a:5519".into(), "b:514".into()].into()
        );
    }

    #[test]
    fn a_queue_is_volatile_if_it_retries_without_saving() {
        assert!(!has_volatile_queue(r#"action.resumeRetryCount="0""#));
        assert!(has_volatile_queue("$ActionResumeRetryCount -1"));
        assert!(!has_volatile_queue(
            r#"action.resumeRetryCount="9" queue.saveOnShutdown="on""#
        ));
    }

    #[test]
    fn the_latest_message_decides_whether_forwarding_is_suspended() {
        let suspended = "action 'to_store' suspended (module 'builtin:omfwd'), retry 0.";
        let resumed = "action 'to_store' resumed (module 'builtin:omfwd') [v8.2302.0]";
        assert_eq!(
            is_suspended(["other", suspended, resumed].into_iter()),
            Some(true)
        );
        assert_eq!(is_suspended([resumed, suspended].into_iter()), Some(false));

        let start = r#"[origin software="rsyslogd" swVersion="8.2302.0" x-pid="71"] start"#;
        assert_eq!(is_suspended([start, suspended].into_iter()), Some(false));
        assert_eq!(is_suspended([suspended, start].into_iter()), Some(true));
    }
}
