//! An incident's cause, and changes with their diffs.

use super::text::{relative, sentence, words};
use super::{Tone, badge};
use hale_model::analysis::Relevance;
use hale_model::{Analysis, Change, Timestamp};
use maud::{Markup, html};

/// A longer diff starts collapsed.
const MAX_OPEN_LINES: usize = 25;

/// Returns the cause, the holders and the changes as the rows of a description list.
pub(crate) fn analysis(analysis: &Analysis, now: Timestamp) -> Markup {
    html! {
        @if let Some(cause) = &analysis.cause { dt { "Cause" } dd { (sentence(cause)) } }
        @for holder in &analysis.holders { dt { "Holder" } dd { (holder) } }
        @for change in &analysis.changes {
            dt { "Change" }
            dd {
                p { (change.summary) }
                p.meta { (relevance(change.relevance())) (relative(change.at, now)) }
                @if let Some(evidence) = analysis.evidence_of(change) { p.log { (evidence) } }
                (diff(change))
            }
        }
        @if analysis.changes_omitted > 0 {
            dt { "Change" } dd { a href="/ui/changes" { (analysis.changes_omitted) " more" } }
        }
    }
}

fn relevance(relevance: Relevance) -> Markup {
    let tone = match relevance {
        Relevance::Cause => Tone::Bad,
        Relevance::Suspect => Tone::Warn,
        Relevance::Good => Tone::Good,
        Relevance::Pending => Tone::Info,
    };
    badge(tone, &words(relevance.label()))
}

pub(crate) fn diff(change: &Change) -> Markup {
    let lines = html! {
        pre.diff {
            @for line in change.diff_lines() {
                span.good[line.starts_with('+')].bad[line.starts_with('-')] { (line) "\n" }
            }
        }
    };
    match change.diff_lines().count() {
        0 => html! {},
        1..=MAX_OPEN_LINES => lines,
        count => html! { details { summary { "Diff of " (count) " lines" } (lines) } },
    }
}
