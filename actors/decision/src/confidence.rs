//! Computes the confidence in a match (calibrated similarity, history and recurrence) and applies
//! the gates that determine its route. The decision records every part.

mod gates;
pub(crate) mod last_resort;
mod measurement;

pub use gates::level_gate;
pub(crate) use gates::{doubts_the_match, forbids, out_of_steps, unsupported};
pub(crate) use measurement::readings;

use crate::catalogue::Entry;
use crate::ranking::{Candidate, Ranking, features};
use hale_model::decision::Citation;
use hale_model::learned::{Evidence, LEARNED_PLAYBOOK};
use hale_model::ledger::{History, Standing};
use hale_model::{Confidence, Decision, Incident, Match, Route, SeriesKey, Share};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Prior for a playbook that has never run: 9 of 10 runs verified.
const PRIOR: (f64, f64) = (9.0, 1.0);
/// Weight of the run history in the confidence.
const HISTORY_WEIGHT: f64 = 0.3;
/// Bonus for each earlier incident of the same kind, and its limit.
const RECURRENCE_BONUS: f64 = 0.005;
const MAX_RECURRENCE_BONUS: f64 = 0.02;
/// Limit on the matches that a decision lists.
const MAX_MATCHES: usize = 5;
/// Limit on the further candidates that a decision lists because they lack programs.
const MAX_UNAVAILABLE: usize = 2;

/// Confidence thresholds and other limits on a decision's route.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Policy {
    /// Minimum confidence for an unattended run.
    pub execute: f64,
    /// Minimum confidence for an approval request.
    pub ask: f64,
    /// Minimum lead of the first candidate's share over the second's.
    pub lead: f64,
    /// The highest permitted route, regardless of the playbook's own limit.
    pub max_route: Route,
    /// The reason for `max_route`: the earned or configured level.
    pub level: String,
    /// The same in plain words, for a message.
    pub restriction: Option<String>,
    /// Number of similar incidents in 30 days after which runs need approval. 0 disables the limit.
    pub root_cause_after: u32,
    /// Whether such a fault is still fixed unattended.
    #[serde(default)]
    pub fixes_recurring: bool,
    /// Whether the playbook is a built-in extended repair.
    #[serde(default)]
    pub is_extended_repair: bool,
    /// Baseline age, in seconds, that a deviation needs to start a run on its own.
    pub learn_first_seconds: u64,
    /// The reason for the cluster's freeze, if it is frozen.
    pub frozen: Option<String>,
    /// Whether the playbook runs unattended only if the fault was measured, as built-in ones do.
    pub needs_measurement: bool,
    /// The incident's series with data that was pushed without a token, and neither by root nor by
    /// the service's account.
    pub unverified: BTreeSet<SeriesKey>,
    /// Whether the service has health checks and all of them pass.
    pub checks_pass: bool,
    /// The playbook's standing approvals that apply on this host.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub standing: Vec<Standing>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            execute: 0.90,
            ask: 0.70,
            lead: 0.20,
            max_route: Route::Execute,
            level: String::new(),
            restriction: None,
            root_cause_after: 10,
            fixes_recurring: false,
            is_extended_repair: false,
            learn_first_seconds: 600,
            frozen: None,
            needs_measurement: false,
            unverified: BTreeSet::new(),
            checks_pass: false,
            standing: vec![],
        }
    }
}

/// Estimates how many successes the playbook caused, by discounting the rate at which the fault
/// resolves without intervention.
fn attributed_successes(history: &History) -> f64 {
    let (successes, failures) = (history.succeeded as f64, history.failed as f64);
    let self_resolved = history.went_away as f64;
    match self_resolved {
        0.0 => successes,
        _ => successes * (1.0 - self_resolved / (self_resolved + successes + failures)),
    }
}

