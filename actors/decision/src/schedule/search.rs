//! The state machine of one search: which candidates to probe, and when to stop.
//!
//! When probes refute the top-ranked candidates, others move up and are probed in the next round.

use super::attempts::{Findings, exclusion};
use crate::ranking::query::Query;
use crate::ranking::{Ranker, Ranking, Stage};
use std::collections::BTreeSet;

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
