//! Lays out `hale why`: the lead, then cause, evidence, facts, candidates, gates, timeline, result.

use super::Context;
use crate::cli::CliError;
use crate::cli::out::{Out, Style, ago, number, span};
use hale_api::{Why, explain};
use hale_model::decision::format_confidence;
use hale_model::{Decision, Gate, IncidentState, Match, TimelineEvent};
use hale_node::support::text::{self, MAX_WIDTH};
use std::time::Duration;

/// The limits below apply only without `--verbose`.
const MAX_EVIDENCE: usize = 6;
const MAX_FACTS: usize = 10;
const MAX_CANDIDATES: usize = 3;
const MAX_LINES_PER_ITEM: usize = 3;

/// Lines that fit the terminal.
pub(in crate::cli) struct Page<'a> {
    pub(super) out: &'a Out,
    pub(super) lines: Vec<String>,
}

impl<'a> Page<'a> {
    pub(in crate::cli) fn new(out: &'a Out) -> Self {
        Self {
            out,
            lines: Vec::new(),
        }
    }

    pub(in crate::cli) fn print(&self) -> Result<(), CliError> {
        self.lines.iter().try_for_each(|line| self.out.line(line))
    }

    pub(in crate::cli) fn blank(&mut self) {
        self.lines.push(String::new());
    }

    pub(in crate::cli) fn heading(&mut self, heading: &str) {
        self.blank();
        let heading = text::shorten(heading, MAX_WIDTH);
        self.lines.push(self.out.paint(Style::Bold, &heading));
    }

    /// Adds wrapped text after a short prefix. Hides CEL and cuts it short unless `--verbose`.
    pub(in crate::cli) fn item(&mut self, prefix: &str, style: Style, item: &str) {
        let columns = MAX_WIDTH.saturating_sub(text::width(prefix));
        let mut lines = match self.out.verbose {
            true => text::wrap(&text::clean(item), columns),
            false => text::wrap(&text::one_line(&explain::hide_expressions(item)), columns),
        };
        if !self.out.verbose && lines.len() > MAX_LINES_PER_ITEM {
            let rest = lines.split_off(MAX_LINES_PER_ITEM - 1).join(" ");
            lines.push(text::shorten(&rest, columns));
        }
        self.hanging(prefix, style, &lines);
    }

    /// Adds lines, the first after a prefix and the others indented to match.
    pub(super) fn hanging(&mut self, prefix: &str, style: Style, lines: &[String]) {
        let indent = " ".repeat(text::width(prefix));
        for (n, line) in lines.iter().enumerate() {
            let prefix = if n == 0 { prefix } else { &indent };
            let line = self.out.paint(style, line);
            self.lines.push(format!("{prefix}{line}"));
        }
    }

    /// Adds a list, and counts the items beyond `max` unless `--verbose` shows them.
    pub(in crate::cli) fn list(&mut self, items: &[String], max: usize) {
        let limit = self.out.limit(max);
        for item in items.iter().take(limit) {
            self.item("  - ", Style::Plain, item);
        }
        if items.len() > limit {
            let more = items.len() - limit;
            self.item("  ", Style::Dim, &format!("and {more} more"));
        }
    }

    /// Adds a gate with its value and requirement. With `--verbose`, adds what would change it.
    pub(in crate::cli) fn gate(&mut self, gate: &Gate, meaning: Option<&str>) {
        let mark = match gate.passed {
            true => self.out.paint(Style::Good, "  ✓ "),
            false => self.out.paint(Style::Bad, "  ✗ "),
        };
        let title = format!("{}: {}", gate.name, meaning.unwrap_or(&gate.value));
        self.item(&mark, Style::Plain, &title);
        let comparison = match meaning {
            Some(meaning) if meaning != gate.value => {
                format!("found: {}; required: {}", gate.value, gate.needed)
            }
            _ => format!("required: {}", gate.needed),
        };
        self.item("    ", Style::Dim, &comparison);
        if self.out.verbose {
            self.item(
                "    ",
                Style::Dim,
                &format!("would change with: {}", gate.flip),
            );
        }
    }
}