/// Computes the parts of the confidence in a match. The history part is 0 without a history, and
/// recurrence alone never lifts the total over a threshold.
pub fn confidence(
    similarity: f64,
    history: History,
    recurrence_30d: u32,
    policy: &Policy,
) -> Confidence {
    let failures = history.failed as f64;
    let successes = attributed_successes(&history);
    let prior_mean = PRIOR.0 / (PRIOR.0 + PRIOR.1);
    // The mean of a Beta posterior, against the mean of its prior.
    let mean = (PRIOR.0 + successes) / (PRIOR.0 + PRIOR.1 + successes + failures);
    let history = (mean - prior_mean) * HISTORY_WEIGHT;
    let base = (similarity + history).clamp(0.0, 1.0);
    let bonus = (f64::from(recurrence_30d) * RECURRENCE_BONUS).min(MAX_RECURRENCE_BONUS);
    let next = [policy.ask, policy.execute]
        .into_iter()
        .find(|t| *t > base)
        .unwrap_or(1.0);
    // Stay just below the next threshold.
    let headroom = if next < 1.0 {
        next - 1e-4 - base
    } else {
        1.0 - base
    };
    let recurrence = bonus.min(headroom).max(0.0);
    Confidence {
        similarity,
        history,
        recurrence,
        total: (base + recurrence).clamp(0.0, 1.0),
    }
}

/// How the probes of a decision ran. Later variants give less information.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ProbeStatus {
    /// No probes were needed.
    #[default]
    NotNeeded,
    /// Probes ran, with or without a shared lease.
    Ran(Share),
    /// The probes timed out.
    TimedOut,
}

/// The input of the gates.
#[derive(Debug, Clone, Copy)]
pub struct GateInput<'a> {
    /// The incident.
    pub incident: &'a Incident,
    /// The text that was embedded.
    pub text: &'a str,
    /// The search result.
    pub ranking: &'a Ranking,
    /// How the probes ran; of several rounds, the least informative.
    pub probe_status: &'a ProbeStatus,
    /// The entries that the candidates refer to.
    pub entries: &'a [Entry],
    /// Verified outcomes of the first playbook on the incident's service.
    pub history: History,
    /// The applicable policy.
    pub policy: &'a Policy,
}

/// Builds the decision: matches, confidence, gates and the resulting route.
pub fn route(input: &GateInput<'_>) -> Decision {
    let similarity = input.ranking.similarity_of_first(true);
    let confidence = confidence(
        similarity,
        input.history,
        input.incident.recurrence_30d,
        input.policy,
    );
    let gates = gates::pass(input, &confidence);
    let matches: Vec<Match> = recorded(input.ranking)
        .enumerate()
        .map(|(i, candidate)| {
            let share = candidate.probability.min(similarity);
            matched(
                &input.entries[candidate.entry],
                candidate,
                if i == 0 { similarity } else { share },
            )
        })
        .collect();

    let mut decision = Decision {
        incident: input.incident.id.clone(),
        at: input.incident.updated_at,
        text: input.text.to_owned(),
        read_by: match input.ranking.nomination {
            Some(_) => "measurement (no model)".to_owned(),
            None => input.ranking.stage.reader().to_owned(),
        },
        rationale: String::new(),
        matches,
        confidence,
        route: Route::Escalate,
        gates,
        guard_gates: vec![],
        grounds: None,
        remarks: vec![],
        standing: None,
        took_us: 0,
    };
    decision.settle();
    decision
}

/// Cites the standing approval of the chosen remedy. A learned fix needs one to run unattended.
pub(crate) fn apply_standing(decision: &mut Decision, incident: &Incident, policy: &Policy) {
    let Some(playbook) = decision.chosen().map(|chosen| chosen.playbook.clone()) else {
        return;
    };
    let actions = incident.actions_of(&playbook);
    let is_same_outage = |one: &Standing| one.terms.evidence.explains(&Evidence::of(incident));
    let covering = policy
        .standing
        .iter()
        .filter(|one| one.terms.actions == actions);
    match covering.max_by_key(|one| is_same_outage(one)) {
        Some(standing) => decision.cite(Citation {
            id: standing.id.clone(),
            by: standing.by(),
            is_same_outage: is_same_outage(standing),
        }),
        None if playbook.as_str() == LEARNED_PLAYBOOK => decision.object(gates::learned()),
        None => {}
    }
}

/// Returns the best candidates, then those that fell behind them only because programs are missing.
fn recorded(ranking: &Ranking) -> impl Iterator<Item = &Candidate> {
    let all = &ranking.playbooks;
    let (best, rest) = all.split_at(all.len().min(MAX_MATCHES));
    let lacks_programs = |k: &&Candidate| k.lacks_only_programs(&best[0], ranking.stage);
    let unavailable = rest.iter().filter(lacks_programs).take(MAX_UNAVAILABLE);
    best.iter().chain(unavailable)
}

