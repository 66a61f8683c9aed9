//! Chooses the remedy of one evaluation: it measures, goes through the [`table`], and takes the first
//! playbook that its probes, gates, checks and guards let pass.
//!
//! It performs no I/O and reads no clock: all that it learns comes from an [`Observer`]. The functions
//! are `async` only so that they can pause for an answer, and need no runtime.

mod candidates;
mod exclusions;
pub(crate) mod search;
mod situation;
pub mod table;

use crate::catalogue::Entry;
use crate::confidence::{self, Policy, ProbeStatus};
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, focus};
use crate::schedule::{Attempts, Decided, RecheckState};
use exclusions::Exclusions;
use hale_model::decision::{GUARDS_GATE, Grounds, MAX_STEPS, NOMINATED_GATE};
use hale_model::diagnosis::Diagnosis;
use hale_model::ledger::History;
use hale_model::{Decision, EarlyStop, Finding, Gate, Incident, PlaybookName, Route, ServiceName};
use situation::Situation;
use std::collections::BTreeMap;
use std::sync::Arc;
use table::{Fault, Remedy, Row, TABLE};

/// Limit on the matches by text that one evaluation has assessed.
const MAX_MATCHES: usize = 3;

/// Probe findings by catalogue index.
pub(crate) type Findings = BTreeMap<usize, Vec<Finding>>;

/// Answers the questions of an evaluation, from a host or from a recording.
pub(crate) trait Observer {
    /// Why a ranking could not be computed.
    type Error;

    /// Returns the incident's cause, changes and holders.
    async fn measure(&self, incident: Incident) -> Diagnosis;

    /// Returns the results of the probes of these catalogue entries.
    async fn probe(
        &self,
        incident: &Incident,
        entries: Vec<usize>,
        stop: EarlyStop,
    ) -> (Findings, ProbeStatus);

    /// Returns a playbook's history and policy.
    async fn query_ledger(&self, incident: &Incident, playbook: &PlaybookName)
    -> (History, Policy);

    /// Returns the objections of the checks and guards to a decision's plan.
    async fn assess(&self, incident: &Incident, decision: &Decision) -> Vec<Gate>;

    /// Returns the first-stage ranking if it is conclusive.
    async fn rank_fast(&self, query: &Query) -> Result<Option<Ranking>, Self::Error>;

    /// Ranks with the embedding model. If an endpoint is configured, also names the model used.
    async fn rank_by_embedding(
        &self,
        query: &Query,
    ) -> Result<(Ranking, Option<String>), Self::Error>;
}

/// Decides on an incident. `software` has each service's product.
pub(crate) async fn decide<O: Observer>(
    mut incident: Incident,
    attempts: &Attempts,
    software: &BTreeMap<ServiceName, String>,
    ranker: &Arc<Ranker>,
    observer: &O,
) -> Result<(Decided, RecheckState), O::Error> {
    // The query is built first, because the ranking was fitted on signals and not on causes.
    let query = focus::query(&incident, software, ranker.entries());
    let diagnosis = observer.measure(attempts.annotate(&incident)).await;
    diagnosis.apply_to(&mut incident);

    let mut chooser = Chooser {
        situation: Situation {
            entries: ranker.entries(),
            incident: &incident,
            diagnosis: &diagnosis,
            query: &query,
        },
        attempts,
        ranker,
        observer,
        exclusions: Exclusions::new(ranker.entries(), attempts),
        best_match: None,
        refused: vec![],
        unchosen: RecheckState::default(),
    };
    let (choice, row) = Box::pin(chooser.choose()).await?;
    let (decision, probes) = chooser.conclude(choice, row);

    let incident = attempts.for_run(incident);
    Ok((Decided { incident, decision }, probes))
}

/// A playbook with the result of its probes and gates.
#[derive(Debug, Clone)]
struct Choice<'a> {
    /// The playbook, unless the match is too poor to be named.
    entry: Option<&'a Entry>,
    decision: Decision,
    probes: RecheckState,
    /// Whether the playbook says that the fault needs a person, and the host bears that out.
    is_advice: bool,
    /// Whether it would only stand in for a playbook that has called for an operator, if one has.
    is_second_best: bool,
    /// Whether it treats only one possible part of the fault, so that its refusal says nothing about
    /// the other remedies. Each cleanup of a disk protects its own kind of file.
    is_one_of_many: bool,
}

/// The state of one evaluation.
struct Chooser<'a, O> {
    situation: Situation<'a>,
    attempts: &'a Attempts,
    ranker: &'a Arc<Ranker>,
    observer: &'a O,
    exclusions: Exclusions<'a>,
    /// The latest result of the search by text.
    best_match: Option<Choice<'a>>,
    /// The remedies that a rule, a check or a guard has refused. They explain an escalation.
    refused: Vec<Choice<'a>>,
    /// What the probes of the other playbooks still wait for.
    unchosen: RecheckState,
}

