//! Searches by text: which candidates to probe, and when to stop.
//!
//! When probes refute the top-ranked candidates, others move up and are probed in the next round.

use super::table::Fault;
use super::{Choice, Chooser, Findings, Observer};
use crate::catalogue::Entry;
use crate::confidence::{self, ProbeStatus};
use crate::ranking::evidence::applies;
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, Stage, early_stop};
use hale_model::cause::Kind;
use hale_model::{Finding, Route};
use std::collections::BTreeSet;
use std::sync::Arc;

const MAX_PROBE_ROUNDS: usize = 3;

/// The input that a search needs next.
#[derive(Debug)]
pub(crate) enum Next {
    /// Run the probes of these catalogue entries and call [`Search::on_findings`].
    Probe(Vec<usize>),
    /// Rank with the embedding model and call [`Search::on_ranking`].
    Embed,
    /// The ranking is final.
    Done,
}

/// A search in progress.
pub(crate) struct Search<'a> {
    ranker: &'a Ranker,
    query: &'a Query,
    pub(crate) ranking: Ranking,
    findings: Findings,
    /// Entries that were probed or excluded.
    visited: BTreeSet<usize>,
    is_fallback: bool,
    rounds: usize,
}

impl<'a> Search<'a> {
    /// Starts from an initial ranking. With `exclusions` it searches for a fallback.
    pub(crate) fn start(
        ranker: &'a Ranker,
        query: &'a Query,
        ranking: Ranking,
        exclusions: Findings,
    ) -> (Self, Next) {
        let mut search = Self {
            ranker,
            query,
            ranking,
            findings: Findings::new(),
            visited: BTreeSet::new(),
            is_fallback: !exclusions.is_empty(),
            rounds: 0,
        };
        if search.is_fallback {
            let mut exclusions = exclusions;
            let finding = exclusion("the playbook is for another product");
            let foreign = ranker.for_other_products(query).into_iter();
            exclusions.extend(foreign.map(|at| (at, vec![finding.clone()])));
            search.visited.extend(exclusions.keys());
            search = search.apply(exclusions);
        }
        search.start_round()
    }

    pub(crate) fn on_findings(self, findings: Findings) -> (Self, Next) {
        self.apply(findings).end_round(false)
    }

    pub(crate) fn on_ranking(mut self, ranking: Ranking) -> (Self, Next) {
        let findings = self.findings.clone();
        self.ranking = self.ranker.diagnosed(self.query, ranking, findings);
        self.start_round()
    }

    fn start_round(mut self) -> (Self, Next) {
        if self.rounds == MAX_PROBE_ROUNDS {
            return (self, Next::Done);
        }
        self.rounds += 1;
        let entries = self.ranker.to_probe(&self.ranking, &self.visited);
        if entries.is_empty() {
            return self.end_round(true);
        }
        self.visited.extend(&entries);
        (self, Next::Probe(entries))
    }

    fn end_round(mut self, is_last: bool) -> (Self, Next) {
        // A text match alone is not enough for a fallback.
        while self.is_fallback
            && let Some(first) = self.ranking.playbooks.first()
            && self.visited.contains(&first.entry)
            && !first.has_strong_match()
            && !first.findings.iter().any(|f| f.rules_out)
        {
            let finding = exclusion("no strong probe confirms the playbook");
            let findings = Findings::from([(first.entry, vec![finding])]);
            self = self.apply(findings);
        }
        // The result may start a run, so a first-stage ranking counts only if probes confirm it.
        if self.ranking.stage == Stage::Fast && !self.ranking.is_confirmed() {
            (self, Next::Embed)
        } else if is_last {
            (self, Next::Done)
        } else {
            self.start_round()
        }
    }

    fn apply(mut self, findings: Findings) -> Self {
        self.findings.extend(findings.clone());
        self.ranking = self.ranker.diagnosed(self.query, self.ranking, findings);
        self
    }
}

impl<'a, O: Observer> Chooser<'a, O> {
    /// Returns the best match by text that is not excluded, or else a result without a plan. It searches
    /// again only if the last result has been excluded since.
    pub(super) async fn best_match(&mut self) -> Result<Choice<'a>, O::Error> {
        let is_excluded =
            |choice: &Choice<'_>| choice.entry.is_some_and(|e| self.exclusions.contains(e));
        let mut best = match self.best_match.take() {
            Some(known) if !is_excluded(&known) => known,
            None if self.awaits_start() => self.postpone().await?,
            Some(_) => Box::pin(self.search(self.excluded())).await?,
            None => {
                // A playbook that was tried may still rank first, or take the share of the next.
                let best = Box::pin(self.search(Findings::new())).await?;
                let has_plan = best.entry.is_some() && !is_excluded(&best);
                match has_plan || self.exclusions.is_empty() {
                    true => best,
                    false => {
                        self.unchosen.add_pending(best.probes);
                        Box::pin(self.search(self.excluded())).await?
                    }
                }
            }
        };