/// Returns whether a playbook matches but needs approval because the incident keeps recurring.
pub fn asks_for_the_cause(decision: &Decision, incident: &Incident, limit: u32) -> bool {
    let is_recurring = limit > 0 && incident.recurrence_30d >= limit;
    is_recurring && decision.route > Route::Escalate && !decision.is_last_resort()
}

/// Returns whether log lines read like a known fault that nothing measured confirms, while the
/// service's health checks pass. A client can cause that with the text of a request.
pub fn is_contradicted(input: &GateInput<'_>) -> bool {
    let is_imitated = input.ranking.playbooks.iter().any(|c| c.evidence.logs > 0);
    let policy = input.policy;
    policy.needs_measurement
        && policy.checks_pass
        && is_imitated
        // A series from a collector without a token starts no run, but is reason enough to notify.
        && policy.unverified.is_empty()
        && measurement::measurement(input).is_none()
}

/// Returns whether no playbook matches, or the host's evidence does not confirm the best match.
pub fn is_a_guess(decision: &Decision) -> bool {
    let mut failed_gates = decision.gates.iter().filter(|g| !g.passed);
    decision.route == Route::Escalate
        || failed_gates.any(|g| [gates::EVIDENCE, gates::DIAGNOSIS].contains(&&*g.name))
}

fn matched(entry: &Entry, candidate: &Candidate, similarity: f64) -> Match {
    let named = features::NAMES.iter().zip(candidate.features);
    let text = named
        .filter(|(_, v)| *v != 0.0)
        .map(|(n, v)| ((*n).to_owned(), v));
    let e = candidate.evidence;
    let evidence = [
        ("evidence_series", f64::from(e.series)),
        ("evidence_logs", f64::from(e.logs)),
        ("evidence_service", f64::from(u8::from(e.service))),
        ("evidence_consumer", f64::from(u8::from(e.consumer))),
        ("evidence_probes", e.probes),
        ("share", candidate.probability),
    ];
    let evidence = evidence
        .into_iter()
        .filter(|(_, v)| *v != 0.0)
        .map(|(n, v)| (n.to_owned(), v));
    let features: BTreeMap<String, f64> = text.chain(evidence).collect();
    Match {
        playbook: entry.name.clone(),
        version: entry.version.clone(),
        similarity,
        features,
        findings: candidate.findings.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn without_a_history_nothing_is_added() {
        let c = confidence(0.8, History::default(), 0, &Policy::default());
        assert_eq!((c.history, c.recurrence, c.total), (0.0, 0.0, 0.8));
    }

    #[test]
    fn failures_take_more_away_than_successes_add() {
        let with = |succeeded, failed| {
            let history = History {
                succeeded,
                failed,
                ..History::default()
            };
            confidence(0.9, history, 0, &Policy::default()).history
        };
        assert!(with(20, 0) > 0.0 && with(0, 3) < 0.0);
        assert!(with(3, 0) < -with(0, 3));
    }

    #[test]
    fn successes_count_less_if_the_fault_often_resolves_itself() {
        let with = |went_away| {
            let history = History {
                succeeded: 10,
                went_away,
                ..History::default()
            };
            confidence(0.9, history, 0, &Policy::default()).history
        };
        assert!(with(0) > with(5) && with(5) > with(50) && with(50) >= 0.0);
    }

    #[test]
    fn a_confidence_below_a_threshold_is_shown_below_it() {
        let shown = [0.8999, 0.9, 0.29, 0.9969].map(hale_model::decision::format_confidence);
        assert_eq!(shown, ["0.89", "0.90", "0.29", "1.00"]);
    }

    proptest! {
        #[test]
        fn recurrence_never_lifts_over_a_threshold_by_itself(similarity in 0.0f64..1.0, n in 0u32..1000) {
            let policy = Policy::default();
            let (with, without) = (
                confidence(similarity, History::default(), n, &policy),
                confidence(similarity, History::default(), 0, &policy),
            );
            prop_assert!(with.recurrence <= 0.02 + 1e-12);
            for threshold in [policy.ask, policy.execute] {
                prop_assert_eq!(with.total >= threshold, without.total >= threshold);
            }
        }

        #[test]
        fn the_total_is_a_probability(s in 0.0f64..=1.0, ok in 0u64..1000, bad in 0u64..1000, n: u32) {
            let history = History { succeeded: ok, failed: bad, went_away: u64::from(n), ..History::default() };
            let c = confidence(s, history, n, &Policy::default());
            prop_assert!((0.0..=1.0).contains(&c.total));
        }
    }
}
