//! The result of matching an incident to playbooks: candidates, confidence, gates and route.

mod rationale;
mod standing;
mod step;
pub use standing::{Citation, LEARNED_GATE};
pub use step::{MAX_STEPS, Step, StepResult};

use crate::id::{Fence, IncidentId, PlaybookName};
use crate::schema::Optional;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The automation level for an incident.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Route {
    /// Escalate to an operator; no playbook matches well enough.
    Escalate,
    /// Request approval before running the playbook.
    Ask,
    /// Run the playbook unattended.
    Execute,
}

impl Route {
    /// Returns the serialized name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Escalate => "escalate",
            Self::Ask => "ask",
            Self::Execute => "execute",
        }
    }
}

/// A candidate playbook and its score.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Match {
    /// The playbook's name.
    pub playbook: PlaybookName,
    /// The playbook's semantic version.
    pub version: String,
    /// The calibrated probability that this is the right playbook.
    #[schemars(range(min = 0, max = 1))]
    pub similarity: f64,
    /// The components of the similarity by name, such as `dense`, `lexical`, `metric` and
    /// `service`.
    pub features: BTreeMap<String, f64>,
    /// The results of the playbook's diagnostic probes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
}

/// The result of a diagnostic probe, which supports or contradicts a playbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ProbeFinding")]
pub struct Finding {
    /// The probe's name.
    pub probe: String,
    /// The probe result: whether the playbook's condition is present. Null if inconclusive.
    pub found: Option<bool>,
    /// Whether the result is close to conclusive.
    pub is_strong: bool,
    /// Whether the result prevents the playbook from running on this host.
    #[serde(default)]
    pub rules_out: bool,
    /// Whether the probe was inconclusive because it timed out.
    #[serde(default)]
    pub timed_out: bool,
    /// The probe output.
    pub saw: String,
    /// The values that the probe read from the facts, by path, such as `unit.state`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub facts: BTreeMap<String, serde_json::Value>,
    /// The probe's duration in milliseconds.
    pub took_ms: u64,
}

impl Finding {
    /// The `probe` of a finding that a required program is missing or too old.
    pub const REQUIREMENTS: &str = "default:requirements";

    /// Returns whether it reports that a required program is missing or too old.
    pub fn is_unmet_requirement(&self) -> bool {
        self.probe == Self::REQUIREMENTS
    }
}

/// The probe results of several playbooks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeResults {
    /// The results by playbook.
    pub found: Vec<(PlaybookName, Vec<Finding>)>,
    /// Whether runs were excluded while the probes ran; `None` if no probe ran.
    pub share: Option<Share>,
}

/// Takes the results so far and the playbook of each pending probe.
type IsEnough = dyn Fn(&[(PlaybookName, Vec<Finding>)], &[PlaybookName]) -> bool + Send + Sync;

/// Decides from partial probe results whether the pending probes can be skipped.
#[derive(Clone)]
pub struct EarlyStop(Arc<IsEnough>);

impl EarlyStop {
    /// Wraps a predicate that takes the results so far and the playbook of each pending probe.
    pub fn new(
        is_enough: impl Fn(&[(PlaybookName, Vec<Finding>)], &[PlaybookName]) -> bool
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self(Arc::new(is_enough))
    }

    /// Returns whether the pending probes can be skipped.
    pub fn is_enough(&self, found: &[(PlaybookName, Vec<Finding>)], open: &[PlaybookName]) -> bool {
        (self.0)(found, open)
    }
}

impl fmt::Debug for EarlyStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EarlyStop")
    }
}

/// Whether executions were excluded while probes ran. A greater value is a weaker guarantee.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Share {
    /// A shared lease was held. Only the recordings of earlier releases have this.
    Held(Fence),
    /// The node's own lock was held.
    Local,
    /// Nothing was held, for this reason.
    Without(String),
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Held(fence) => write!(f, "under shared lease {fence}"),
            Self::Local => f.write_str("under a local lock"),
            Self::Without(why) => write!(f, "without a lock: {why}"),
        }
    }
}

/// The components of the confidence score.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
pub struct Confidence {
    /// The best match's similarity.
    pub similarity: f64,
    /// The adjustment for verified outcomes of this playbook on this service.
    pub history: f64,
    /// The bonus for a recurring incident, at most 0.02.
    pub recurrence: f64,
    /// The sum of the components, clamped to the range 0 to 1.
    #[schemars(range(min = 0, max = 1))]
    pub total: f64,
}

