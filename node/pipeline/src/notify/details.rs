//! The preformatted part of a notification: the diffs, and the plan of an approval request.

use hale_model::analysis::shorten_diff;
use hale_model::briefing::Briefing;
use hale_model::human::truncate;
use hale_model::review::Review;
use hale_model::{Change, redact};
use hale_support::text::{clean, one_line};

const MAX_DIFFS: usize = 3;
const MAX_DIFF_BYTES: usize = 1200;
const PLAN_CUT: &str = "The plan is too long to show in full. `hale approve` lists it.";

/// Renders what an approval will do.
pub(super) fn plan(review: &Review, briefing: &Briefing) -> String {
    let section = |(heading, lines): (&str, Vec<String>)| {
        let lines = lines.iter().flat_map(|line| line.lines());
        lines.fold(format!("{heading}:"), |text, line| text + "\n  " + line)
    };
    let mut sections = Vec::from_iter(review.sections(briefing).into_iter().map(section));
    sections.extend((!review.impact.is_empty()).then(|| format!("Impact: {}", review.impact)));
    redact::text(&sections.join("\n")).into_owned()
}

/// Returns the diffs and the plan in about `room` bytes. A plan that does not fit says so first.
pub(super) fn render(changes: &[Change], plan: &str, room: usize) -> String {
    if plan.len() > room {
        return truncate(&format!("{PLAN_CUT}\n{plan}"), room);
    }
    let mut lines = Vec::new();
    for change in changes
        .iter()
        .take(MAX_DIFFS)
        .filter(|change| change.diff.is_some())
    {
        lines.push(format!("Diff of {}:", one_line(&change.subject)));
        // The indent keeps a line of the file from passing for a heading of the plan.
        lines.extend(change.diff_lines().map(|line| format!("  {}", clean(line))));
    }
    let diffs = shorten_diff(&lines.join("\n"), (room - plan.len()).min(MAX_DIFF_BYTES));
    format!("{diffs}\n{plan}").trim().to_owned()
}
