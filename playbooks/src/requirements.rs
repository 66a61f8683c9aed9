//! The programs without which a playbook cannot complete: those that it declares in
//! `metadata.requires`, and those that its steps always run.

use crate::expr::{Env, Expr, Template};
use crate::finding::Findings;
use crate::flow::Output;
use crate::language::{FailAction, Playbook, Step};
use crate::node::Node;
use serde_json::Value;
use std::fmt;

/// The variables whose values are known before a run and do not change during it.
pub(crate) const STANDING: [&str; 4] = ["service", "target", "params", "tags"];
/// The exit status of `timeout` if it does not find its program.
const TIMEOUT_NOT_FOUND: i32 = 127;
/// The exit status of `runuser -u` in that case.
const RUNUSER_NOT_FOUND: i32 = 1;

/// A program that a playbook needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    /// A name to find in `PATH`, or an absolute path.
    pub program: String,
    /// The parts of the lowest version. Empty if any version works.
    pub min_version: Vec<u32>,
}

impl Requirement {
    /// Parses `PROGRAM` or `PROGRAM >= VERSION`.
    fn parse(text: &str) -> Option<Self> {
        let (program, min_version) = match text.split_once(">=") {
            Some((program, version)) => {
                let parts = version.trim().split('.').map(|part| part.parse().ok());
                (program.trim(), parts.collect::<Option<_>>()?)
            }
            None => (text.trim(), vec![]),
        };
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._+-@".contains(c);
        let any = Self::any(program).filter(|_| program.chars().all(is_plain))?;
        Some(Self { min_version, ..any })
    }

    /// Returns `None` for a relative path, whose meaning depends on the step's directory.
    fn any(program: &str) -> Option<Self> {
        let is_name = !program.is_empty() && !program.contains('/');
        (is_name || program.starts_with('/')).then(|| Self {
            program: program.to_owned(),
            min_version: vec![],
        })
    }

    /// Returns the lowest version as text, if there is one.
    pub fn min_version_text(&self) -> Option<String> {
        let parts: Vec<String> = self.min_version.iter().map(u32::to_string).collect();
        (!parts.is_empty()).then(|| parts.join("."))
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.min_version_text() {
            Some(version) => write!(f, "{} >= {version}", self.program),
            None => f.write_str(&self.program),
        }
    }
}

fn entries(metadata: &Node) -> &[Node] {
    metadata.list("requires")
}

/// Reads `metadata.requires`.
pub(crate) fn declared(metadata: &Node) -> Vec<Requirement> {
    let texts = entries(metadata).iter().filter_map(Node::text);
    texts.filter_map(Requirement::parse).collect()
}

/// Reports the invalid entries of `metadata.requires`.
pub(crate) fn check(metadata: &Node, findings: &mut Findings) {
    for entry in entries(metadata) {
        if let Some(text) = entry.text().filter(|t| Requirement::parse(t).is_none()) {
            let instead = "write a program's name or absolute path, and optionally its lowest \
                           version: `jq` or `ss >= 5.8`";
            findings.error(entry.at, format!("invalid requirement `{text}`"), instead);
        }
    }
}

impl Playbook {
    /// Returns the programs that must be installed before a run, sorted by name. It leaves out a
    /// program whose name has no value in `env`, or that an earlier step may provide.
    pub fn requirements(&self, env: &Env) -> Vec<Requirement> {
        let mut all = self.requires.clone();
        for step in &self.pre_execution_checks {
            all.extend(of_step(step, env));
        }
        for (index, step) in self.steps.iter().chain(&self.verification).enumerate() {
            // Any step can make a path appear, for example by starting a mount unit.
            let is_settled = |needed: &Requirement| index == 0 || !needed.program.contains('/');
            all.extend(of_step(step, env).filter(is_settled));
            if may_install(step, env) {
                break;
            }
        }
        all.sort_by(|a, b| (&a.program, &b.min_version).cmp(&(&b.program, &a.min_version)));
        all.dedup_by(|lower, highest| lower.program == highest.program);
        all
    }
}

fn may_install(step: &Step, env: &Env) -> bool {
    let installs = matches!(step.action.flow().output, Output::Program(argv)
        if argv.iter().any(|word| word.as_str() == "install"));
    installs || step.is_change(env) || step.action.runs_a_script(env)
}

/// Returns the programs of a step that every successful run completes.
fn of_step(step: &Step, env: &Env) -> impl Iterator<Item = Requirement> {
    let is_optional = step.when.is_some() || step.fail_action == FailAction::Warn;
    let programs = (!is_optional).then(|| step.action.programs(env));
    let programs = programs.into_iter().flatten();
    programs.filter_map(|program| Requirement::any(&program))
}

/// Returns the programs that a command line needs.
pub(crate) fn of_command(argv: &[Template], expect_exit: &[i32], env: &Env) -> Vec<String> {
    let words = Vec::from_iter(argv.iter().flat_map(|a| words(a, env)));
    programs(&words, expect_exit)
}

/// Returns the program of a command line, and the one that it wraps if the step needs that to start.
fn programs(words: &[Option<String>], expect_exit: &[i32]) -> Vec<String> {
    let word = |index: usize| words.get(index).and_then(Option::as_deref);
    let wrapped = match (word(0), word(1), word(3)) {
        (Some("timeout"), Some(limit), _) if limit.starts_with(|c: char| c.is_ascii_digit()) => {
            words.get(2..)
        }
        (Some("runuser"), Some("-u"), Some("--")) if !expect_exit.contains(&RUNUSER_NOT_FOUND) => {
            words.get(4..)
        }
        _ => None,
    };
    let wrapped = wrapped.filter(|_| !expect_exit.contains(&TIMEOUT_NOT_FOUND));
    let inner = wrapped.map_or(vec![], |words| programs(words, expect_exit));
    let outer = word(0).map(str::to_owned);
    outer.into_iter().chain(inner).collect()
}

/// Renders one item of `argv`. An item whose value is not known before the run is `None`.
fn words(template: &Template, env: &Env) -> Vec<Option<String>> {
    let is_standing = |text: &str| {
        let is_known = |path: &Vec<String>| STANDING.contains(&path[0].as_str());
        Expr::parse(text).is_ok_and(|expr| expr.paths().iter().all(is_known))
    };
    let text = |value: Value| value.as_str().map(str::to_owned);
    let is_known = template.expressions().into_iter().all(is_standing);
    match is_known.then(|| template.render(env).ok()).flatten() {
        Some(Value::Array(items)) => items.into_iter().map(text).collect(),
        value => vec![value.and_then(text)],
    }
}