pub(super) fn render<'a>(why: &Why, context: &Context, out: &'a Out) -> Page<'a> {
    let mut page = Page::new(out);
    let approval = context.approval.as_ref();
    for (label, line) in [
        ("Incident:", why.incident.title.clone()),
        ("Decision:", explain::action(why, approval)),
        ("Reason:", explain::reason(why, approval)),
    ] {
        let label = format!("{label:<10}");
        let line = text::shorten(&explain::hide_expressions(&line), MAX_WIDTH - label.len());
        page.lines.push(out.paint(Style::Bold, &label) + &line);
    }
    let mut analysis = Page::new(out);
    analysis.analysis(&why.analysis);
    if !analysis.lines.is_empty() {
        page.heading("Cause and changes");
        page.lines.append(&mut analysis.lines);
    }
    evidence(&mut page, why, context);
    if let Some(decision) = &why.decision {
        facts(&mut page, decision, why.analysis.cause.is_some());
        candidates(&mut page, decision);
        gate_list(&mut page, decision);
    }
    timeline(&mut page, why);
    result(&mut page, why, context);
    if !out.verbose {
        page.lines.push(String::new());
        let hint = "Add --verbose for scores, probe output, all gates and all steps.";
        page.item("", Style::Dim, hint);
    }
    page
}

fn evidence(page: &mut Page<'_>, why: &Why, context: &Context) {
    let row = &why.incident;
    page.heading("Evidence");
    let service = row.service.as_ref().map(|s| format!(", service {s}"));
    let (severity, service) = (row.severity.as_str(), service.unwrap_or_default());
    let opened = ago(row.opened_at);
    let place = format!("{severity} on {}{service}, opened {opened}", row.host);
    page.item("  ", Style::Plain, &place);
    if page.out.verbose {
        page.item("  - ", Style::Plain, &row.title);
    }
    page.list(&context.evidence, MAX_EVIDENCE);
}

/// Lists the cause, then the facts that the probes read; without `--verbose`, only the best
/// candidate's, and none that the page already shows.
fn facts(page: &mut Page<'_>, decision: &Decision, has_cause: bool) {
    let verbose = page.out.verbose;
    let best = decision.chosen().into_iter().flat_map(|m| &m.findings);
    let of_best = |path: &str| best.clone().any(|f| f.facts.contains_key(path));
    let mut facts = Vec::from_iter(decision.facts());
    facts.retain(|(path, _)| verbose || *path == "cause" || of_best(path));
    let is_shown = |path: &str| path.starts_with("changes") || (has_cause && path == "cause");
    facts.retain(|(path, _)| verbose || !is_shown(path));
    facts.sort_by_key(|(path, _)| *path != "cause");
    let lines = facts.iter().flat_map(|(p, v)| explain::fact_lines(p, v));
    let lines: Vec<String> = lines.collect();
    if !lines.is_empty() {
        page.heading("Facts");
    }
    page.list(&lines, MAX_FACTS);
}

fn candidates(page: &mut Page<'_>, decision: &Decision) {
    let verbose = page.out.verbose;
    page.heading(match decision.proposed() {
        Some(_) => "Candidate playbooks",
        None => "Candidate playbooks (none matches well enough)",
    });
    let limit = if verbose { usize::MAX } else { MAX_CANDIDATES };
    let lacks_programs = |m: &&Match| m.findings.iter().any(|f| f.is_unmet_requirement());
    let unavailable = decision.matches.iter().skip(limit).filter(lacks_programs);
    for candidate in decision.matches.iter().take(limit).chain(unavailable) {
        let score = format!("  {}  ", format_confidence(candidate.similarity));
        page.item(&score, Style::Plain, candidate.playbook.as_str());
        candidate_details(page, candidate);
    }
    if verbose {
        let c = &decision.confidence;
        page.heading("Ranking");
        let confidence = format!(
            "confidence {:.4} = similarity {:.4} {:+.4} history {:+.4} recurrence",
            c.total, c.similarity, c.history, c.recurrence
        );
        let took = decision.took_us as f64 / 1000.0;
        for item in [
            format!("query: {}", decision.text),
            format!("model: {}", decision.read_by),
            confidence,
            format!(
                "route: {}, decided in {took:.1} ms",
                decision.route.as_str()
            ),
            format!("rationale: {}", decision.rationale),
        ] {
            page.item("  - ", Style::Plain, &item);
        }
    }
}

