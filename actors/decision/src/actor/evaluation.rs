//! Performs the I/O of one evaluation: top consumers, measurements, ranking off the async threads,
//! probes, and the ledger's history and policy.

use super::{ConsumersAsked, Decided, DiagnosisAsked, PolicyAsked, Ports, endpoint};
use crate::confidence::{self, GateInput, Policy, ProbeStatus, last_resort};
use crate::incident::describe;
use crate::ranking::early_stop;
use crate::ranking::nomination::{self, Basis};
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, Stage};
use crate::schedule::attempts::Findings;
use crate::schedule::search::{Next, Search};
use crate::schedule::selection::{Choice, Selection};
use crate::schedule::{Attempts, RecheckState};
use hale_model::ledger::History;
use hale_model::measurement::{Condition, Measurement};
use hale_model::{Consumer, Decision, EarlyStop, Incident, PlaybookName, Route, ServiceName};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinError;

/// Top consumers are optional evidence and must not delay a decision.
const CONSUMERS_TIMEOUT: Duration = Duration::from_secs(2);
/// The ledger may have no leader.
const LEDGER_TIMEOUT: Duration = Duration::from_secs(3);
/// Covers an unresponsive executor. Probes have their own limits: 2 s for the shared lease, 7 s to
/// run and 4 s for retries.
const PROBE_TIMEOUT: Duration = Duration::from_secs(18);
/// Limit on the series of an incident whose top consumers are queried.
const MAX_CONSUMER_SERIES: usize = 3;

/// The inputs of one evaluation.
#[derive(Clone)]
pub(super) struct Evaluation {
    pub(super) incident: Incident,
    pub(super) attempts: Attempts,
    pub(super) software: Arc<BTreeMap<ServiceName, String>>,
    pub(super) ranker: Arc<Ranker>,
    pub(super) endpoint: Option<Arc<endpoint::Client>>,
    pub(super) ports: Ports,
}

impl Evaluation {
    /// Decides on the incident. Fails if a ranking task panics or is cancelled.
    pub(super) async fn run(mut self) -> Result<(Decided, RecheckState), JoinError> {
        let start = Instant::now();
        self.incident.top_consumers = consumers(&self.incident, &self.ports).await;
        let query = {
            let focused = describe::without_standing_warnings(&self.incident);
            Query::from(&*describe::by_software(&focused, &self.software))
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
        decision.took_us = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
        *probes.measurement = measurement;
        let incident = self.attempts.for_run(self.incident);
        Ok((Decided { incident, decision }, probes))
    }

    /// Measures the incident while it searches by text. A restore without a rival ends the search.
    async fn choose(&mut self, query: &Query) -> Result<(Measurement, Choice), JoinError> {
        let before = self.clone();
        let expects_restore = self.incident.changes.iter().any(|c| c.evidence.is_some());
        let mut measuring = Box::pin(measure(
            self.attempts.annotate(&self.incident),
            &before.ports,
        ));
        let mut searching = Box::pin(before.by_text(query));
        let (measurement, found) = tokio::select! {
            // The measurement is requested first, so that the probes share its facts.
            biased;
            measurement = &mut measuring => (measurement, None),
            found = &mut searching, if !expects_restore => (measuring.await, Some(found?)),
        };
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
        let measurement = measure(self.attempts.annotate(&self.incident), &self.ports).await;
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
            attempts: &self.attempts,
        }
    }

    /// Returns the best match of the text or, if that was attempted, its fallback.
    async fn by_text(&self, query: &Query) -> Result<Choice, JoinError> {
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
            let (_, policy) =
                query_ledger(&self.incident, entries[entry].name.clone(), &self.ports).await;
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
        probe(&annotated, &self.ranker, entries, never, &self.ports).await
    }

