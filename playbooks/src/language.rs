//! A playbook as it runs: every field settled and valid. Parsing and linting make these.

pub use crate::steps::Action;

use crate::expr::{Expr, Template};
use crate::fields::keywords;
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
    /// What trouble it is for and what it does: this is embedded and searched.
    pub description: String,
    /// For people and for filters.
    pub tags: Vec<String>,
    /// Whether it may run again without harm. If not, it always asks.
    pub idempotent: bool,
    /// The services it is for; empty means the host itself or any service.
    pub services: Vec<String>,
    /// Other products that speak the same language: found by it, but then it asks.
    pub aliases: Vec<String>,
    /// Words of trouble that look alike and must not be treated with it.
    pub not_when: Vec<String>,
    /// What an incident that it fits looks like.
    pub signature: Signature,
    /// The most it may do unattended.
    pub max_route: Route,
    /// What is leased while it runs.
    pub scope: ScopeKind,
    /// The longest a whole run may take.
    pub max_duration: Duration,
    /// How far it is proven.
    #[serde(skip_serializing_if = "Proof::is_linted")]
    pub proof: Proof,
    /// How much its steps can change. Like `reverses` and `measures`, this decides who may start a
    /// run and not what the run does, so it is not part of the digest.
    #[serde(skip)]
    pub impact: Impact,
    /// The kind of remedy, for ranking. Not part of the digest.
    #[serde(skip)]
    pub remedy: Remedy,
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
    /// What is looked at on the host, before anything is decided, to tell whether it fits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub diagnose: Vec<Probe>,
    /// What must hold before anything is touched.
    pub pre_execution_checks: Vec<Step>,
    /// What is done, in order.
    pub steps: Vec<Step>,
    /// What must hold afterwards.
    pub verification: Vec<Step>,
    /// What undoes the steps: each names the step it undoes; run in reverse order of what was done.
    pub rollback: Vec<Step>,
    /// Why nothing has to be undone, if `rollback` is empty.
    pub no_rollback_reason: Option<String>,
    /// Where the procedure comes from.
    pub references: Vec<String>,
    /// SHA-256 of the playbook's canonical JSON, without this field.
    #[serde(skip)]
    pub digest: Digest,
}

impl Playbook {
    /// Checks before the run that ask of the host, its service and the parameters alone: they hold or
    /// fail before anything has happened, and where one fails the playbook can't run at all.
    pub fn standing_conditions(&self) -> impl Iterator<Item = (&Step, &Expr)> {
        const STANDING: [&str; 4] = ["service", "target", "params", "tags"];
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

/// What an incident that a playbook fits looks like.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Signature {
    /// Series that move, and which way.
    pub series: Vec<SeriesPattern>,
    /// Events that Hale reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<crate::EventPattern>,
    /// Regular expressions (RE2 syntax, case-insensitive) over log templates and messages.
    pub logs: Vec<String>,
}

/// A series that moves.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesPattern {
    /// A glob over the metric's path: `database.connections_*`.
    pub metric: String,
    /// Which way; none means either.
    pub direction: Option<Direction>,
}

keywords! {
    /// How far a playbook is proven.
    #[derive(Default, PartialOrd, Ord, Deserialize)]
    pub enum Proof {
        /// Its text was checked, no more: it asks until it has earned more.
        #[default]
        Linted = "linted",
        /// A test caused the real fault on the real part and saw it resolved.
        Proven = "proven",
    }
}

impl Proof {
    /// Its name in a playbook and in answers.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Linted => "linted",
            Self::Proven => "proven",
        }
    }

    fn is_linted(&self) -> bool {
        *self == Self::Linted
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
    /// How much a probe's finding says.
    #[derive(Default, PartialOrd, Ord)]
    pub enum Weight {
        /// It is likelier one way than the other.
        Weak = "weak",
        /// It all but settles it.
        #[default]
        Strong = "strong",
        /// As strong, and what it finds is the fault itself: no healthy host shows it, nor one with another fault.
        Decisive = "decisive",
    }
}

/// A look at the host that tells whether a playbook fits: it changes nothing.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Probe {
    /// What is looked at, and what is found if the playbook fits.
    #[serde(flatten)]
    pub step: Step,
    /// How much it says.
    pub weight: Weight,
    /// The `recheck` key: whether the condition can become true over time, as with a session that
    /// has not been idle long enough. Digests use this field name, and omit it if it is false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ripens: bool,
    /// Whether a match is a measurement of the fault on the system itself, independent of log text.
    #[serde(skip)]
    pub measures: bool,
}

/// What is leased while a playbook runs.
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
        /// A whole number.
        Integer = "integer",
        /// A number.
        Number = "number",
        /// True or false.
        Boolean = "boolean",
        /// A text.
        Text = "text",
        /// A text like `90s`, `1h`; as a value: seconds.
        Duration = "duration",
        /// A list of texts.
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
    /// What it is for.
    pub description: String,
    /// Its value unless something else is given.
    pub default: Option<Value>,
    /// Where its value comes from in the incident's context, tried before the default:
    /// `incident.labels.mount`, `service.log_path`.
    pub from: Option<Expr>,
    /// The least it may be (numbers, seconds).
    pub min: Option<f64>,
    /// The most it may be (numbers, seconds).
    pub max: Option<f64>,
    /// The values it may have.
    pub one_of: Vec<Value>,
    /// A regular expression a text must match as a whole.
    pub pattern: Option<String>,
}

keywords! {
    /// What happens when a check or step fails.
    pub enum FailAction {
        /// Stop; what was done stays as it is (in a pre-check: nothing was).
        Abort = "abort",
        /// Try again until `max_wait` has passed, then abort.
        Wait = "wait",
        /// Undo what was done.
        Rollback = "rollback",
        /// Stop and hand over to a human.
        Escalate = "escalate",
        /// Note it and go on.
        Warn = "warn",
    }
}

/// One check or step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Step {
    /// Its name, unique within the playbook; its result is `steps.NAME` for what comes later.
    pub name: String,
    /// What it does or checks.
    pub action: Action,
    /// Why it is there.
    pub reason: Option<String>,
    /// Skipped unless this holds.
    pub when: Option<Expr>,
    /// What must hold of its `result`, beyond what its type demands.
    pub expect: Option<Expr>,
    /// The longest one attempt may take.
    pub timeout: Duration,
    /// What happens when it fails.
    pub fail_action: FailAction,
    /// How long `wait` tries at most.
    pub max_wait: Duration,
    /// How often it is tried again after a failure, within its own bounds.
    pub retries: u32,
    /// The time between attempts. Verifications are looked at sooner at first, and more often: their pauses
    /// together last as long as this, `retries` times, and all attempts three times as long at most.
    pub retry_delay: Duration,
    /// In verification: it must hold this long without a break. Verifications hold together: all
    /// pass once, in their order, then they are looked at in turn.
    pub hold: Duration,
    /// In rollback: the step it undoes. None: it runs whenever anything is undone.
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
    pub(crate) fn new(name: String, action: Action, fail_action: FailAction) -> Self {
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
