//! When a decision need not wait for the probes that have not answered: where it is the same, within
//! a hundredth, whatever they find.

use crate::catalogue::Entry;
use crate::confidence::similarity_of_first;
use crate::query::Query;
use crate::rank::{Ranker, Ranking};
use hale_model::{EarlyStop, Finding, PlaybookName};
use std::collections::BTreeMap;
use std::ops::Deref;

/// Who leads by so much in the worst case leads, whatever lead the configuration asks for.
const SURE_LEAD: f64 = 0.9;
/// Who is not so sure in the worst case waits.
const SURE: f64 = 0.95;
/// Between what is known and the worst case it may differ by so little.
const AS_SURE: f64 = 0.01;

/// The likeliest need not wait for the probes of others where all of its own have answered and speak
/// for it, and where it would still lead, and be as sure, if every probe that is open found what it
/// looks for. `probed` are the entries whose probes look.
pub fn enough<R>(ranker: R, query: &Query, ranking: &Ranking, probed: &[usize]) -> EarlyStop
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
            findings.push(found_at_worst(of, findings));
        }
        let now = ranker.diagnosed(&query, ranking.clone(), found);
        let worst = ranker.diagnosed(&query, ranking.clone(), worst);
        let (Some(first), [still, others @ ..]) = (now.playbooks.first(), &worst.playbooks[..])
        else {
            return false;
        };
        let speaks_for_it = first.evidence.found > 0 && !first.evidence.is_refuted;
        let lead = still.probability - others.first().map_or(0.0, |k| k.probability);
        let [sure, sure_still] = [&now, &worst].map(|r| similarity_of_first(r, true));
        speaks_for_it
            && !open.contains(&first.entry)
            && still.entry == first.entry
            && lead >= SURE_LEAD
            && sure_still >= SURE
            && sure - sure_still <= AS_SURE
    })
}

/// The most that a probe which is not among those that `answered` can say for its playbook.
fn found_at_worst(entry: &Entry, answered: &[Finding]) -> Finding {
    let is_open = |name: &&String| {
        !answered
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
        took_ms: 0,
    }
}
