//! Lays out an incident's cause and changes, for every command that shows them.

use super::Page;
use crate::cli::out::Style;
use hale_model::analysis::Relevance;
use hale_model::{Analysis, Change};
use hale_node::support::text::{self, MAX_WIDTH};

/// The number of lines of a diff without `--verbose`.
const MAX_DIFF_LINES: usize = 40;

impl Page<'_> {
    /// Adds the cause, the holders and the changes as labelled rows.
    pub(in crate::cli) fn analysis(&mut self, analysis: &Analysis) {
        let out = self.out;
        let label = |label: &str| out.paint(Style::Dim, &format!("  {label:<10}  "));
        if let Some(cause) = &analysis.cause {
            self.verbatim(&label("cause"), Style::Plain, cause);
        }
        for holder in &analysis.holders {
            self.verbatim(&label("holder"), Style::Plain, holder);
        }
        for change in &analysis.changes {
            let style = Style::Bold.when(change.relevance() == Relevance::Cause);
            self.verbatim(&label("change"), style, &change.headline());
            if let Some(evidence) = analysis.evidence_of(change) {
                self.verbatim(&label(""), Style::Plain, evidence);
            }
            self.diff(&label(""), change);
        }
        if analysis.changes_omitted > 0 {
            let more = format!("{} more in `hale changes`", analysis.changes_omitted);
            self.verbatim(&label("change"), Style::Dim, &more);
        }
    }

    /// Adds a change's diff. A long line continues without its sign.
    pub(in crate::cli) fn diff(&mut self, indent: &str, change: &Change) {
        let limit = self.out.limit(MAX_DIFF_LINES);
        for line in change.diff_lines().take(limit) {
            let (style, (sign, content)) = match line.chars().next() {
                Some('+') => (Style::Good, line.split_at(1)),
                Some('-') => (Style::Bad, line.split_at(1)),
                Some(' ') => (Style::Plain, line.split_at(1)),
                _ => (Style::Dim, ("", line)),
            };
            let prefix = format!("{indent}{}", self.out.paint(style, sign));
            self.verbatim(&prefix, style, &content.replace('\t', "    "));
        }
        let more = change.diff_lines().count().saturating_sub(limit);
        if more > 0 {
            self.verbatim(
                indent,
                Style::Dim,
                &format!("and {more} more with --verbose"),
            );
        }
    }

    /// Adds a host's text after a prefix: cleaned and wrapped, but never shortened or reworded.
    pub(in crate::cli) fn verbatim(&mut self, prefix: &str, style: Style, item: &str) {
        let columns = MAX_WIDTH.saturating_sub(text::width(prefix));
        self.hanging(prefix, style, &text::wrap(&text::one_line(item), columns));
    }
}