impl<'a, O: Observer> Chooser<'a, O> {
    /// Returns the first remedy that passes, with the index of its row, or else an escalation.
    async fn choose(&mut self) -> Result<(Choice<'a>, Option<usize>), O::Error> {
        let mut learned = None;
        for (at, row) in TABLE.iter().enumerate() {
            // The result of a start shows whether a new owner or mode is in its way.
            let is_premature = row.fault == Fault::Access && self.awaits_start();
            if is_premature || !self.situation.shows(row.fault) {
                continue;
            }
            let choice = match row.remedies {
                [Remedy::CustomMatch] if !self.situation.has_custom_candidate() => None,
                [remedy @ (Remedy::CustomMatch | Remedy::BestMatch)] => {
                    Box::pin(self.try_matches(*remedy)).await?
                }
                _ => Box::pin(self.try_row(row)).await,
            };
            let Some(choice) = choice else {
                continue;
            };
            let surer = Box::pin(self.restart_in_place_of(&choice)).await;
            let (choice, at) = surer.unwrap_or((choice, at));

            // A person may only have been faster than Hale, which is no reason to wake one now.
            let is_unattended = choice.decision.route == Route::Execute;
            let earlier = &self.situation.incident.earlier_fix;
            let has_tried = earlier.iter().any(|fix| fix.has_tried);
            if row.fault == Fault::Repeated && !is_unattended && !has_tried {
                learned = Some((choice, Some(at)));
                continue;
            }

            // A choice that waits for its probes may still run unattended.
            let may_run_alone = is_unattended || choice.probes.is_top_candidate_pending;
            return Ok(learned
                .filter(|_| !may_run_alone)
                .unwrap_or((choice, Some(at))));
        }
        if let Some(learned) = learned {
            return Ok(learned);
        }

        // A remedy that only an operator can release says more than one that does not apply.
        let first = self.refused.iter().find(|choice| choice.needs_operator());
        if let Some(refused) = first {
            return Ok((refused.clone(), None));
        }
        let mut unmatched = self.best_match().await?;
        if unmatched.decision.route > Route::Escalate {
            let why = "the closest candidate was tried, cannot run or is for another product";
            unmatched.decision.object(confidence::unsupported(why));
        }
        Ok((unmatched, None))
    }

    /// Returns an unattended remedy of the last row, with the row's index, if a built-in restart needs
    /// approval only because its text matches loosely. A still looser match would have led there too.
    async fn restart_in_place_of(&mut self, choice: &Choice<'a>) -> Option<(Choice<'a>, usize)> {
        let (at, row) = TABLE.iter().enumerate().next_back()?;
        if !choice.is_loosely_matched_restart() || !self.situation.shows(row.fault) {
            return None;
        }
        let surer = self.try_row(row).await?;
        (surer.decision.route == Route::Execute).then_some((surer, at))
    }

    /// Probes the playbooks of a row in one round, and returns the first that passes.
    async fn try_row(&mut self, row: &Row) -> Option<Choice<'a>> {
        let entries = self.situation.entries;
        let mut listed = self.situation.playbooks(row);
        listed.retain(|playbook| !self.exclusions.contains(&entries[playbook.entry]));
        if self.exclusions.has_restarted() {
            listed.retain(|playbook| playbook.remedy != Remedy::LastResort);
        }

        // Once an operator is called for, a guess must not circumvent that.
        if row.fault == Fault::Failure && self.exclusions.needs_operator() {
            listed.retain(|playbook| playbook.remedy == Remedy::LastResort);
        }