fn candidate_details(page: &mut Page<'_>, candidate: &Match) {
    const INDENT: &str = "        ";
    for finding in &candidate.findings {
        if finding.is_unmet_requirement() {
            let line = format!("not offered on this host: {}", finding.saw);
            page.item(INDENT, Style::Warn, &line);
            continue;
        }
        let (verdict, style) = match finding.found {
            Some(true) => ("supports it", Style::Good),
            Some(false) => ("contradicts it", Style::Dim),
            None => ("is inconclusive", Style::Dim),
        };
        let line = format!("probe {} {verdict}", finding.probe);
        if page.out.verbose {
            let weak = if finding.is_strong { "" } else { " (weak)" };
            page.item(INDENT, style, &format!("{line}{weak}: {}", finding.saw));
        } else if finding.is_strong && finding.found.is_some() {
            page.item(INDENT, style, &line);
        }
    }
    if page.out.verbose && !candidate.features.is_empty() {
        let features = candidate.features.iter();
        let features: Vec<_> = features
            .map(|(k, v)| format!("{k}={}", number(*v)))
            .collect();
        page.item(
            INDENT,
            Style::Dim,
            &format!("features: {}", features.join(" ")),
        );
    }
}

fn gate_list(page: &mut Page<'_>, decision: &Decision) {
    let failed: Vec<&Gate> = decision.blocking_gates().collect();
    if !failed.is_empty() {
        page.heading("Failed gates");
        for gate in failed {
            page.gate(gate, Some(explain::gate_meaning(gate)));
        }
    }
    if page.out.verbose {
        page.heading("Passed gates");
        for gate in decision.gates.iter().filter(|gate| gate.passed) {
            page.gate(gate, None);
        }
    }
}

fn timeline(page: &mut Page<'_>, why: &Why) {
    let verbose = page.out.verbose;
    let row = |event: &TimelineEvent| match verbose {
        true => Some((event.stage.as_str(), event.text.clone())),
        false => explain::timeline_row(event),
    };
    let rows = why.story.iter().filter_map(|e| Some((e.at, row(e)?)));
    for (n, (at, (label, line))) in rows.enumerate() {
        if n == 0 {
            page.heading("Timeline");
        }
        let since = span(at.since(why.incident.opened_at));
        let prefix = format!("  {:>8}  {label:<10} ", format!("+{since}"));
        page.item(&page.out.paint(Style::Dim, &prefix), Style::Plain, &line);
    }
}

fn result(page: &mut Page<'_>, why: &Why, context: &Context) {
    page.heading("Result");
    if let Some(outcome) = &why.outcome {
        let took = Duration::try_from_secs_f64(outcome.resolution_time_seconds);
        let (status, took) = (outcome.status.as_str(), span(took.unwrap_or_default()));
        let line = format!("{status} after {took}: {}", outcome.reason);
        page.item("  ", Style::Plain, &line);
    }
    let entry = why.entry.as_ref().map(|entry| match page.out.verbose {
        true => format!(
            " It is recorded in audit entry {}, {}.",
            entry.index, entry.hash
        ),
        false => format!(" It is recorded in audit entry {}.", entry.index),
    });
    let state = match why.incident.state {
        IncidentState::Open => "still open",
        IncidentState::Resolved => "resolved",
    };
    let line = format!("The incident is {state}.{}", entry.unwrap_or_default());
    page.item("  ", Style::Plain, &line);
    if let Some(approval) = context.pending_approval() {
        page.item("  ", Style::Plain, &approval.rationale);
        let next = format!("Next: hale approve {0}  or  hale deny {0}", approval.id);
        page.item("  ", Style::Warn, &next);
    }
}
