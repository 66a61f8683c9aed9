//! The types of a parsed and validated playbook.

pub use crate::steps::Action;

use crate::expr::{Expr, Template};
use crate::fields::keywords;
use crate::requirements::STANDING;
use crate::steps::condition::ConditionStep;
use hale_model::{Digest, Direction, PlaybookName, Route};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// A playbook: when it applies, what it checks, does, verifies and undoes.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Playbook {
    /// Its name, unique in a library.
    pub name: PlaybookName,
    /// Semantic version.
    pub version: String,
    /// One line that says what it does. Not part of the digest.
    #[serde(skip)]
    pub summary: Option<String>,
    /// The built-in playbook that it inherits from. The digest covers what is inherited.
    #[serde(skip)]
    pub alias_of: Option<String>,
    /// The symptoms and the remediation. Ranking embeds and searches this text.
    pub description: String,
    /// Labels for search and filtering.
    pub tags: Vec<String>,
    /// Whether it is safe to run again. If not, it always needs approval.
    pub idempotent: bool,
    /// The services it is for; empty means the host itself or any service.
    pub services: Vec<String>,
    /// Compatible products. The playbook is matched for them but needs approval.
    pub aliases: Vec<String>,
    /// Phrases that identify similar incidents for which it must not run.
    pub not_when: Vec<String>,
    /// The series, events and log lines of a matching incident.
    pub signature: Signature,
    /// The highest automation level.
    pub max_route: Route,
    /// The scope that is leased during a run.
    pub scope: ScopeKind,
    /// The timeout of the whole run.
    pub max_duration: Duration,
    /// How thoroughly the playbook was tested.
    #[serde(skip_serializing_if = "Proof::is_unproven")]
    pub proof: Proof,
    /// Whether it is a built-in playbook that acts and that no test has run. Not part of the digest.
    #[serde(skip)]
    pub is_experimental: bool,
    /// Its group in the built-in library. Not part of the digest.
    #[serde(skip)]
    pub group: crate::Group,
    /// How much its steps can change. Like `reverses` and `measures`, this decides who may start a
    /// run and not what the run does, so it is not part of the digest.
    #[serde(skip)]
    pub impact: Impact,
    /// The kind of remedy, for ranking. Not part of the digest.
    #[serde(skip)]
    pub remedy: Remedy,
    /// The causes for which it is a candidate, instead of its text. Not part of the digest.
    #[serde(skip)]
    pub treats: Vec<hale_model::cause::Kind>,
    /// Whether it can be a candidate for an incident. Not part of the digest.
    #[serde(skip)]
    pub is_ranked: bool,
    /// The declared programs; see [`Self::requirements`]. They decide where it is offered and not
    /// what a run does, so they are not part of the digest.
    #[serde(skip)]
    pub requires: Vec<crate::Requirement>,
    /// Typed parameters.
    pub parameters: Vec<Parameter>,
    /// The settings that overlay the service's, for facts and typed actions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub target: Vec<(String, Template)>,
    /// Names that are accepted as parameters and ignored. Not part of the digest.
    #[serde(skip)]
    pub obsolete_parameters: Vec<String>,
    /// The probes that test, before a decision, whether it applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub diagnose: Vec<Probe>,
    /// The checks that must pass before the first step.
    pub pre_execution_checks: Vec<Step>,
    /// The remediation steps, in order.
    pub steps: Vec<Step>,
    /// The checks that must pass after the steps.
    pub verification: Vec<Step>,
    /// The rollback steps. They run in reverse order of the steps that they undo.
    pub rollback: Vec<Step>,
    /// Why nothing has to be undone, if `rollback` is empty.
    pub no_rollback_reason: Option<String>,
    /// The sources of the procedure.
    pub references: Vec<String>,
    /// The SHA-256 of the canonical JSON of the other fields and of a stated language version.
    #[serde(skip)]
    pub digest: Digest,
}

impl Playbook {
    /// Returns the pre-execution checks that read only the host's settings and the parameters. Their
    /// results do not depend on an incident, and a failure means that the playbook cannot run.
    pub fn standing_conditions(&self) -> impl Iterator<Item = (&Step, &Expr)> {
        self.pre_execution_checks.iter().filter_map(|step| {
            let Action::Condition(ConditionStep { condition }) = &step.action else {
                return None;
            };
            let paths = condition.paths();
            let mut roots = paths.iter().map(|path| path[0].as_str());
            let stands = !paths.is_empty() && roots.all(|root| STANDING.contains(&root));
            let counts = step.when.is_none() && step.fail_action != FailAction::Warn;
            (stands && counts).then_some((step, condition))
        })
    }
}

/// The series, events and log lines of a matching incident.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Signature {
    /// The anomalous series.
    pub series: Vec<SeriesPattern>,
    /// Events that Hale reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<crate::EventPattern>,
    /// Regular expressions (RE2 syntax, case-insensitive) over log templates and messages.
    pub logs: Vec<String>,
    /// The parts of a service whose change nominates the playbook, if evidence ties it to the fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<hale_model::change::Part>,
    /// The exhausted resources whose measured holder nominates the playbook.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<String>,
}

/// An anomalous series.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesPattern {
    /// A glob over the metric's path: `database.connections_*`.
    pub metric: String,
    /// The direction of the anomaly. `None` matches either.
    pub direction: Option<Direction>,
}

keywords! {
    /// How thoroughly the playbook was tested.
    #[derive(Default, PartialOrd, Ord, Deserialize)]
    pub enum Proof {
        /// It was only checked statically, so it needs approval until it has earned autonomy.
        #[default]
        Linted = "linted",
        /// A test runs it against the real fault, but does not prove it. It counts as linted, except
        /// that a built-in playbook is not experimental.
        Tested = "tested",
        /// A test caused the real fault in the real product and saw it resolved.
        Proven = "proven",
    }
}

