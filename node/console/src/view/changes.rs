//! An incident's briefing, and changes with their diffs.

use super::text::{prose, relative, words};
use super::{Tone, badge};
use hale_model::analysis::Relevance;
use hale_model::briefing::Briefing;
use hale_model::{Analysis, Change, Timestamp};
use maud::{Markup, html};

/// A longer diff starts collapsed.
const MAX_OPEN_LINES: usize = 25;

/// Returns a briefing as the rows of a description list. Its changes come with their diffs.
pub(crate) fn briefing(briefing: &Briefing, analysis: &Analysis, now: Timestamp) -> Markup {
    html! {
        @for (label, lines) in [("Affects", &briefing.affects), ("Cause", &briefing.cause)] {
            @if !lines.is_empty() { dt { (label) } dd { @for line in lines { p { (line) } } } }
        }
        @if analysis.changes.is_empty() && !briefing.changes.is_empty() {
            dt { "Changed" } dd { @for line in &briefing.changes { p { (line) } } }
        }
        @for change in &analysis.changes {
            dt { "Changed" }
            dd {
                p { (change.summary) }
                p.meta { (relevance(change.relevance())) (relative(change.at, now)) }
                @if let Some(evidence) = change.evidence.as_ref().filter(|text| !briefing.mentions(text)) { p.log { (evidence) } }
                (diff(change))
            }
        }
        @if analysis.changes_omitted > 0 {
            dt { "Changed" } dd { a href="/ui/changes" { (analysis.changes_omitted) " more" } }
        }
        @if !briefing.peers.is_empty() { dt { "Peers" } dd { @for line in &briefing.peers { p { (line) } } } }
        @if !briefing.action.is_empty() { dt { "Hale" } dd { (prose(&briefing.action)) } }
        @if !briefing.next.is_empty() {
            dt { "Next" } dd { @for step in &briefing.next { p { code { (step.command) } " (" (step.effect) ")" } } }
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
