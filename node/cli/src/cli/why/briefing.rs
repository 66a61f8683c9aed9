//! Lays out a briefing and the diffs of its changes, for every command that shows them.

use super::Page;
use crate::cli::out::Style;
use hale_model::briefing::{Briefing, LABEL_WIDTH};
use hale_model::{Analysis, Change};
use hale_support::text::{self, MAX_WIDTH};

/// The number of lines of a diff without `--verbose`.
const MAX_DIFF_LINES: usize = 40;

impl Page<'_> {
    /// Adds a briefing.
    pub(in crate::cli) fn briefing(&mut self, briefing: &Briefing) {
        self.verbatim("", Style::Bold, &briefing.headline);
        let steps = briefing.next.iter();
        let next =
            Vec::from_iter(steps.map(|step| format!("{}   ({})", step.command, step.effect)));
        for (mut label, lines) in briefing.rows().chain([("Next", next.as_slice())]) {
            for line in lines {
                let padded = format!("{:LABEL_WIDTH$}", std::mem::take(&mut label));
                self.verbatim(&self.out.paint(Style::Dim, &padded), Style::Plain, line);
            }
        }
    }

    /// Adds the diffs of an incident's changes, and what its briefing had no room for.
    pub(in crate::cli) fn diffs(&mut self, analysis: &Analysis, briefing: &Briefing) {
        for change in &analysis.changes {
            let mut lines = vec![change.headline()];
            lines.extend(change.evidence.clone());
            lines.retain(|line| !briefing.mentions(line));
            if change.diff.is_some() || !lines.is_empty() {
                self.heading(&format!("Change of {}", change.subject));
            }
            for line in &lines {
                self.verbatim("  ", Style::Plain, line);
            }
            self.diff("  ", change);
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
