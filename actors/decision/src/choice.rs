//! The order in which one evaluation chooses a playbook.
//!
//! It performs no I/O and reads no clock: all that it learns comes from an [`Observer`]. The functions
//! are `async` only so that they can pause for an answer, and need no runtime.

use crate::confidence::{self, GateInput, Policy, ProbeStatus, last_resort};
use crate::incident::describe;
use crate::ranking::nomination::{self, Basis};
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, early_stop};
use crate::schedule::attempts::Findings;
use crate::schedule::search::{Next, Search};
use crate::schedule::selection::{Choice, Selection};
use crate::schedule::{Attempts, Decided, RecheckState};
use hale_model::ledger::History;
use hale_model::measurement::{Condition, Measurement};
use hale_model::{Decision, EarlyStop, Incident, PlaybookName, Route, ServiceName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Answers the questions of an evaluation, from a host or from a recording.
pub(crate) trait Observer {
    /// Why a ranking could not be computed.
    type Error;

    /// Returns the incident's cause, changes and holders.
    async fn measure(&self, incident: Incident) -> Measurement;

    /// Measures while `search` makes progress, and also returns its result if it ends first.
    async fn measure_during<F: Future>(
        &self,
        incident: Incident,
        search: F,
    ) -> (Measurement, Option<F::Output>);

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

    /// Returns the first-stage ranking if it is conclusive.
    async fn rank_fast(&self, query: &Query) -> Result<Option<Ranking>, Self::Error>;

    /// Ranks with the embedding model. If an endpoint is configured, also names the model used.
    async fn rank_by_embedding(
        &self,
        query: &Query,
    ) -> Result<(Ranking, Option<String>), Self::Error>;
}

/// The state of one evaluation.
pub(crate) struct Chooser<'a, O> {
    pub(crate) incident: Incident,
    pub(crate) attempts: &'a Attempts,
    pub(crate) ranker: &'a Arc<Ranker>,
    pub(crate) observer: &'a O,
}