        let probed = self.probe_row(row, listed).await?;
        for playbook in probed.confirmed(entries) {
            // A guard may have vetoed its equivalent meanwhile.
            if self.exclusions.contains(&entries[playbook.entry]) {
                continue;
            }
            let Some(mut choice) = self.weigh(playbook, &probed).await else {
                continue;
            };
            choice.is_one_of_many = matches!(row.fault, Fault::FullDisk | Fault::Repeated)
                || matches!(playbook.remedy, Remedy::Repair | Remedy::UnattendedRepair);

            // The gates may already show that a repair cannot run alone, which spares its checks.
            let is_wanted = |choice: &Choice<'_>| {
                playbook.remedy != Remedy::UnattendedRepair
                    || choice.decision.route == Route::Execute
            };
            if !is_wanted(&choice) {
                continue;
            }
            let passed = self.assess(choice).await.filter(is_wanted);
            if passed.is_some() {
                return passed;
            }
        }
        None
    }

    /// Returns the best match by text that passes.
    async fn try_matches(&mut self, remedy: Remedy) -> Result<Option<Choice<'a>>, O::Error> {
        for _ in 0..MAX_MATCHES {
            let mut choice = self.best_match().await?;
            let Some(entry) = choice.entry else {
                break;
            };
            let is_wanted = match remedy {
                Remedy::CustomMatch => entry.is_custom,
                _ => !self.yields_to_restart(&choice),
            };
            // Advice that nothing bears out stops no later row, and remains as the explanation.
            let is_only_text = entry.is_advice() && !choice.is_advice;
            if !is_wanted || is_only_text || self.exclusions.contains(entry) {
                break;
            }

            // Text has suggested this repair, so its refusal does not overrule the team's check.
            choice.is_one_of_many |= remedy == Remedy::BestMatch
                && !entry.is_custom
                && !entry.is_restart()
                && self.situation.fails_a_program();

            let passed = self.assess(choice).await;
            if passed.is_some() {
                return Ok(passed);
            }
        }
        Ok(None)
    }

    /// Completes the gates with the answers of the checks and guards. Returns the choice if it has a
    /// plan or is advice, and otherwise records its refusal.
    async fn assess(&mut self, mut choice: Choice<'a>) -> Option<Choice<'a>> {
        let entry = choice.entry?;
        if choice.is_advice {
            return Some(choice);
        }

        // What happened earlier in this outage limits the plan.
        let decision = &mut choice.decision;
        if self.attempts.steps.len() >= MAX_STEPS {
            decision.object(confidence::out_of_steps());
        }
        let circumvents = choice.is_second_best && self.exclusions.needs_operator();
        if circumvents && decision.route == Route::Execute {
            let why = "another playbook has called for an operator";
            decision.object(confidence::level_gate(&Policy {
                max_route: Route::Ask,
                level: why.into(),
                restriction: Some(why.into()),
                ..Policy::default()
            }));
        }

        if decision.route > Route::Escalate {
            let incident = self.attempts.for_run(self.situation.incident.clone());
            let objections = self.observer.assess(&incident, decision).await;
            decision.assessed(objections);
        }
        if decision.route > Route::Escalate {
            return Some(choice);
        }

        let is_veto = choice.needs_operator() && !choice.is_one_of_many;
        self.exclusions.refuse(&entry.name, is_veto);
        self.refused.push(choice);
        None
    }

    /// Adds to a choice what it rests on, and what the evaluation has learned besides.
    fn conclude(self, choice: Choice<'_>, row: Option<usize>) -> (Decision, RecheckState) {
        let diagnosis = self.situation.diagnosis;
        let mut decision = choice.decision;
        let mut probes = choice.probes;

        probes.add_pending(self.unchosen);
        probes.is_refused |= self.refused.iter().any(|c| c.decision.refusal().is_some());
        *probes.measurement = diagnosis.clone();

        // A page says why the remedy for the fault is not offered, but not why some other playbook is not.
        let refusals = |is_aside: bool| {
            let refused = self.refused.iter().filter(|c| c.is_aside() == is_aside);
            Vec::from_iter(refused.filter_map(|c| c.decision.refusal_clause()))
        };
        decision.grounds = Some(Grounds {
            set_aside: refusals(true),
            cause: diagnosis.cause.clone(),
            is_hint: diagnosis.is_hint,
            tried: self.exclusions.tried().cloned().collect(),
            steps: self.attempts.steps.clone(),
            place: row.and_then(|at| u8::try_from(at + 1).ok()),
            row: row.map(|at| TABLE[at].fault.description().into()),
        });

        // An operator who gets no plan should learn why there is none.
        if decision.route == Route::Escalate {
            decision.remarks.extend(refusals(false));
        }
        if decision.proposed().is_none() && !probes.timed_out.is_empty() {
            let remark = "its probes timed out, so it does not know yet whether a fix applies";
            decision.remarks.push(remark.into());
        }
        (decision, probes)
    }
}

impl Choice<'_> {
    /// Returns whether only text has suggested a built-in playbook, and its refusal stops no other.
    fn is_aside(&self) -> bool {
        self.decision.gate(NOMINATED_GATE).is_none()
            && !self.decision.is_last_resort()
            && self.entry.is_some_and(|entry| !entry.is_custom)
            && (self.is_one_of_many || !self.needs_operator())
    }

    /// Returns whether text has suggested a built-in restart, and only the quality of that match keeps it
    /// from running.
    fn is_loosely_matched_restart(&self) -> bool {
        let mut failed = self.decision.gates.iter().filter(|gate| !gate.passed);
        self.decision.route == Route::Ask
            && self.decision.gate(NOMINATED_GATE).is_none()
            && self.entry.is_some_and(|e| e.is_restart() && !e.is_custom)
            && failed.all(confidence::doubts_the_match)
    }

    /// Returns whether a guard, a check or a setting leaves a playbook that applies to an operator.
    fn needs_operator(&self) -> bool {
        let has_failed = |name| self.decision.gate(name).is_some_and(|gate| !gate.passed);
        let is_forbidden = self.decision.gates.iter().any(confidence::forbids);
        has_failed(GUARDS_GATE) || is_forbidden && !self.entry.is_some_and(Entry::is_advice)
    }
}