/// A condition for automation, with its observed and required values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Gate {
    /// The gate's name, such as `confidence`, `idempotent`, `runner_up` or `frozen`. `person` fails
    /// if an escalation-only class matches better; `known_long_enough` passes once baseline warm-up
    /// is complete.
    pub name: String,
    /// Whether the gate allows the next higher automation level.
    pub passed: bool,
    /// The observed value.
    pub value: String,
    /// The required value.
    pub needed: String,
    /// The change that would reverse this gate's result.
    pub flip: String,
    /// What a failure of the gate means for the plan. Absent if it passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<Box<Objection>>,
}

/// The most that Hale may do despite an objection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ObjectionLimit")]
pub enum Limit {
    /// Request approval.
    Ask,
    /// Decide again later.
    Wait,
    /// Leave this playbook to an operator.
    Escalate,
}

impl Limit {
    /// Returns the limit that leaves a route, or none for an unattended run.
    pub fn to(route: Route) -> Option<Self> {
        match route {
            Route::Execute => None,
            Route::Ask => Some(Self::Ask),
            Route::Escalate => Some(Self::Escalate),
        }
    }

    /// Returns the route that remains.
    pub fn route(self) -> Route {
        match self {
            Self::Ask => Route::Ask,
            Self::Wait | Self::Escalate => Route::Escalate,
        }
    }
}

/// The consequence of a failed gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Objection {
    /// What Hale may still do.
    pub limit: Limit,
    /// The reason in plain words, if the gate's name and value do not give it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When it ends by itself, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// What distinguishes it from the other objections of its gate, if anything does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<ObjectionKind>,
}

/// A kind of objection that messages treat in their own way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ObjectionKind {
    /// The service is overloaded, and still completes requests.
    Overload,
    /// The service's `auto_revert = true` would waive it.
    Waivable,
    /// A kind that a later release has added.
    #[serde(other)]
    Unknown,
}

impl From<Limit> for Box<Objection> {
    fn from(limit: Limit) -> Self {
        Self::new(Objection {
            limit,
            reason: None,
            until: None,
            kind: None,
        })
    }
}

/// What a choice rested on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Grounds {
    /// The cause at the time of the decision.
    pub cause: Option<String>,
    /// Whether the host does not confirm that cause.
    pub is_hint: bool,
    /// The playbooks that were chosen earlier and did not resolve the incident.
    pub tried: Vec<PlaybookName>,
    /// Why the playbooks that only text had suggested are not offered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set_aside: Vec<String>,
    /// The earlier runs for this outage, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// The number of the row of the policy's table that has the chosen playbook, from 1.
    pub place: Option<u8>,
    /// The fault that this row is for. Absent in the decisions of releases up to 0.12.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
}

impl Gate {
    /// Returns the gate with this kind of objection.
    #[must_use]
    pub fn of_kind(mut self, kind: ObjectionKind) -> Self {
        if let Some(objection) = &mut self.objection {
            objection.kind = Some(kind);
        }
        self
    }

    /// Returns whether it has this kind of objection.
    pub fn is(&self, kind: ObjectionKind) -> bool {
        self.objection.iter().any(|o| o.kind == Some(kind))
    }

    /// Returns whether this gate keeps even the top candidate from being proposed.
    pub fn rejects_match(&self) -> bool {
        let judges_match = ["confidence_to_ask", SUPPORT_GATE].contains(&self.name.as_str());
        judges_match && !self.passed || self.is_refusal()
    }

    /// Returns whether it says that a check or guard would refuse the plan, even with approval.
    pub fn is_refusal(&self) -> bool {
        [CHECKS_GATE, GUARDS_GATE].contains(&self.name.as_str()) && !self.passed
    }

    /// Returns the highest route that it allows. In the decisions of earlier releases, a failed gate
    /// has no objection.
    fn route(&self) -> Route {
        match &self.objection {
            Some(objection) => objection.limit.route(),
            None if self.passed => Route::Execute,
            None => Route::Ask,
        }
    }
}

/// The name of the gate that a maintenance window closes.
pub const MAINTENANCE_GATE: &str = "maintenance";
/// The gate that fails while a service waits for the repair of a dependency.
pub const DEPENDENCY_GATE: &str = "dependency";

