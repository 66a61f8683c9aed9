//! An incident as the search sees it: the text that is embedded, and beside it, never in it, the
//! exact signals.

use crate::words::{self, Words};
use hale_model::{Anomaly, Direction, Event, Severity};

/// A series that moved.
#[derive(Debug, Clone, PartialEq)]
pub struct Moved {
    /// Its metric's path.
    pub metric: String,
    /// Which way, where that is known.
    pub direction: Option<Direction>,
    /// How grave.
    pub severity: Severity,
}

impl From<&Anomaly> for Moved {
    fn from(anomaly: &Anomaly) -> Self {
        Self {
            metric: anomaly.reading.series.metric.clone(),
            direction: Some(anomaly.reading.direction()),
            severity: anomaly.severity,
        }
    }
}

/// What is asked of the search.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Query {
    /// The alert's words, metric names as words, log lines: this is embedded.
    pub text: String,
    /// The service it is about, or that the host is tagged with.
    pub service: Option<String>,
    /// Whether the service is a fact (the incident is about it), not a tag of the host.
    pub service_is_sure: bool,
    /// The series that moved.
    pub moved: Vec<Moved>,
    /// The events that have a kind and fields.
    pub events: Vec<Event>,
    /// Log templates and messages.
    pub logs: Vec<String>,
    /// What takes the most of what is short, for people: `WAL files 8.3 GB under pg_wal`.
    pub consumers: Vec<String>,
    /// Whether signals of a real host stand behind it: then evidence is demanded.
    pub is_live: bool,
    /// Whether an alerting rule fires for it.
    pub is_alerted: bool,
}

impl Query {
    /// Words that tell of harm which acting could make worse, if its text, of these words, or its logs
    /// have any. Where the trouble `is_shown` by a probe, those that only cast doubt on a text don't count.
    pub(crate) fn danger(&self, words: &Words, is_shown: bool) -> Option<&'static str> {
        let logs: Vec<Words> = self.logs.iter().map(|line| words::split(line)).collect();
        let told = std::iter::once(words).chain(&logs);
        let terms: Vec<&str> = told.flat_map(Words::iter).collect();
        let begins = |told: &[&str], phrase: &str| {
            let mut told = told.iter();
            let mut words = phrase.split(' ');
            words.all(|word| told.next().is_some_and(|t| t.starts_with(word)))
        };
        (0..terms.len()).find_map(|at| {
            let name = at.checked_sub(2).map(|from| &terms[from..=at]);
            if name.is_some_and(|name| NAMES.iter().any(|known| known == name)) {
                return None;
            }
            let told = &terms[at..];
            let two = first_two(told.first()?);
            let from = DANGERS.partition_point(|p| first_two(p) < two);
            let like = DANGERS[from..].iter();
            let mut like = like.take_while(|p| first_two(p) == two);
            let found = like.find(|phrase| begins(told, phrase)).copied();
            found.filter(|phrase| !(is_shown && DOUBTS.contains(phrase)))
        })
    }

    /// Whether all that moved fell, on metrics of which less is harmless.
    pub fn is_harmless_fall(&self) -> bool {
        let mut directed = self
            .moved
            .iter()
            .filter(|m| m.direction.is_some())
            .peekable();
        directed.peek().is_some()
            && directed.all(|m| m.direction == Some(Direction::Below) && !hurts_when_low(&m.metric))
    }
}

/// A word's first two letters as a number in their order.
fn first_two(word: &str) -> u16 {
    let letter = |i| word.as_bytes().get(i).copied().unwrap_or(0);
    u16::from_be_bytes([letter(0), letter(1)])
}

/// Those of [`DANGERS`] that say that a text may be about something else than it seems, and nothing of harm.
const DOUBTS: &[&str] = &["deprecat", "licence", "license", "out of date", "outdated"];

/// Beginnings of words, one after the other, that tell of lost or damaged data, of an attacker, of a
/// person's intent, or of no trouble at all: whatever fits as well, a human is asked first. In
/// the alphabet's order, by which they are found.
const DANGERS: &[&str] = &[
    "accepted password",
    "accepted publickey",
    "always firing",
    "brute force",
    "by design",
    "checksum",
    "compromis",
    "cordon",
    "corrupt",
    "cost saving",
    "data loss",
    "data lost",
    "decommission",
    "deprecat",
    "drop table",
    "exploit",
    "force recover",
    "forced recover",
    "hardware error",
    "incomplete",
    "inconsisten",
    "intentional",
    "intrusion",
    "irrecoverable",
    "licence",
    "license",
    "lost data",
    "lost quorum",
    "machine check",
    "maintenance",
    "malware",
    "missing block",
    "multiple leader",
    "multiple primar",
    "no quorum",
    "on purpose",
    "out of date",
    "outdated",
    "overprovision",
    "permanent",
    "quorum loss",
    "quorum lost",
    "quota",
    "ransom",
    "removed from",
    "revoked",
    "rootkit",
    "split brain",
    "successful login",
    "tamper",
    "too many leader",
    "trojan",
    "truncate table",
    "two primar",
    "unauthori",
    "under utili",
    "underutili",
    "unrecoverable",
    "unschedulable",
    "vulnerab",
];

/// What only a file is called: InnoDB writes `ib_buffer_pool.incomplete` at each end.
const NAMES: [[&str; 3]; 1] = [["buffer", "pool", "incomplete"]];

/// Words in the names of metrics of which too little is trouble.
const HURTS_WHEN_LOW: &[&str] = &[
    "up",
    "avail",
    "available",
    "free",
    "hit",
    "hits",
    "ratio",
    "health",
    "healthy",
    "ready",
    "leader",
    "quorum",
    "replicas",
    "members",
    "expiration",
    "expiry",
    "expires",
    "remaining",
    "success",
    "successful",
    "state",
    "status",
    "running",
    "alive",
    "connected",
    "nodes",
    "brokers",
    "sync",
    "synced",
    "active",
    "capacity",
    "left",
    "not",
    "timestamp",
    "throughput",
    "seen",
    "primary",
    "master",
    "slaves",
    "workers",
    "charge",
    "carrier",
    "entropy",
    "idle",
];

fn hurts_when_low(metric: &str) -> bool {
    words::split(metric)
        .iter()
        .any(|w| HURTS_WHEN_LOW.contains(&w))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_answers_a_doubt_and_no_danger() {
        let danger = |text, is_shown| Query::default().danger(&words::split(text), is_shown);
        assert_eq!(danger("cannot lease a licence", false), Some("licence"));
        assert_eq!(danger("cannot lease a licence", true), None);
        assert_eq!(danger("the licence is corrupt", true), Some("corrupt"));
        assert!(DOUBTS.iter().all(|doubt| DANGERS.contains(doubt)));
    }

    #[test]
    fn every_danger_is_found_where_it_is_told() {
        assert!(DANGERS.is_sorted());
        let found = |text: &str, log: &str| {
            let logs = vec![log.to_owned()];
            let query = Query {
                logs,
                ..Query::default()
            };
            query.danger(&words::split(text), false)
        };
        for phrase in DANGERS {
            assert!(found(&format!("the {phrase}ed"), "").is_some(), "{phrase}");
            assert!(found("well", &format!("{phrase}!")).is_some(), "{phrase}");
        }
        assert_eq!(found("data was not lost, the quorum holds", ""), None);
        assert_eq!(found("data", "loss"), Some("data loss"));
        let file = "Cannot open './ib_buffer_pool.incomplete' for writing";
        assert_eq!(found("mysql is down", file), None, "a file's name");
    }
}
