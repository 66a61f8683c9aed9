//! What the host itself says for a playbook: the series of its signature moved the right way, its
//! log lines appeared, the service is the one it is for, and what is short is taken by what it
//! cleans up. Text may be vague; these are observations.

use crate::catalogue::Entry;
use crate::log_pattern::Lines;
use crate::products;
use crate::query::{Moved, Query};
use crate::words;
use hale_model::{Finding, SeriesKey, Severity};
use hale_playbooks::SeriesPattern;

/// Log-likelihood ratios: how many times likelier, as a power of e, an observation is when the
/// playbook fits than when it does not. Set by judgement, on the careful side (a matched log line
/// 12:1, a moved series 6:1, the service 3:1, a consumer 5:1), until enough verified outcomes are
/// there to fit them.
const LOG: f64 = 2.5;
const SERIES: f64 = 1.8;
const SERVICE: f64 = 1.1;
const CONSUMER: f64 = 1.6;
/// What a probe of the playbook says, found or not: one that all but settles it, and one that does
/// not. What is missing tells more than what is there, since acting on it may do harm.
const STRONG: (f64, f64) = (2.0, -4.0);
const WEAK: (f64, f64) = (0.7, -0.9);
/// All probes together say this much at most.
const PROBES: (f64, f64) = (4.0, -7.0);
/// What it says besides where the fault itself was found (400:1): more than words and signature lend to
/// a playbook that only reads like the incident.
const DECISIVE: f64 = 6.0;
/// However many fit, one that all but settles it against the playbook leaves no more than this.
const REFUTED: f64 = -5.0;
/// What can't run here is not chosen, whatever speaks for it.
const RULED_OUT: f64 = -50.0;
/// A further series or line of the same signature adds this share of the first.
const FURTHER: f64 = 0.4;

/// What speaks for one candidate.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Evidence {
    /// How many of its series moved the right way, warning or worse.
    pub series: u32,
    /// How many of its log expressions and event patterns matched.
    pub logs: u32,
    /// The incident is about a service that it is for.
    pub service: bool,
    /// What is short is taken by what it speaks of.
    pub consumer: bool,
    /// How many of its probes found what it is for, and how many did not.
    pub found: u32,
    /// How many did not.
    pub missed: u32,
    /// What the probes say, as a log-likelihood ratio.
    pub probes: f64,
    /// Whether one that all but settles it speaks against it.
    pub is_refuted: bool,
    /// One of its series that is not derived from logs moved the right way.
    pub has_measured_series: bool,
}

impl Evidence {
    /// How many kinds of observation there are; they are told apart because two series of one
    /// service move together, while a series and a log line that agree do so for a reason.
    pub fn kinds(&self) -> u32 {
        let yes = |b: bool| u32::from(b);
        yes(self.series > 0)
            + yes(self.logs > 0)
            + yes(self.service)
            + yes(self.consumer)
            + yes(self.found > 0 && !self.is_refuted)
    }

    /// The sum of the log-likelihood ratios.
    pub fn score(&self) -> f64 {
        let one = |b: bool, weight: f64| if b { weight } else { 0.0 };
        self.of_lines()
            + several(self.series, SERIES)
            + one(self.service, SERVICE)
            + one(self.consumer, CONSUMER)
            + self.probes
    }

    /// What its log lines are of that sum.
    pub(crate) fn of_lines(&self) -> f64 {
        several(self.logs, LOG)
    }

    /// Takes in what the probes of its entry found.
    pub fn diagnosed(&mut self, entry: &Entry, findings: &[Finding]) {
        (self.found, self.missed, self.probes, self.is_refuted) = (0, 0, 0.0, false);
        for finding in findings {
            let (fits, not) = if finding.is_strong { STRONG } else { WEAK };
            match finding.found {
                Some(true) => {
                    self.found += 1;
                    self.probes += fits;
                }
                Some(false) => {
                    self.missed += 1;
                    self.probes += not;
                    self.is_refuted |= finding.is_strong;
                }
                None => {}
            }
        }
        let most = if self.is_refuted { REFUTED } else { PROBES.0 };
        self.probes = self.probes.clamp(PROBES.1, most);
        let is_the_fault = |f: &Finding| f.found == Some(true) && entry.decisive.contains(&f.probe);
        if !self.is_refuted && findings.iter().any(is_the_fault) {
            self.probes += DECISIVE;
        }
        if findings.iter().any(|f| f.rules_out) {
            self.probes = RULED_OUT;
        }
    }
}