    /// Drives one search and applies the gates to its result.
    async fn search(&self, query: &Query, exclusions: Findings) -> Result<Choice, JoinError> {
        let (incident, ranker, ports) = (&self.incident, &self.ranker, &self.ports);
        let annotated = self.attempts.annotate(incident);
        let (ranking, mut read_by) = match rank_blocking(ranker, query, Ranker::rank_fast).await? {
            Some(ranking) => (ranking, None),
            None => self.rank_by_embedding(query).await?,
        };
        let mut probe_status = ProbeStatus::NotNeeded;
        let (mut search, mut next) = Search::start(ranker, query, ranking, exclusions);
        let ranking = loop {
            (search, next) = match next {
                Next::Probe(entries) => {
                    let stop =
                        early_stop::rule(Arc::clone(ranker), query, &search.ranking, &entries);
                    let (findings, status) = probe(&annotated, ranker, entries, stop, ports).await;
                    probe_status = probe_status.max(status);
                    search.on_findings(findings)
                }
                Next::Embed => {
                    let (ranking, model) = self.rank_by_embedding(query).await?;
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
                query_ledger(incident, entries[first.entry].name.clone(), &self.ports).await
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

    /// Ranks with the embedding model. If an endpoint is configured, also names the model used.
    async fn rank_by_embedding(
        &self,
        query: &Query,
    ) -> Result<(Ranking, Option<String>), JoinError> {
        let (mut cosines, mut read_by) = (None, None);
        if let Some(endpoint) = &self.endpoint {
            let (model, text) = (endpoint.model(), self.ranker.text_to_embed(query));
            let response = endpoint.cosines(&self.ranker, text).await;
            read_by = Some(match &response {
                Ok(_) => format!("{model} (endpoint)"),
                Err(why) => format!("{}, not {model}: {why}", Stage::Embedding.reader()),
            });
            cosines = response.ok();
        }
        let rank = move |ranker: &Ranker, query: &Query| {
            let embedding = ranker.embedding(query);
            match &cosines {
                Some(cosines) => ranker.rank_by(query, &embedding, cosines),
                None => ranker.rank(query, &embedding),
            }
        };
        Ok((rank_blocking(&self.ranker, query, rank).await?, read_by))
    }
}

/// Runs a ranking function on the blocking thread pool.
async fn rank_blocking<T: Send + 'static>(
    ranker: &Arc<Ranker>,
    query: &Query,
    rank: impl FnOnce(&Ranker, &Query) -> T + Send + 'static,
) -> Result<T, JoinError> {
    let (ranker, query) = (Arc::clone(ranker), query.clone());
    tokio::task::spawn_blocking(move || rank(&ranker, &query)).await
}

/// Reads an incident's cause, changes and holders. After a timeout all of them are unknown.
pub(super) async fn measure(incident: Incident, ports: &Ports) -> Measurement {
    let response = tokio::time::timeout(PROBE_TIMEOUT, (ports.measure)(incident)).await;
    response.unwrap_or_default()
}

async fn consumers(incident: &Incident, ports: &Ports) -> Vec<Consumer> {
    let mut found: Vec<Consumer> = vec![];
    let deadline = tokio::time::Instant::now() + CONSUMERS_TIMEOUT;
    let mut all = Vec::from_iter(incident.anomalies.iter().map(|a| a.reading.series.clone()));
    for series in incident.events.iter().filter_map(|e| e.alerted_resource()) {
        if !all.contains(&series) {
            all.push(series);
        }
    }
    for series in all.into_iter().take(MAX_CONSUMER_SERIES) {
        let response = (ports.consumers)(ConsumersAsked {
            series,
            service: incident.service.clone(),
        });
        let Ok(response) = tokio::time::timeout_at(deadline, response).await else {
            tracing::debug!(incident = %incident.id, "top consumer query timed out");
            break;
        };
        for consumer in response {
            if !found.iter().any(|f| f.text == consumer.text) {
                found.push(consumer);
            }
        }
    }
    largest_first(found)
}

/// Groups consumers by resource, largest first. They may come from several series.
fn largest_first(found: Vec<Consumer>) -> Vec<Consumer> {
    let mut kinds: Vec<Vec<Consumer>> = vec![];
    for consumer in found {
        let kind = |c: &Consumer| (c.resource.clone(), c.unit.clone());
        let index = kinds.iter().position(|k| kind(&k[0]) == kind(&consumer));
        match index {
            Some(index) => kinds[index].push(consumer),
            None => kinds.push(vec![consumer]),
        }
    }
    for kind in &mut kinds {
        kind.sort_by(|a, b| b.amount.total_cmp(&a.amount));
    }
    kinds.concat()
}

/// Runs the probes of the given catalogue entries.
async fn probe(
    incident: &Incident,
    ranker: &Ranker,
    entries: Vec<usize>,
    early_stop: EarlyStop,
    ports: &Ports,
) -> (Findings, ProbeStatus) {
    let name = |entry: &usize| ranker.entries()[*entry].name.clone();
    let request = DiagnosisAsked {
        incident: incident.clone(),
        playbooks: entries.iter().map(name).collect(),
        enough: early_stop,
    };
    let response = tokio::time::timeout(PROBE_TIMEOUT, (ports.diagnose)(request)).await;
    let Ok(Some(diagnosis)) = response else {
        tracing::warn!(incident = %incident.id, "diagnostic probes timed out; approval required");
        return (Findings::new(), ProbeStatus::TimedOut);
    };
    let by_name: BTreeMap<_, _> = diagnosis.found.into_iter().collect();
    let found = entries.into_iter().filter_map(|entry| {
        let findings = by_name.get(&name(&entry))?;
        Some((entry, findings.clone()))
    });
    let probe_status = diagnosis
        .share
        .map_or(ProbeStatus::NotNeeded, ProbeStatus::Ran);
    (found.collect(), probe_status)
}

/// Fetches a playbook's history and policy. After a timeout the cluster may be frozen, so
/// the policy requires approval.
async fn query_ledger(
    incident: &Incident,
    playbook: PlaybookName,
    ports: &Ports,
) -> (History, Policy) {
    let request = PolicyAsked {
        playbook: playbook.clone(),
        service: incident.service.clone(),
        environment: incident.environment.clone(),
        readings: confidence::readings(incident),
    };
    let both = async {
        tokio::join!(
            (ports.history)((playbook, incident.service.clone())),
            (ports.policy)(request)
        )
    };
    let response = tokio::time::timeout(LEDGER_TIMEOUT, both).await;
    response.unwrap_or_else(|_| {
        tracing::warn!(incident = %incident.id, "ledger query timed out; approval required");
        let policy = Policy {
            max_route: Route::Ask,
            ..Policy::default()
        };
        (History::default(), policy)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_are_grouped_by_resource_with_the_largest_first() {
        let consumer = |resource: &str, name: &str, amount: f64| Consumer {
            resource: resource.to_owned(),
            name: name.to_owned(),
            amount,
            unit: "bytes".to_owned(),
            text: name.to_owned(),
        };
        let found = largest_first(vec![
            consumer("disk", "wal", 3e7),
            consumer("memory", "java", 9e9),
            consumer("disk", "logs", 2e9),
        ]);
        let names: Vec<&str> = found.iter().map(|c| &*c.name).collect();
        assert_eq!(names, ["logs", "wal", "java"]);
    }
}
