//! The demo's output: coloured on a terminal, plain elsewhere.
//!
//! Without `--verbose`, each message is one line of at most 100 columns, and a run that succeeds
//! prints at most 68 lines:
//!
//! | part | lines |
//! | --- | --- |
//! | title, services and cluster start | 12 |
//! | each of 4 faults: 2 for the heading, 7 rows (see `summary`), 1 for the result | 40 |
//! | the change of the configuration, and its diff | 3 |
//! | loss of the leader | 7 |
//! | audit log and closing summary | 6 |
//!
//! A run that fails adds the ends of the nodes' logs.

use crate::demo::fleet::Fleet;
use crate::demo::loss::Survival;
use crate::demo::outcome::Chains;
use crate::demo::summary::Summary;
use hale_model::{Change, Stage, TimelineEvent};
use hale_support::text::{self, MAX_WIDTH};
use serde_json::Value;
use std::io::{IsTerminal, Write};
use std::time::Duration;

/// The demo's standard output.
pub(super) struct Screen {
    json: bool,
    verbose: bool,
    terminal: bool,
    colour: bool,
    /// Whether the last line is a progress bar, which the next line replaces.
    has_bar: bool,
    /// The account of the current fault.
    fault: Summary,
}

/// Whether a row is neutral, good or bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    Plain,
    Good,
    Bad,
}

/// The width of a row's time and label.
const ROW_INDENT: usize = 21;

const NORMAL: &str = "0";
const BOLD: &str = "1";
const DIM: &str = "2";
const RED: &str = "31";
const GREEN: &str = "32";
const YELLOW: &str = "33";
const CYAN: &str = "36";

impl Screen {
    pub(super) fn new(json: bool, verbose: bool) -> Self {
        let terminal = std::io::stdout().is_terminal();
        Self {
            json,
            verbose,
            terminal,
            colour: terminal && std::env::var_os("NO_COLOR").is_none(),
            has_bar: false,
            fault: Summary::default(),
        }
    }

    /// Prints a line unchanged. Ignores write errors, so that a closed pipe does not stop the demo.
    fn line(&mut self, text: &str) {
        if !self.json {
            let clear = match std::mem::take(&mut self.has_bar) {
                true => "\r\x1b[K",
                false => "",
            };
            let mut out = std::io::stdout().lock();
            writeln!(out, "{clear}{text}")
                .and_then(|()| out.flush())
                .ok();
        }
    }

    /// Prints a message after a prefix: shortened to one line, or wrapped with `--verbose`.
    fn message(&mut self, prefix: &str, colour: &str, message: &str) {
        let indent = " ".repeat(text::width(prefix));
        let columns = MAX_WIDTH.saturating_sub(indent.len());
        let lines = match self.verbose {
            true => text::wrap(&text::clean(message), columns),
            false => vec![text::shorten(
                &hale_api::explain::hide_expressions(message),
                columns,
            )],
        };
        for (n, line) in lines.iter().enumerate() {
            let prefix = if n == 0 { prefix } else { &indent };
            self.line(&format!("{prefix}{}", self.paint(colour, line)));
        }
    }

    fn paint(&self, code: &str, text: &str) -> String {
        if self.colour {
            format!("\x1b[{code}m{text}\x1b[0m")
        } else {
            text.to_owned()
        }
    }

    fn marked(&mut self, colour: &str, mark: &str, message: &str) {
        self.message(&format!("{} ", self.paint(colour, mark)), NORMAL, message);
    }

    pub(super) fn title(&mut self, nodes: usize) {
        let nodes = hale_model::human::many(nodes as u64, "node", "nodes");
        let title = format!("Hale demo: real faults, remediated by {nodes} on this machine");
        self.message("", BOLD, &title);
        self.note("Takes about a minute and leaves nothing behind");
    }

    pub(super) fn note(&mut self, text: &str) {
        self.message("  ", DIM, text);
    }

    /// Prints the nodes' logs after a failure, unshortened, because the files are about to be
    /// removed.
    pub(super) fn logs(&mut self, logs: &str) {
        self.line(&format!("  {}", self.paint(DIM, &text::clean(logs))));
    }

    pub(super) fn learning(&mut self, status: &Value, past: Duration, of: Duration) {
        if !self.terminal || self.json {
            return;
        }
        let width = 24;
        let filled = (past.as_secs_f64() / of.as_secs_f64() * f64::from(width)).min(24.0) as usize;
        let bar = format!(
            "{}{}",
            "█".repeat(filled),
            "░".repeat(width as usize - filled)
        );
        self.has_bar = true;
        let mut out = std::io::stdout().lock();
        write!(
            out,
            "\r  Learning baselines {bar} {} series, {} samples ",
            status["series"], status["samples"]
        )
        .and_then(|()| out.flush())
        .ok();
    }

    /// Starts the section on the cluster.
    pub(super) fn cluster(&mut self, text: &str) {
        self.line("");
        self.marked(CYAN, "● Cluster:", text);
    }

    /// Prints one row of a section.
    pub(super) fn step(&mut self, since: Duration, label: &str, style: Style, text: &str) {
        let colour = match style {
            Style::Plain => CYAN,
            Style::Good => GREEN,
            Style::Bad => RED,
        };
        let label = self.paint(colour, &format!("{label:<10}"));
        let prefix = format!("  {:>4.1} s  {label} ", since.as_secs_f64());
        self.message(&prefix, NORMAL, text);
    }

    /// Starts the section on a fault.
    pub(super) fn fault(&mut self, description: &str) {
        self.fault = Summary::default();
        self.line("");
        self.marked(RED, "✗ Fault:", description);
    }

