//! Decides when outstanding probes can be skipped: if no result of theirs could change the chosen
//! playbook, or lower the confidence by more than 0.01.

use super::candidates::Ranking;
use super::query::Query;
use super::ranker::Ranker;
use crate::catalogue::Entry;
use hale_model::{EarlyStop, Finding, PlaybookName};
use std::collections::BTreeMap;
use std::ops::Deref;

/// Minimum worst-case lead. It is taken to satisfy any configured lead.
const MIN_LEAD: f64 = 0.9;
/// Minimum worst-case confidence.
const MIN_CONFIDENCE: f64 = 0.95;
/// Limit on the difference between the current and the worst-case confidence.
const MAX_CONFIDENCE_LOSS: f64 = 0.01;

/// Builds the early-stop rule for a run of the probes of the `probed` entries. It stops once the
/// first candidate's own probes have all finished and support it, and it would keep its lead and
/// confidence even if every outstanding probe matched.
pub fn rule<R>(ranker: R, query: &Query, ranking: &Ranking, probed: &[usize]) -> EarlyStop
where
    R: Deref<Target = Ranker> + Send + Sync + 'static,
{
    let (query, ranking) = (query.clone(), ranking.clone());
    let name = |entry: &usize| (ranker.entries()[*entry].name.clone(), *entry);
    let entries: BTreeMap<PlaybookName, usize> = probed.iter().map(name).collect();
    EarlyStop::new(move |found, open| {
        let open: Vec<usize> = open
            .iter()
            .filter_map(|n| entries.get(n).copied())
            .collect();
        let by_entry =
            |(name, f): &(PlaybookName, Vec<Finding>)| Some((*entries.get(name)?, f.clone()));
        let found: BTreeMap<usize, Vec<Finding>> = found.iter().filter_map(by_entry).collect();
        let mut worst = found.clone();
        for entry in &open {
            let (of, findings) = (&ranker.entries()[*entry], worst.entry(*entry).or_default());
            findings.push(worst_case_finding(of, findings));
        }
        let now = ranker.diagnosed(&query, ranking.clone(), found);
        let worst = ranker.diagnosed(&query, ranking.clone(), worst);
        let (Some(first), [worst_first, others @ ..]) =
            (now.playbooks.first(), &worst.playbooks[..])
        else {
            return false;
        };
        let is_supported = first.evidence.found > 0 && !first.evidence.is_refuted;
        let lead = worst_first.probability - others.first().map_or(0.0, |k| k.probability);
        let [confidence, worst_confidence] = [&now, &worst].map(|r| r.similarity_of_first(true));
        is_supported
            && !open.contains(&first.entry)
            && worst_first.entry == first.entry
            && lead >= MIN_LEAD
            && worst_confidence >= MIN_CONFIDENCE
            && confidence - worst_confidence <= MAX_CONFIDENCE_LOSS
    })
}

/// Returns the strongest finding that a probe not yet in `finished` could add for its playbook.
fn worst_case_finding(entry: &Entry, finished: &[Finding]) -> Finding {
    let is_open = |name: &&String| {
        !finished
            .iter()
            .any(|f| f.probe == **name && f.found.is_some())
    };
    let decisive = entry.decisive.iter().find(is_open);
    Finding {
        probe: decisive.cloned().unwrap_or_default(),
        found: Some(true),
        is_strong: true,
        rules_out: false,
        timed_out: false,
        saw: String::new(),
        facts: Default::default(),
        took_ms: 0,
    }
}