/// What so many observations of one kind weigh together.
fn several(n: u32, weight: f64) -> f64 {
    match n {
        0 => 0.0,
        n => weight * (1.0 + FURTHER * f64::from(n.min(4) - 1)),
    }
}

/// What a query has of evidence, entry by entry. Only a real host's signals count; a bare text has none.
pub fn of(query: &Query) -> impl Fn(&Entry) -> Evidence {
    let lines = query
        .logs
        .iter()
        .chain(&query.consumers)
        .filter(|_| query.is_live);
    let lines = lines.map(String::as_str).collect();
    move |entry| for_entry(query, &lines, entry)
}

fn fits(pattern: &SeriesPattern, moved: &Moved) -> bool {
    moved.severity >= Severity::Warning
        && glob_match::glob_match(&pattern.metric, &moved.metric)
        && Entry::is_direction(pattern, moved.direction)
}

/// Returns whether a series that is not derived from logs moved as an entry's signature describes.
pub(crate) fn is_measured_by(entry: &Entry, moved: &Moved) -> bool {
    !SeriesKey::is_derived_from_logs(&moved.metric) && entry.series.iter().any(|p| fits(p, moved))
}

fn for_entry(query: &Query, lines: &Lines<'_>, entry: &Entry) -> Evidence {
    if !query.is_live || entry.is_person {
        return Evidence::default();
    }
    let series = entry.series.iter();
    let series = series.filter(|pattern| query.moved.iter().any(|m| fits(pattern, m)));
    let logs = entry.logs.iter().filter(|pattern| pattern.is_in(lines));
    let events = entry.events.iter();
    let events = events.filter(|pattern| query.events.iter().any(|e| pattern.matches(e)));
    let (series, logs) = (count(series), count(logs).saturating_add(count(events)));
    // A service's name or a consumer is no evidence alone: it only confirms what was observed.
    // An alert is an observation of its service, which says nothing for a general playbook.
    let is_observed = series + logs > 0 || query.is_alerted && !entry.services.is_empty();
    Evidence {
        series,
        logs,
        service: is_observed && is_for_service(query, entry),
        consumer: is_observed && is_about_consumer(query, entry),
        has_measured_series: series > 0 && query.moved.iter().any(|m| is_measured_by(entry, m)),
        ..Evidence::default()
    }
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

/// A playbook for any service fits every incident of a service, and none of the bare host.
fn is_for_service(query: &Query, entry: &Entry) -> bool {
    let Some(service) = query.service.as_deref().filter(|_| query.service_is_sure) else {
        return false;
    };
    let product = products::of_service(service);
    let is_it = |s: &String| {
        s.eq_ignore_ascii_case(service) || (product.is_some() && products::of_service(s) == product)
    };
    entry.services.is_empty() || entry.services.iter().any(is_it)
}

/// Words of consumers that name the measure, not the thing.
const MEASURES: &[&str] = &[
    "file",
    "under",
    "process",
    "proces",
    "cpu",
    "memory",
    "memori",
    "disk",
    "byt",
    "kb",
    "mb",
    "gb",
    "tb",
    "percent",
    "connection",
    "system",
    "use",
    "var",
    "lib",
    "tmp",
    "usr",
    "opt",
    "srv",
    "home",
    "data",
];

fn is_about_consumer(query: &Query, entry: &Entry) -> bool {
    if query.consumers.is_empty() {
        return false;
    }
    let of_entry = words::terms(&entry.lexical_text());
    let is_shared = |term: &str| !MEASURES.contains(&term) && of_entry.iter().any(|t| t == term);
    let mut consumers = query.consumers.iter();
    consumers.any(|c| words::terms(c).iter().any(is_shared))
}