    pub(super) fn skipped(&mut self, name: &str, why: &str) {
        self.line("");
        self.marked(YELLOW, "- Not shown:", &format!("{name}, because {why}"));
    }

    /// Prints an incident's event with `--verbose`, and otherwise the rows that it completes.
    pub(super) fn event(&mut self, event: &TimelineEvent, since: Duration) {
        if !self.verbose {
            for row in self.fault.on(event) {
                self.step(since, row.label, row.style, &row.text);
            }
            return;
        }
        let style = match event.stage {
            Stage::Escalated | Stage::Undone | Stage::Asked => Style::Bad,
            Stage::Recorded | Stage::Resolved => Style::Good,
            _ => Style::Plain,
        };
        self.step(since, event.stage.as_str(), style, &event.text);
    }

    /// Prints a change, and the lines that it removed and added.
    pub(super) fn change(&mut self, change: &Change, since: Duration) {
        self.step(since, "changed", Style::Plain, &change.summary);
        for line in change.diff_lines().filter(|l| l.starts_with(['-', '+'])) {
            let colour = if line.starts_with('-') { RED } else { GREEN };
            self.message(&" ".repeat(ROW_INDENT), colour, line);
        }
    }

    pub(super) fn proof(&mut self, is_fixed: bool, proof: &str) {
        match is_fixed {
            true => self.marked(GREEN, "✓ Fixed:", proof),
            false => self.marked(RED, "✗ Not fixed:", proof),
        }
    }

    pub(super) fn survived(&mut self, survival: &Survival) {
        let killed = &survival.killed;
        if survival.is_good() {
            let text = format!("the playbook finished, no record was lost, and {killed} is back");
            self.marked(GREEN, "✓ Failover:", &text);
        } else {
            let text = format!("the cluster did not fully recover from the loss of {killed}");
            self.marked(RED, "✗ Failover:", &text);
        }
    }

    pub(super) fn chain(&mut self, chain: &Value, chains: &Chains) {
        let copies = match chains.copies {
            1 => String::new(),
            n if chains.are_equal => format!(", identical on {n} nodes"),
            _ => "; the nodes' copies differ or fail verification".to_owned(),
        };
        let (entries, signatures) = (&chain["entries"], &chain["signatures"]);
        let text = format!("{entries} entries, {signatures} valid signatures{copies}");
        self.line("");
        match chain["valid"] == true && chains.are_equal {
            true => self.marked(GREEN, "✓ Audit log verified:", &text),
            false => self.marked(RED, "✗ Audit log not verified:", &text),
        }
        if self.verbose {
            self.note(&format!("Head {}", chain["tip"].as_str().unwrap_or("-")));
        }
    }

    /// Prints a value, but only with `--json`.
    pub(super) fn json(&self, value: &Value) {
        if self.json {
            let mut out = std::io::stdout().lock();
            writeln!(out, "{value:#}").and_then(|()| out.flush()).ok();
        }
    }

    pub(super) fn summary(&mut self, is_good: bool, summary: &Value, keep: bool) {
        if self.json {
            return self.json(summary);
        }
        let seconds = summary["seconds"].as_f64().unwrap_or_default();
        let count = summary["faults"].as_array().map_or(0, Vec::len);
        if is_good {
            let text =
                format!("Fixed {count} of {count} faults without an operator in {seconds:.0} s");
            self.message("", GREEN, &text);
        } else {
            self.message("", RED, &format!("The demo failed after {seconds:.0} s"));
        }
        if let Some(text) = memory(&summary["cluster"]["members"]) {
            self.note(&text);
        }
        if !keep {
            self.note("Add --verbose to see every step, or --keep to explore the running nodes");
        }
    }

    /// Prints the URLs and commands for `--keep`, unshortened, so that they can be copied.
    pub(super) fn keep(&mut self, fleet: &Fleet, login_links: &[String]) {
        let width = fleet.members.iter().map(|m| m.host.len()).max();
        let (width, several) = (width.unwrap_or_default(), fleet.members.len() > 1);
        self.line("");
        let text = "The nodes are still running. Press Ctrl-C to stop and remove everything.";
        self.message("", BOLD, text);
        self.note("Open the console on any node. A link works once, within 10 minutes:");
        for (member, link) in fleet.members.iter().zip(login_links) {
            let (host, page) = (&member.host, self.paint(BOLD, link));
            self.line(&format!("  {host:<width$}  {page}"));
        }
        let Some(last) = fleet.members.last() else {
            return;
        };
        self.note("In another terminal, with the data directory of any node:");
        let (hale, dir) = (fleet.called(), last.data_dir.display());
        let cluster: &[&str] = if several { &["members", "voters"] } else { &[] };
        let always = [
            "ui",
            "services",
            "changes",
            "incidents --state all",
            "audit tail",
            "audit verify",
        ];
        for command in cluster.iter().chain(&always) {
            self.line(&format!("  {hale} {command} --data-dir {dir}"));
        }
    }
}

/// Describes the nodes' resident memory.
fn memory(members: &Value) -> Option<String> {
    let bytes = members.as_array()?.iter();
    let mb: Vec<u64> = bytes
        .filter_map(|m| Some(m["resident_bytes"].as_u64()? / 1_000_000))
        .collect();
    let (min, max) = (mb.iter().min()?, mb.iter().max()?);
    // An unoptimised build is several times as large.
    let build = if cfg!(debug_assertions) {
        " (debug build)"
    } else {
        ""
    };
    Some(match min == max {
        true => format!("Memory per node: {max} MB{build}"),
        false => format!("Memory per node: {min} to {max} MB{build}"),
    })
}
