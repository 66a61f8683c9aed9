//! Gathers the candidates of one evaluation for [`decide()`].
//!
//! It performs no I/O and reads no clock: all that it learns comes from an [`Observer`]. The functions
//! are `async` only so that they can pause for an answer, and need no runtime.

mod decide;

use crate::catalogue::Entry;
use crate::confidence::{self, GateInput, Policy, ProbeStatus, last_resort};
use crate::ranking::nomination::{self, Basis, Nominee};
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, early_stop, focus};
use crate::schedule::attempts::Findings;
use crate::schedule::delays::MAX_EVIDENCE_DELAY;
use crate::schedule::search::{Next, Search};
use crate::schedule::transient::shows_failure;
use crate::schedule::{Attempts, Decided, RecheckState};
use decide::{Choice, Situation, Tier, decide};
use hale_model::decision::{Grounds, ORDER};
use hale_model::diagnosis::{Diagnosis, Prospect};
use hale_model::ledger::History;
use hale_model::{Decision, EarlyStop, Incident, PlaybookName, Route, ServiceName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Answers the questions of an evaluation, from a host or from a recording.
pub(crate) trait Observer {
    /// Why a ranking could not be computed.
    type Error;

    /// Returns the incident's cause, changes and holders.
    async fn measure(&self, incident: Incident) -> Diagnosis;

    /// Measures while `search` makes progress, and also returns its result if it ends first.
    async fn measure_during<F: Future>(
        &self,
        incident: Incident,
        search: F,
    ) -> (Diagnosis, Option<F::Output>);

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

impl<'a, O: Observer> Chooser<'a, O> {
    /// Decides on the incident. `software` has each service's product.
    pub(crate) async fn decide(
        mut self,
        software: &BTreeMap<ServiceName, String>,
    ) -> Result<(Decided, RecheckState), O::Error> {
        let query = focus::query(&self.incident, software, self.ranker.entries());
        let (mut measurement, mut choice) = Box::pin(self.choose(&query)).await?;
        let mut offer = Box::pin(self.last_resort(&query, &measurement, &choice)).await;
        if offer.is_some()
            && let Some(found) = Box::pin(self.late_restore(&query)).await
        {
            (measurement, choice) = found;
            offer = None;
        }
        let mut logged = query;
        logged.logs.extend(measurement.cause.clone());
        let place = match offer {
            Some(_) => Some(ORDER.len() as u8),
            None => choice
                .tier(Situation {
                    diagnosis: &measurement,
                    attempts: self.attempts,
                    query: &logged,
                })
                .place(),
        };
        let (mut decision, mut probes) = (offer.unwrap_or(choice.decision), choice.probes);
        decision.grounds = Some(Grounds {
            cause: measurement.cause.clone(),
            is_hint: measurement.is_hint,
            tried: self.attempts.all().cloned().collect(),
            place,
        });
        if decision.proposed().is_none() && !probes.timed_out.is_empty() {
            decision
                .remarks
                .push("its probes timed out, so it does not know yet whether a fix applies".into());
        }
        self.attempts.explain_withheld(&mut decision);
        *probes.measurement = measurement;
        let incident = self.attempts.for_run(self.incident);
        Ok((Decided { incident, decision }, probes))
    }

    /// Measures the incident while it searches by text. A restore without a rival ends the search.
    async fn choose(&mut self, query: &Query) -> Result<(Diagnosis, Choice<'a>), O::Error> {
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
        // The cause may quote a log that no sensor follows.
        let mut logged = query.clone();
        logged.logs.extend(measurement.cause.clone());
        let situation = Situation {
            diagnosis: &measurement,
            attempts: self.attempts,
            query: &logged,
        };
        let mut restore = self.nominated(query, &measurement, Basis::Change).await;
        let is_final = restore
            .as_ref()
            .is_some_and(|r| r.tier(situation) == Tier::Restore)
            && found.is_none()
            && !self.may_have_correction(&logged).await;
        if let Some(restore) = restore.take_if(|_| is_final) {
            return Ok((measurement, restore));
        }
        let matched = match found {
            Some(found) => found,
            None => searching.await?,
        };
        let mut nominated = Vec::from_iter(restore);
        for basis in [
            Basis::Cause,
            Basis::Holder,
            Basis::Report,
            Basis::Unblocked,
            Basis::Failure,
        ] {
            // Probes take time, so a nominee that cannot win gets none.
            let can_win = nominated
                .iter()
                .chain([&matched])
                .all(|known| known.tier(situation) > Tier::of(basis));
            if can_win {
                nominated.extend(self.nominated(query, &measurement, basis).await);
            }
        }
        let choice = decide(situation, matched, nominated);
        Ok((measurement, choice))
    }

    /// Looks for a restore once more before a restart is offered. A service that was starting at the
    /// first measurement may have failed during the search, and so tied the fault to a change.
    async fn late_restore(&mut self, query: &Query) -> Option<(Diagnosis, Choice<'a>)> {
        if self.incident.changes.is_empty() {
            return None;
        }
        let measurement = self
            .observer
            .measure(self.attempts.annotate(&self.incident))
            .await;
        measurement.apply_to(&mut self.incident);
        let restore = self.nominated(query, &measurement, Basis::Change).await?;
        let is_plan = restore.tier(Situation {
            diagnosis: &measurement,
            attempts: self.attempts,
            query,
        }) == Tier::Restore;
        is_plan.then_some((measurement, restore))
    }

    /// Returns whether probes support a repair of the logged error. That is cheaper than a search.
    async fn may_have_correction(&self, query: &Query) -> bool {
        let is_rival = |(_, e): &(usize, &Entry)| {
            !self.attempts.includes(&e.name) && nomination::is_specific_repair(e, query)
        };
        let rivals = self.ranker.entries().iter().enumerate().filter(is_rival);
        let entries = Vec::from_iter(rivals.map(|(at, _)| at));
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

    /// Returns the best match of the text or, if that was attempted, its fallback.
    async fn by_text(&self, query: &Query) -> Result<Choice<'a>, O::Error> {
        let exclusions = self.attempts.exclusions(self.ranker.entries());
        if exclusions.is_empty() {
            return self.search(query, exclusions).await;
        }
        let mut fallback = self.search(query, exclusions).await?;
        if self.attempts.needs_operator() {
            let why = "another playbook has called for an operator";
            let policy = Policy {
                max_route: Route::Ask,
                level: why.into(),
                restriction: Some(why.into()),
                ..Policy::default()
            };
            confidence::hold_to(&mut fallback.decision, &policy);
        }
        if self.attempts.is_unreported
            || fallback.decision.route == Route::Execute && fallback.is_confirmed()
        {
            return Ok(fallback);
        }
        let best = self.search(query, Findings::new()).await?;
        let is_better = !best.is_usable(self.attempts)
            && fallback.is_usable(self.attempts)
            && fallback.is_confirmed();
        Ok(match is_better {
            true => fallback.over(best),
            false => best.over(fallback),
        })
    }

    /// Probes the playbooks that are nominated on a basis, and returns the best.
    async fn nominated(
        &self,
        query: &Query,
        diagnosis: &Diagnosis,
        basis: Basis,
    ) -> Option<Choice<'a>> {
        let (entries, attempts) = (self.ranker.entries(), self.attempts);
        let is_allowed = match basis {
            Basis::Unblocked => attempts.allows_restart(entries),
            Basis::Failure => {
                attempts.allows_first_restart(entries) && shows_failure(&self.incident)
            }
            _ => true,
        };
        let mut nominees = nomination::nominees(entries, &self.incident, query, diagnosis);
        nominees.retain(|n| {
            is_allowed && n.basis == basis && !attempts.includes(&entries[n.entry].name)
        });
        if nominees.is_empty() {
            return None;
        }
        let probed = nominees.iter().map(|nominee| nominee.entry).collect();
        let (findings, status) = self.probe_all(probed).await;
        let ranking = nomination::rank(entries, query, &nominees, findings);
        let mut choice = self.apply_gates(query, &ranking, &status).await;
        choice.basis = Some(basis);
        Some(choice)
    }

    /// Returns a restart, if `choice` has no plan and nothing forbids one. It runs unattended if it
    /// is due, and the service's other restarts may do so too.
    async fn last_resort(
        &self,
        query: &Query,
        diagnosis: &Diagnosis,
        choice: &Choice<'_>,
    ) -> Option<Decision> {
        let (entries, attempts) = (self.ranker.entries(), self.attempts);
        let position = |name: &str| entries.iter().position(|e| e.name.as_str() == name);
        let (offered, general) = (
            position(last_resort::PLAYBOOK)?,
            position(nomination::GENERAL_RESTART)?,
        );
        let has_plan = choice.is_usable(attempts);
        let is_due = diagnosis.prospect == Prospect::Due;
        let yields = is_due && choice.decision.route == Route::Ask && choice.is_foreign(query);
        let is_needed =
            shows_failure(&self.incident) && (!has_plan || yields) && !choice.needs_person();
        let is_allowed =
            attempts.allows_restart(entries) && !attempts.includes(&entries[offered].name);
        if !is_needed || !is_allowed || diagnosis.prospect == Prospect::Useless {
            return None;
        }
        let mut restarts = vec![&entries[offered], &entries[general]];
        restarts.extend(
            entries
                .iter()
                .filter(|e| e.is_product_restart && nomination::applies(e, query)),
        );
        let mut level = Route::Execute;
        for entry in restarts {
            let (_, policy) = self
                .observer
                .query_ledger(&self.incident, &entry.name)
                .await;
            level = level.min(policy.max_route);
        }
        if level == Route::Escalate {
            return None;
        }
        let (findings, status) = self.probe_all(vec![offered]).await;
        let offer = last_resort::offer(
            &choice.decision,
            &entries[offered],
            findings.get(&offered)?.clone(),
        )?;
        let offer = Some(offer).filter(|_| !has_plan);
        // Another playbook may yet apply. One that only a hint suggests yields before a person is asked.
        let age = self.incident.updated_at.since(self.incident.opened_at);
        let has_waited = diagnosis.is_hint && age >= MAX_EVIDENCE_DELAY / 2;
        let is_early = choice.probes.is_top_candidate_pending && !has_waited
            || !choice.probes.timed_out.is_empty();
        if !is_due || level < Route::Execute || attempts.needs_operator() || is_early {
            return offer;
        }
        let nominee = Nominee {
            entry: offered,
            basis: Basis::Failure,
            reason: "the service has stopped working, and nothing measured blocks a start".into(),
        };
        let ranking = nomination::rank(entries, query, &[nominee], findings);
        let run = self.apply_gates(query, &ranking, &status).await.decision;
        Some(run)
            .filter(|run| run.route == Route::Execute)
            .or(offer)
    }

    async fn probe_all(&self, entries: Vec<usize>) -> (Findings, ProbeStatus) {
        let (annotated, never) = (
            self.attempts.annotate(&self.incident),
            EarlyStop::new(|_, _| false),
        );
        self.observer.probe(&annotated, entries, never).await
    }

    /// Drives one search and applies the gates to its result.
    async fn search(&self, query: &Query, exclusions: Findings) -> Result<Choice<'a>, O::Error> {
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
    ) -> Choice<'a> {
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
        let decision = confidence::route(&input);
        let first = ranking
            .playbooks
            .first()
            .filter(|_| decision.proposed().is_some());
        Choice {
            entry: first.map(|first| &entries[first.entry]),
            basis: None,
            decision,
            probes: RecheckState::of(&input),
            level: policy.max_route,
            is_custom: !policy.needs_measurement,
        }
    }
}
