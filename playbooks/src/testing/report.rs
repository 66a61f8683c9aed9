//! The result of evaluating a playbook against recorded facts.

use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// What the playbook would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Nothing that can be evaluated objects to its steps.
    Runs,
    /// A probe contradicts it, a check fails or a parameter has no valid value.
    Declines,
    /// A step fails or cannot be evaluated.
    Fails,
    /// It has no steps, and hands the incident to an operator.
    Escalates,
}

impl Outcome {
    pub(super) const NAMES: &[&str] = &["runs", "declines", "fails", "escalates"];

    /// Returns its name in test files and output.
    pub fn as_str(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// The result of one probe, check or step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The probe supports the playbook.
    Matches,
    /// The probe contradicts the playbook.
    Contradicts,
    /// The probe has no result.
    Inconclusive,
    /// Its `when` is false.
    Skipped,
    /// The result depends on a host.
    NeedsHost,
    /// The check passes.
    Passes,
    /// The check or step fails.
    Fails,
    /// The step would run.
    Runs,
    /// The step would run if its `when`, which reads a result from the host, holds.
    MayRun,
}

impl Status {
    /// The statuses that a probe can have.
    pub(super) const OF_PROBES: &[&str] = &[
        "matches",
        "contradicts",
        "inconclusive",
        "skipped",
        "needs_host",
    ];

    /// Returns its name in test files and output.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Matches => "matches",
            Self::Contradicts => "contradicts",
            Self::Inconclusive => "inconclusive",
            Self::Skipped => "skipped",
            Self::NeedsHost => "needs_host",
            Self::Passes => "passes",
            Self::Fails => "fails",
            Self::Runs => "runs",
            Self::MayRun => "may_run",
        }
    }
}

/// One probe, check or step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Line {
    /// Its name.
    pub name: String,
    /// Its result.
    pub status: Status,
    /// Its action with the values filled in, or the reason for its status.
    pub detail: String,
    /// The values of the facts that it reads, by path. An absent one is null.
    pub facts: BTreeMap<String, Value>,
}

/// What a playbook would do in one case. The sections end where it would stop.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    /// The outcome.
    pub outcome: Outcome,
    /// The probe, check, step or parameter at which it declines or fails.
    pub because: Option<String>,
    /// The explanation of `because`.
    pub reason: Option<String>,
    /// Problems that do not change the outcome.
    pub warnings: Vec<String>,
    /// The resolved parameters.
    pub params: BTreeMap<String, Value>,
    /// The unit that facts and typed actions refer to.
    pub unit: Option<String>,
    /// The probes.
    pub probes: Vec<Line>,
    /// The pre-execution checks.
    pub checks: Vec<Line>,
    /// The steps.
    pub steps: Vec<Line>,
    /// The verifications. They are not evaluated, because the facts predate the steps.
    pub verification: Vec<Line>,
}

impl Report {
    /// Returns the steps that would or might run.
    pub fn planned_steps(&self) -> impl Iterator<Item = &Line> {
        let is_planned = |line: &&Line| matches!(line.status, Status::Runs | Status::MayRun);
        self.steps.iter().filter(is_planned)
    }
}