/// The name of the gate that fails if the host does not support a playbook that matches the text.
pub const SUPPORT_GATE: &str = "support";

/// The name of the gate that says which measurement chose the playbook.
pub const NOMINATED_GATE: &str = "nominated";

/// The name of the gate that marks a restart as offered only because nothing else applies.
pub const LAST_RESORT_GATE: &str = "last_resort";

/// The name of the gate that fails if a plan would reverse a deliberate act.
pub const WITHDRAWAL_GATE: &str = "withdrawal";

/// The name of the gate that fails if a plan does not apply, for example because a check declines.
pub const CHECKS_GATE: &str = "checks";

/// The name of the gate that fails if a check or guard refuses a plan and calls for an operator.
pub const GUARDS_GATE: &str = "guards";

/// The name of the gate that fails while a restore only waits for the author of the change.
pub const REST_GATE: &str = "restore_rest";

/// The name of the gate that fails if a change would interrupt an overloaded service.
pub const OVERLOAD_GATE: &str = "overload";

/// The name of the gate that fails while traces blame a dependency of the service.
pub const DOWNSTREAM_GATE: &str = "downstream";

/// The name of the gate that fails while the team has not consented to a restart.
pub const CONSENT_GATE: &str = "consent";

/// The gates that can pass by themselves. Consent begins when the team's check fails.
pub const CLEARING_GATES: [&str; 3] = [REST_GATE, DOWNSTREAM_GATE, CONSENT_GATE];

/// Returns whether a decision's best match is good enough to be shown as the incident's playbook.
pub fn is_match(route: Route, gates: &[Gate]) -> bool {
    let reached_threshold = |gate: &Gate| gate.name == "confidence_to_ask" && gate.passed;
    let is_rejected = gates.iter().any(Gate::rejects_match);
    route != Route::Escalate || gates.iter().any(reached_threshold) && !is_rejected
}

/// Rounds a confidence down to 2 decimals, so that a value below a threshold never appears to
/// reach it. Only a value that is nearly 1 rounds up.
pub fn round_confidence(confidence: f64) -> f64 {
    if confidence >= 0.995 {
        return 1.0;
    }
    // The addend keeps 0.29, which is 28.999… hundredths in binary, from becoming 0.28.
    (confidence * 100.0 + 1e-6).floor() / 100.0
}

/// Formats a confidence as [`round_confidence`] rounds it.
pub fn format_confidence(confidence: f64) -> String {
    format!("{:.2}", round_confidence(confidence))
}

/// The chosen playbook with a calibrated confidence and an automation level.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(transform = Optional(vec!["read_by"]))]
pub struct Decision {
    /// The incident's ID.
    pub incident: IncidentId,
    /// The time of the decision.
    pub at: Timestamp,
    /// The incident description that was used for matching.
    pub text: String,
    /// The model used for matching, and the reason if it replaced the configured embeddings
    /// endpoint.
    #[serde(default)]
    pub read_by: String,
    /// The top-ranked candidates, best first.
    #[schemars(length(max = 5))]
    pub matches: Vec<Match>,
    /// The confidence in the first candidate.
    pub confidence: Confidence,
    /// The automation level.
    pub route: Route,
    /// The reason for the decision, in one sentence.
    pub rationale: String,
    /// The conditions that were evaluated.
    pub gates: Vec<Gate>,
    /// The names of the gates that the checks and guards of the plan have added.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guard_gates: Vec<String>,
    /// What a person should know besides the gates: a run that did not help, or a plan that cannot
    /// be offered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// What the choice rested on. Absent in the decisions of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grounds: Option<Grounds>,
    /// The standing approval that covers the chosen playbook.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<Box<Citation>>,
    /// The time from the incident to this decision, in microseconds.
    pub took_us: u64,
}

impl Decision {
    /// Returns whether it starts nothing because a dependency must recover first.
    pub fn awaits_dependency(&self) -> bool {
        self.gate(DEPENDENCY_GATE).is_some()
    }

    /// Returns the best candidate, if there is one.
    pub fn chosen(&self) -> Option<&Match> {
        self.matches.first()
    }

    /// Returns the earlier runs for the same outage, oldest first.
    pub fn earlier_steps(&self) -> &[Step] {
        self.grounds.as_ref().map_or(&[], |grounds| &grounds.steps)
    }