        best.probes.add_pending(self.unchosen.clone());
        self.unchosen.add_pending(best.probes.clone());
        Ok(self.best_match.insert(best).clone())
    }

    /// Returns whether a start is under way whose result will show the cause in a moment. A search
    /// would only delay the next measurement, on a busy host by a minute.
    pub(super) fn awaits_start(&self) -> bool {
        self.attempts.is_early && self.situation.diagnosis.kind == Some(Kind::Starting)
    }

    /// Returns a result without a plan and without probes, which the scheduler reviews soon.
    async fn postpone(&self) -> Result<Choice<'a>, O::Error> {
        let (ranking, _) = self
            .observer
            .rank_by_embedding(self.situation.query)
            .await?;
        let mut choice = self.apply_gates(&ranking, &ProbeStatus::NotNeeded).await;
        let why = "the service's start has neither succeeded nor failed yet";
        choice.decision.object(confidence::unsupported(why));

        choice.entry = None;
        choice.is_advice = false;
        choice.probes.is_top_candidate_pending = true;
        choice.probes.is_refused = true;
        Ok(choice)
    }

    /// Returns whether a match is worth less than the restarts of the last row.
    pub(super) fn yields_to_restart(&self, choice: &Choice<'_>) -> bool {
        // Only the text connects a built-in playbook for another product to this service.
        let is_foreign = |entry: &Entry| !entry.is_custom && !applies(entry, self.situation.query);
        let is_foreign_guess = self.situation.diagnosis.serves_nothing
            && choice.decision.route == Route::Ask
            && choice.entry.is_some_and(is_foreign);

        // Errors that blame nothing are a measured cause, and a restart is its remedy.
        let is_weaker =
            choice.decision.route != Route::Execute || choice.entry.is_some_and(Entry::is_restart);
        let is_erroring = self.situation.shows(Fault::Cause(Kind::Erroring));
        is_foreign_guess || is_erroring && is_weaker && !self.exclusions.has_restarted()
    }

    /// Returns findings that rule out the excluded playbooks.
    fn excluded(&self) -> Findings {
        let finding = exclusion("this playbook or an equivalent one did not resolve the incident");
        let entries = self.situation.entries.iter().enumerate();
        let excluded = entries.filter(|(_, entry)| self.exclusions.contains(entry));
        let with_finding = |(at, _)| (at, vec![finding.clone()]);
        excluded.map(with_finding).collect()
    }

    /// Drives one search and applies the gates to its result.
    async fn search(&self, exclusions: Findings) -> Result<Choice<'a>, O::Error> {
        let query = self.situation.query;
        let incident = self.attempts.annotate(self.situation.incident);
        let (ranking, mut read_by) = match self.observer.rank_fast(query).await? {
            Some(ranking) => (ranking, None),
            None => self.observer.rank_by_embedding(query).await?,
        };

        let is_fallback = !exclusions.is_empty();
        let mut probe_status = ProbeStatus::NotNeeded;
        let (mut search, mut next) = Search::start(self.ranker, query, ranking, exclusions);
        let ranking = loop {
            (search, next) = match next {
                Next::Probe(entries) => {
                    let ranker = Arc::clone(self.ranker);
                    let stop = early_stop::rule(ranker, query, &search.ranking, &entries);
                    let (findings, status) = self.observer.probe(&incident, entries, stop).await;
                    probe_status = probe_status.max(status);
                    search.on_findings(findings)
                }
                Next::Embed => {
                    let (ranking, model) = self.observer.rank_by_embedding(query).await?;
                    read_by = model;
                    search.on_ranking(ranking)
                }
                Next::Done => break search.ranking,
            };
        };

        let mut choice = self.apply_gates(&ranking, &probe_status).await;
        choice.is_second_best = is_fallback;
        choice.decision.read_by = read_by.unwrap_or(choice.decision.read_by);
        Ok(choice)
    }
}

/// Builds a finding that rules a playbook out as a fallback.
fn exclusion(reason: &str) -> Finding {
    Finding {
        probe: "in_place_of_another".to_owned(),
        found: Some(false),
        is_strong: true,
        rules_out: true,
        timed_out: false,
        saw: reason.to_owned(),
        facts: Default::default(),
        took_ms: 0,
    }
}
