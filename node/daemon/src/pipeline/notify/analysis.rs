//! The part of a notification that says why a service fails and what changed.
//!
//! Each part has its own limit, so that a long one cannot push out the others.

use crate::support::text::{clean, one_line};
use hale_model::analysis::{MAY_HANG, OVERLOADED, shorten_diff};
use hale_model::human::truncate;
use hale_model::{Analysis, Change};

const MAX_CHANGES: usize = 3;
const MAX_HOLDERS: usize = 3;
/// The limit of the holders together, and of the guards' reasons together.
const MAX_PART_BYTES: usize = 450;
/// The limit of the changes' summaries together.
const MAX_SUMMARY_BYTES: usize = 360;
const MAX_EVIDENCE_BYTES: usize = 250;
const MAX_DIFF_BYTES: usize = 1200;

/// Returns the lines that precede what Hale did. They leave out what `rest` of the message says.
pub(super) fn lines(analysis: &Analysis, rest: &str) -> Vec<String> {
    let is_new = |text: &&String| !rest.contains(text.trim_end_matches('.'));
    // A guard observes the service for longer than the reading of the cause does.
    let is_overloaded = rest.contains(OVERLOADED)
        || analysis
            .guard_reasons
            .iter()
            .any(|r| r.contains(OVERLOADED));
    let holds = |cause: &&String| !(is_overloaded && cause.contains(MAY_HANG));
    let cause = analysis.cause.iter().filter(is_new).filter(holds);
    let mut lines = Vec::from_iter(cause.map(|cause| format!("Cause: {cause}")));
    let holders = analysis.holders.iter().filter(is_new).take(MAX_HOLDERS);
    lines.extend(part("Holder", holders));
    lines.extend(changes(analysis));
    lines.extend(part("Guard", analysis.guard_reasons.iter().filter(is_new)));
    lines.iter().map(|line| one_line(line)).collect()
}

fn part<'a>(label: &str, items: impl Iterator<Item = &'a String>) -> Option<String> {
    let text = Vec::from_iter(items.map(|item| item.trim_end_matches('.'))).join("; ");
    (!text.is_empty()).then(|| format!("{label}: {}", truncate(&text, MAX_PART_BYTES)))
}

fn changes(analysis: &Analysis) -> Vec<String> {
    let shown = analysis.changes.len().min(MAX_CHANGES);
    let mut lines = Vec::new();
    for (n, change) in analysis.changes.iter().take(shown).enumerate() {
        let short = Change {
            summary: truncate(&change.summary, MAX_SUMMARY_BYTES / shown),
            ..change.clone()
        };
        lines.push(format!("Change: {}", short.headline()));
        let evidence = analysis.evidence_of(change).filter(|_| n == 0);
        lines.extend(evidence.map(|text| format!("  {}", truncate(text, MAX_EVIDENCE_BYTES))));
    }
    let more = analysis.changes.len() - shown + analysis.changes_omitted;
    lines.extend((more > 0).then(|| format!("Change: {more} more in `hale changes`")));
    lines
}

/// Returns the diffs of the listed changes, in about `room` bytes at most.
pub(super) fn diffs(analysis: &Analysis, room: usize) -> String {
    let mut lines = Vec::new();
    let listed = analysis.changes.iter().take(MAX_CHANGES);
    for change in listed.filter(|change| change.diff.is_some()) {
        lines.push(format!("Diff of {}:", one_line(&change.subject)));
        // The indent keeps a line of the file from passing for a heading of the plan.
        lines.extend(change.diff_lines().map(|line| format!("  {}", clean(line))));
    }
    shorten_diff(&lines.join("\n"), room.min(MAX_DIFF_BYTES))
}