impl<O: Observer> Chooser<'_, O> {
    /// Decides on the incident. `software` has each service's product.
    pub(crate) async fn decide(
        mut self,
        software: &BTreeMap<ServiceName, String>,
    ) -> Result<(Decided, RecheckState), O::Error> {
        let query = {
            let focused = describe::without_standing_warnings(&self.incident);
            Query::from(&*describe::by_software(&focused, software))
        };
        let (mut measurement, mut choice) = Box::pin(self.choose(&query)).await?;
        let mut offer = Box::pin(self.last_resort(&choice)).await;
        if offer.is_some()
            && let Some(found) = Box::pin(self.late_restore(&query)).await
        {
            (measurement, choice) = found;
            offer = None;
        }
        let (mut decision, mut probes) = (offer.unwrap_or(choice.decision), choice.probes);
        self.selection().explain_withheld(&mut decision);
        *probes.measurement = measurement;
        let incident = self.attempts.for_run(self.incident);
        Ok((Decided { incident, decision }, probes))
    }

    /// Measures the incident while it searches by text. A restore without a rival ends the search.
    async fn choose(&mut self, query: &Query) -> Result<(Measurement, Choice), O::Error> {
        let before = Self {
            incident: self.incident.clone(),
            ..*self
        };
        let expects_restore = self.incident.changes.iter().any(|c| c.evidence.is_some());
        let annotated = self.attempts.annotate(&self.incident);
        let mut searching = Box::pin(before.by_text(query));
        let (measurement, found) = match expects_restore {
            true => (self.observer.measure(annotated).await, None),
            false => {
                self.observer
                    .measure_during(annotated, &mut searching)
                    .await
            }
        };
        let found = found.transpose()?;
        measurement.apply_to(&mut self.incident);
        let selection = self.selection();
        // The cause may quote a log that no sensor follows.
        let mut logged = query.clone();
        logged.logs.extend(measurement.cause.clone());
        let restore = self.nominated(query, &measurement, &[Basis::Change]).await;
        let is_plan = restore
            .as_ref()
            .is_some_and(|r| selection.is_nominated_plan(r));
        let is_final = is_plan
            && found.is_none()
            && !self.may_confirm(selection.specific_repairs(&logged)).await;
        let restore = match restore {
            Some(restore) if is_final => return Ok((measurement, restore)),
            other => other,
        };
        let mut choice = match found {
            Some(found) => found,
            None => searching.await?,
        };
        let restore = restore.filter(|restore| !selection.precedes(&choice, restore, &logged));
        let mut bases = vec![Basis::Report, Basis::Holder, Basis::Unblocked];
        bases.retain(|basis| selection.yields_to(&choice, *basis));
        let other = self.nominated(query, &measurement, &bases).await;
        for nominated in other.into_iter().chain(restore) {
            choice = selection.nominated_or_matched(nominated, choice);
        }
        Ok((measurement, choice))
    }

    /// Looks for a restore once more before a restart is offered. A service that was starting at the
    /// first measurement may have failed during the search, and so tied the fault to a change.
    async fn late_restore(&mut self, query: &Query) -> Option<(Measurement, Choice)> {
        if self.incident.changes.is_empty() {
            return None;
        }
        let measurement = self
            .observer
            .measure(self.attempts.annotate(&self.incident))
            .await;
        measurement.apply_to(&mut self.incident);
        let restore = self
            .nominated(query, &measurement, &[Basis::Change])
            .await?;
        let is_plan = self.selection().is_nominated_plan(&restore);
        is_plan.then_some((measurement, restore))
    }

    /// Returns whether the probes of one of these entries support it. That is cheaper than a search.
    async fn may_confirm(&self, entries: Vec<usize>) -> bool {
        if entries.is_empty() {
            return false;
        }
        let (findings, _) = self.probe_all(entries).await;
        findings.values().any(|findings| {
            let has = |result: bool| {
                findings
                    .iter()
                    .any(|f| f.is_strong && f.found == Some(result))
            };
            has(true) && !has(false)
        })
    }

    fn selection(&self) -> Selection<'_> {
        Selection {
            entries: self.ranker.entries(),
            attempts: self.attempts,
        }
    }

    /// Returns the best match of the text or, if that was attempted, its fallback.
    async fn by_text(&self, query: &Query) -> Result<Choice, O::Error> {
        let exclusions = self.attempts.exclusions(self.ranker.entries());
        if exclusions.is_empty() {
            return self.search(query, exclusions).await;
        }
        let mut fallback = self.search(query, exclusions).await?;
        if self.attempts.needs_operator() {
            let policy = Policy {
                max_route: Route::Ask,
                level: "another playbook has called for an operator".into(),
                ..Policy::default()
            };
            confidence::hold_to(&mut fallback.decision, &policy);
        }
        if self.selection().is_final(&fallback) {
            return Ok(fallback);
        }
        let best = self.search(query, Findings::new()).await?;
        Ok(self.selection().best_or_fallback(best, fallback))
    }

    /// Probes the playbooks that are nominated on one of these bases, and returns the best.
    async fn nominated(
        &self,
        query: &Query,
        measurement: &Measurement,
        bases: &[Basis],
    ) -> Option<Choice> {
        let entries = self.ranker.entries();
        let is_unblocked = measurement.condition == Condition::Unblocked;
        let mut nominees = nomination::nominees(entries, &self.incident, query, is_unblocked);
        nominees.retain(|n| {
            !self.attempts.includes(&entries[n.entry].name) && bases.contains(&n.basis)
        });
        if nominees.is_empty() {
            return None;
        }
        let probed = nominees.iter().map(|nominee| nominee.entry).collect();
        let (findings, status) = self.probe_all(probed).await;
        let ranking = nomination::rank(entries, query, &nominees, findings);
        Some(self.apply_gates(query, &ranking, &status).await)
    }

    /// Returns the offer of a restart, if `choice` has no plan and nothing forbids one.
    async fn last_resort(&self, choice: &Choice) -> Option<Decision> {
        let entries = self.ranker.entries();
        let [offered, general] = self.selection().last_resort(&self.incident, choice)?;
        for entry in [offered, general] {
            let (_, policy) = self
                .observer
                .query_ledger(&self.incident, &entries[entry].name)
                .await;
            if policy.max_route == Route::Escalate {
                return None;
            }
        }
        let (mut findings, _) = self.probe_all(vec![offered]).await;
        last_resort::offer(
            &choice.decision,
            &entries[offered],
            findings.remove(&offered)?,
        )
    }

    async fn probe_all(&self, entries: Vec<usize>) -> (Findings, ProbeStatus) {
        let (annotated, never) = (
            self.attempts.annotate(&self.incident),
            EarlyStop::new(|_, _| false),
        );
        self.observer.probe(&annotated, entries, never).await
    }

    /// Drives one search and applies the gates to its result.
    async fn search(&self, query: &Query, exclusions: Findings) -> Result<Choice, O::Error> {
        let (incident, ranker, observer) = (&self.incident, self.ranker, self.observer);
        let annotated = self.attempts.annotate(incident);
        let (ranking, mut read_by) = match observer.rank_fast(query).await? {
            Some(ranking) => (ranking, None),
            None => observer.rank_by_embedding(query).await?,
        };
        let mut probe_status = ProbeStatus::NotNeeded;
        let (mut search, mut next) = Search::start(ranker, query, ranking, exclusions);
        let ranking = loop {
            (search, next) = match next {
                Next::Probe(entries) => {
                    let stop =
                        early_stop::rule(Arc::clone(ranker), query, &search.ranking, &entries);
                    let (findings, status) = observer.probe(&annotated, entries, stop).await;
                    probe_status = probe_status.max(status);
                    search.on_findings(findings)
                }
                Next::Embed => {
                    let (ranking, model) = observer.rank_by_embedding(query).await?;
                    read_by = model;
                    search.on_ranking(ranking)
                }
                Next::Done => break search.ranking,
            };
        };
        let mut choice = self.apply_gates(query, &ranking, &probe_status).await;
        choice.decision.read_by = read_by.unwrap_or(choice.decision.read_by);
        Ok(choice)
    }

    async fn apply_gates(
        &self,
        query: &Query,
        ranking: &Ranking,
        probe_status: &ProbeStatus,
    ) -> Choice {
        let (incident, entries) = (&self.incident, self.ranker.entries());
        let (history, policy) = match ranking.playbooks.first() {
            Some(first) => {
                self.observer
                    .query_ledger(incident, &entries[first.entry].name)
                    .await
            }
            None => Default::default(),
        };
        let input = GateInput {
            incident,
            text: &query.text,
            ranking,
            probe_status,
            entries,
            history,
            policy: &policy,
        };
        Choice {
            decision: confidence::route(&input),
            probes: RecheckState::of(ranking, entries, confidence::is_contradicted(&input)),
            is_forbidden: policy.max_route == Route::Escalate,
        }
    }
}