impl Proof {
    /// Returns its name in responses, which only distinguish proven playbooks.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Linted | Self::Tested => "linted",
            Self::Proven => "proven",
        }
    }

    fn is_unproven(&self) -> bool {
        *self != Self::Proven
    }
}

/// How much a playbook or step can change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Impact {
    /// Restarts or reloads a failed service, frees space held by logs, caches and core dumps, ends
    /// idle stateless sessions, or retries a job that is safe to repeat.
    Routine,
    /// Anything else.
    #[default]
    Change,
}

impl Impact {
    /// Returns its name in playbooks and responses.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Routine => "routine",
            Self::Change => "change",
        }
    }
}

/// Marks playbooks that have the same effect as others, so that they do not compete in ranking.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Remedy {
    /// Restarts the incident's service, whatever the product.
    GenericRestart,
    /// Does part of what a restart does, such as resuming a process or flushing a cache.
    PartialRestart,
    /// Anything else.
    #[default]
    Other,
}

keywords! {
    /// The strength of a probe's evidence.
    #[derive(Default, PartialOrd, Ord)]
    pub enum Weight {
        /// The result makes the playbook more or less likely to apply.
        Weak = "weak",
        /// The result is nearly conclusive.
        #[default]
        Strong = "strong",
        /// Like `Strong`, and a match is the fault itself: no host without this fault matches.
        Decisive = "decisive",
    }
}

/// A read-only test of whether a playbook applies.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Probe {
    /// The check, which passes if the playbook applies.
    #[serde(flatten)]
    pub step: Step,
    /// The strength of a probe's evidence.
    pub weight: Weight,
    /// The `recheck` key: whether the condition can become true over time, as with a session that
    /// has not been idle long enough. Digests use this field name, and omit it if it is false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ripens: bool,
    /// Whether a match is a measurement of the fault on the system itself, independent of log text.
    #[serde(skip)]
    pub measures: bool,
}

/// The scope that is leased during a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ScopeKind {
    /// The whole host.
    Host,
    /// The incident's service on its host; the host where there is no service.
    Service,
    /// A cluster-wide name.
    Custom(String),
}

keywords! {
    /// The type of a parameter.
    pub enum ParameterType {
        /// An integer.
        Integer = "integer",
        /// A number.
        Number = "number",
        /// True or false.
        Boolean = "boolean",
        /// A string.
        Text = "text",
        /// A duration such as `90s` or `1h`. It evaluates to seconds.
        Duration = "duration",
        /// A list of strings.
        TextList = "text_list",
    }
}

/// A typed parameter of a playbook.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Parameter {
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: ParameterType,
    /// Its purpose.
    pub description: String,
    /// Its value unless something else is given.
    pub default: Option<Value>,
    /// An expression that supplies the value, such as `service.log_path`. It overrides the default.
    pub from: Option<Expr>,
    /// The minimum value; in seconds for a duration.
    pub min: Option<f64>,
    /// The maximum value; in seconds for a duration.
    pub max: Option<f64>,
    /// The allowed values.
    pub one_of: Vec<Value>,
    /// A regular expression that the whole string must match.
    pub pattern: Option<String>,
}

keywords! {
    /// What happens when a check or step fails.
    pub enum FailAction {
        /// Stop without undoing earlier steps.
        Abort = "abort",
        /// Retry until `max_wait` has passed, then abort.
        Wait = "wait",
        /// Undo the earlier steps.
        Rollback = "rollback",
        /// Stop and escalate to an operator.
        Escalate = "escalate",
        /// Record the failure and continue.
        Warn = "warn",
    }
}

/// One check or step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Step {
    /// Its name, unique within the playbook. Later steps read its result as `steps.NAME`.
    pub name: String,
    /// What it does or checks.
    pub action: Action,
    /// Its purpose.
    pub reason: Option<String>,
    /// A condition. The step is skipped unless it is true.
    pub when: Option<Expr>,
    /// A condition on `result`, in addition to those of its type.
    pub expect: Option<Expr>,
    /// The timeout of one attempt.
    pub timeout: Duration,
    /// What happens when it fails.
    pub fail_action: FailAction,
    /// The time limit for `fail_action: wait`.
    pub max_wait: Duration,
    /// The number of retries after a failure.
    pub retries: u32,
    /// The delay between attempts. A verification retries faster at first. Its delays add up to
    /// `retries` times this, and all its attempts take at most 3 times that sum.
    pub retry_delay: Duration,
    /// In verification: how long the check must pass continuously. The periods overlap: all checks
    /// pass once, in order, and are then polled in turn.
    pub hold: Duration,
    /// In rollback: the step that it undoes. Without one, it runs in every rollback.
    pub undoes: Option<String>,
    /// `change` marks a step of a `routine` playbook that is not routine.
    #[serde(skip)]
    pub impact: Option<Impact>,
    /// The withdrawal that it reverses, where its arguments do not show that.
    #[serde(skip)]
    pub reverses: Option<String>,
    /// The paths that it takes from log text or from files.
    #[serde(skip)]
    pub chosen_paths: Vec<crate::flow::origin::ChosenPath>,
}

impl Step {
    /// Returns an unconditional step with the default timeout and no retries.
    pub fn new(name: String, action: Action, fail_action: FailAction) -> Self {
        Self {
            name,
            action,
            reason: None,
            when: None,
            expect: None,
            timeout: Duration::from_secs(30),
            fail_action,
            max_wait: Duration::ZERO,
            retries: 0,
            retry_delay: Duration::from_secs(1),
            hold: Duration::ZERO,
            undoes: None,
            impact: None,
            reverses: None,
            chosen_paths: vec![],
        }
    }
}
