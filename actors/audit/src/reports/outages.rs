//! The wording of the outage report, which the command line and its page share.

pub use super::html::outage_page as page;

use hale_model::human::{count, many, span};
use hale_model::stats::{Autonomy, OutageCount, Outages, Suggestion};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many causes, services and suggestions are shown.
pub const MAX_ROWS: usize = 5;
/// How many periods the trend shows.
const MAX_PERIODS: usize = 8;

/// The rows of a table.
pub type Rows<'a> = Vec<(&'a str, OutageCount)>;

/// Returns the result in one line.
pub fn headline(all: &Outages) -> String {
    let (total, alone) = (all.total, all.fixed_alone.count);
    let outages = format!(
        "{}, {} down",
        many(total.count, "outage", "outages"),
        down(total)
    );
    match (total.count, all.would_run_unattended.count) {
        (0, _) => "No outage was recorded".into(),
        (_, would @ 1..) if alone == 0 => {
            format!("{outages}; Hale would have acted alone in {}", count(would))
        }
        (of, _) => format!(
            "{outages}; Hale fixed {} alone ({:.0} %)",
            count(alone),
            100.0 * alone as f64 / of as f64
        ),
    }
}

/// Formats the time down.
pub fn down(tally: OutageCount) -> String {
    match tally.minutes {
        minutes if minutes >= 1.0 => format!("{minutes:.1} min"),
        minutes => span(Duration::try_from_secs_f64(minutes * 60.0).unwrap_or_default()),
    }
}

fn most_frequent(groups: &BTreeMap<String, OutageCount>) -> Rows<'_> {
    let mut rows = Vec::from_iter(groups.iter().map(|(name, tally)| (name.as_str(), *tally)));
    rows.sort_by(|(_, a), (_, b)| b.count.cmp(&a.count).then(b.minutes.total_cmp(&a.minutes)));
    rows.truncate(MAX_ROWS);
    rows
}

/// Returns the tables that have rows, each with its heading as text and on the page.
pub fn tables(all: &Outages) -> Vec<(&'static str, &'static str, Rows<'_>)> {
    let endings = vec![
        ("fixed by Hale alone", all.fixed_alone),
        ("fixed with approval", all.fixed_with_approval),
        ("fixed by a person", all.fixed_by_a_person),
        ("ended without a visible fix", all.ended_otherwise),
        ("still down", all.ongoing),
    ];
    let observed = vec![
        ("would have run unattended", all.would_run_unattended),
        ("would have requested approval", all.would_ask),
    ];
    let mut tables = vec![
        ("ENDING", "How they ended", endings),
        ("IN OBSERVE MODE", "What Hale would have done", observed),
        (
            "CAUSE",
            "Most frequent causes",
            most_frequent(&all.by_cause),
        ),
        (
            "BEGAN IN",
            "Where they began",
            most_frequent(&all.by_service),
        ),
    ];
    tables.retain_mut(|(.., rows)| {
        rows.retain(|(_, tally)| tally.count > 0);
        !rows.is_empty()
    });
    tables
}

/// Returns the shares that Hale fixed alone: for the whole range, and then for its last periods.
pub fn shares(all: &Outages) -> Vec<(String, Autonomy)> {
    let periods = &all.autonomy_by_period;
    let recent = periods
        .iter()
        .skip(periods.len().saturating_sub(MAX_PERIODS));
    let trend = recent.map(|(day, shares)| (format!("from {day}"), *shares));
    let total = (!periods.is_empty()).then(|| ("in all".to_owned(), all.autonomy));
    total
        .into_iter()
        .chain(trend.filter(|_| periods.len() > 1))
        .collect()
}

/// Returns the sentences that introduce a setting.
pub fn advice(s: &Suggestion) -> String {
    let approved = format!(
        "{} on {} was approved {} times and never denied.",
        s.playbook, s.service, s.approved
    );
    match s.spared {
        0 => format!("{approved} No setting lifts its reasons."),
        spared => format!(
            "{approved} This would have spared {}:",
            many(spared, "request", "requests")
        ),
    }
}
