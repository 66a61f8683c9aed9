//! Merges the shares of playbooks that have the same effect.
//!
//! Confidence is the probability that the remedy is right. If several playbooks would restart the
//! same service, it does not matter which diagnosis is correct, so the first gets their shares.

use super::candidates::Candidate;
use crate::catalogue::Entry;
use hale_playbooks::Remedy;

/// A competitor with this fraction of a playbook's share keeps it from running unattended.
const CLOSE_SHARE: f64 = 0.3;

/// Adds the shares of equivalent playbooks to the first one. `playbooks` is sorted best first.
pub(crate) fn merge(entries: &[Entry], playbooks: &mut [Candidate]) {
    merge_generic_and_partial(entries, playbooks);
    merge_confirmed_restarts(entries, playbooks);
    if let Some(others) = playbooks.get_mut(1..) {
        others.sort_by(|a, b| b.probability.total_cmp(&a.probability));
    }
}

/// Merges playbooks that start by restarting the service, each for a cause that a probe confirmed.
fn merge_confirmed_restarts(entries: &[Entry], playbooks: &mut [Candidate]) {
    let restarts = |k: &Candidate| {
        let entry = &entries[k.entry];
        let is_restart = entry.begins_with_a_restart || entry.remedy == Remedy::GenericRestart;
        is_restart && k.has_strong_match() && !k.evidence.is_refuted
    };
    let Some((first, others)) = playbooks.split_first_mut().filter(|(k, _)| restarts(k)) else {
        return;
    };
    for other in others.iter_mut().filter(|k| restarts(k)) {
        first.probability += std::mem::take(&mut other.probability);
    }
}

/// Merges generic restarts into a restart that probes support. Also merges a product-specific
/// restart with a partial restart if probes confirm both.
fn merge_generic_and_partial(entries: &[Entry], playbooks: &mut [Candidate]) {
    let is_generic = |k: &Candidate| entries[k.entry].remedy == Remedy::GenericRestart;
    let is_restart = |k: &Candidate| {
        !k.evidence.is_refuted && (is_generic(k) || entries[k.entry].has_restart_tag())
    };
    let is_specific = |k: &Candidate| !entries[k.entry].services.is_empty();
    // If the two are close, prefer the product-specific restart.
    if let Some(generic) = playbooks
        .first()
        .filter(|k| is_generic(k) && k.has_strong_match())
    {
        let is_close = |k: &Candidate| k.probability >= CLOSE_SHARE * generic.probability;
        let fits = |k: &Candidate| k.evidence.service && k.has_strong_match() && is_close(k);
        let is_preferred = |k: &Candidate| is_specific(k) && is_restart(k) && fits(k);
        if let Some(at) = playbooks.iter().position(is_preferred) {
            playbooks[..=at].rotate_right(1);
        }
    }
    let Some((first, others)) = playbooks.split_first_mut() else {
        return;
    };
    let is_partial = |k: &Candidate| entries[k.entry].remedy == Remedy::PartialRestart;
    let is_confirmed_remedy = |k: &Candidate| {
        let is_one = is_partial(k) || is_specific(k) && is_restart(k);
        is_one && k.has_strong_match() && !k.evidence.is_refuted
    };
    let (first_is_confirmed, first_is_partial) = (is_confirmed_remedy(first), is_partial(first));
    let is_counterpart = |k: &Candidate| {
        first_is_confirmed && is_confirmed_remedy(k) && is_partial(k) != first_is_partial
    };
    let (first_is_specific, restarts) = (
        is_specific(first),
        first.evidence.found > 0 && is_restart(first),
    );
    if !restarts && !first_is_confirmed {
        return;
    }
    // If neither is product-specific, probes must confirm both.
    let (has_strong_match, first_is_generic) = (first.has_strong_match(), is_generic(first));
    let agrees = |k: &Candidate| match first_is_specific {
        true => is_generic(k),
        false => {
            has_strong_match
                && k.has_strong_match()
                && (is_generic(k) || first_is_generic && !is_specific(k))
        }
    };
    for other in others
        .iter_mut()
        .filter(|k| restarts && is_restart(k) && agrees(k) || is_counterpart(k))
    {
        first.probability += std::mem::take(&mut other.probability);
    }
}