    /// Returns the facts that the candidates' probes read. A better candidate's value wins.
    pub fn facts(&self) -> BTreeMap<&str, &serde_json::Value> {
        let findings = self.matches.iter().rev().flat_map(|m| &m.findings);
        let facts = findings.flat_map(|finding| &finding.facts);
        facts.map(|(path, value)| (path.as_str(), value)).collect()
    }

    /// Returns why guards required approval.
    pub fn guard_reasons(&self) -> impl Iterator<Item = &str> {
        let failed = self.gates.iter().filter(|gate| !gate.passed);
        failed
            .filter(|gate| self.guard_gates.contains(&gate.name))
            .map(|gate| gate.value.as_str())
    }

    /// Returns whether the top candidate is too poor a match to be proposed.
    pub fn is_poor_match(&self) -> bool {
        self.gates.iter().any(Gate::rejects_match)
    }

    /// Returns the best match, if it reached the approval threshold. A poor match is never shown.
    pub fn proposed(&self) -> Option<&PlaybookName> {
        let best = &self.chosen()?.playbook;
        is_match(self.route, &self.gates).then_some(best)
    }

    /// Returns the gate with this name, if it was evaluated.
    pub fn gate(&self, name: &str) -> Option<&Gate> {
        self.gates.iter().find(|gate| gate.name == name)
    }

    /// Returns whether it offers a restart only because nothing else applies.
    pub fn is_last_resort(&self) -> bool {
        self.gate(LAST_RESORT_GATE).is_some()
    }

    /// Returns whether a maintenance window holds the decision. It must then start nothing.
    pub fn is_held(&self) -> bool {
        let holds = |gate: &Gate| gate.name == MAINTENANCE_GATE && !gate.passed;
        self.gates.iter().any(holds)
    }

    /// Returns the failed gates that explain the route. For a poor match that is only the
    /// confidence, because the other gates judge an unrelated playbook.
    pub fn blocking_gates(&self) -> impl Iterator<Item = &Gate> {
        let is_poor_match = self.is_poor_match();
        let failed = self.gates.iter().filter(|gate| !gate.passed);
        failed.filter(move |gate| !is_poor_match || gate.rejects_match())
    }

    /// Returns the gate with which a check or guard has refused the plan.
    pub fn refusal(&self) -> Option<&Gate> {
        self.gates.iter().find(|gate| gate.is_refusal())
    }

    /// Returns whether it needs approval only for reasons that can pass by themselves.
    pub fn may_clear(&self) -> bool {
        let mut failed = self.gates.iter().filter(|gate| !gate.passed).peekable();
        let can_pass = |gate: &Gate| CLEARING_GATES.contains(&gate.name.as_str());
        failed.peek().is_some() && failed.all(can_pass)
    }

    /// Returns the end of the last objection whose end is known.
    pub fn clears_at(&self) -> Option<Timestamp> {
        let objections = self.gates.iter().filter_map(|gate| gate.objection.as_ref());
        objections.filter_map(|objection| objection.until).max()
    }

    /// Adds the failed gates with which the plan's checks and guards have answered.
    pub fn assessed(&mut self, gates: impl IntoIterator<Item = Gate>) {
        for gate in gates {
            if !self.guard_gates.contains(&gate.name) {
                self.guard_gates.push(gate.name.clone());
            }
            self.object(gate);
        }
    }

    /// Adds a failed gate, in place of those of its name that allow more. It never raises the route.
    pub fn object(&mut self, gate: Gate) {
        let is_replaced = |known: &Gate| known.name == gate.name && known.route() > gate.route();
        self.gates
            .retain(|known| *known != gate && !is_replaced(known));
        self.gates.push(gate);
        self.settle();
    }

    /// Sets the route to the highest that every gate allows, and words the rationale. Nothing else
    /// assigns a route.
    pub fn settle(&mut self) {
        let lowest = self.gates.iter().map(Gate::route).min();
        self.route = lowest.unwrap_or(Route::Execute);
        self.rationale = rationale::of(self);
    }

    /// Says why the plan is not offered, if a check or guard has refused it.
    pub fn refusal_clause(&self) -> Option<String> {
        let reason = self.refusal()?.value.trim_end_matches('.');
        let subject = match self.is_last_resort() {
            true => "a restart",
            false => self.chosen()?.playbook.as_str(),
        };
        Some(format!("{subject} is not offered: {reason}"))
    }
}

#[cfg(test)]
mod tests;
