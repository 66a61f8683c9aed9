//! Playbooks that come to the same are no rivals: the confidence is that the remedy is right, and a service
//! is restarted whichever of their reasons is the true one. Their shares count for the first of them.

use crate::catalogue::Entry;
use crate::rank::Candidate;

/// Those that restart the incident's service, whatever it is.
const GENERAL: [&str; 3] = [
    "service_restart",
    "systemd_unit_restart",
    "systemd_failed_reset",
];
/// Beside a rival with so much of its own share no playbook runs unattended.
const CLOSE: f64 = 0.3;
/// Those that do a part of what a restart does: a stopped process goes on, a cache is emptied.
const PARTS_OF_A_RESTART: [&str; 2] = ["stopped_process_continue", "dns_cache_flush"];

/// Gives the first of the playbooks, which come the likeliest first, the shares of its like.
pub(crate) fn join(entries: &[Entry], playbooks: &mut [Candidate]) {
    join_general_and_parts(entries, playbooks);
    join_reasons(entries, playbooks);
    if let Some(others) = playbooks.get_mut(1..) {
        others.sort_by(|a, b| b.probability.total_cmp(&a.probability));
    }
}

/// Those that begin with a restart of the service, each for a reason of its own that was found on the host.
fn join_reasons(entries: &[Entry], playbooks: &mut [Candidate]) {
    let restarts = |k: &Candidate| {
        let entry = &entries[k.entry];
        let does = entry.begins_with_a_restart || GENERAL.contains(&entry.name.as_str());
        does && k.is_shown() && !k.evidence.is_refuted
    };
    let Some((first, others)) = playbooks.split_first_mut().filter(|(k, _)| restarts(k)) else {
        return;
    };
    for other in others.iter_mut().filter(|k| restarts(k)) {
        first.probability += std::mem::take(&mut other.probability);
    }
}

/// A restart for which the host speaks and those for any service are no rivals: either way it is
/// restarted. What the general ones have of the shares counts for the first. Nor are a service's own
/// restart and a part of it, where the host speaks for both.
fn join_general_and_parts(entries: &[Entry], playbooks: &mut [Candidate]) {
    let is_general = |k: &Candidate| GENERAL.contains(&entries[k.entry].name.as_str());
    let is_restart = |k: &Candidate| {
        let mut tags = entries[k.entry].tags.iter();
        !k.evidence.is_refuted && (is_general(k) || tags.any(|tag| tag == "restart"))
    };
    let is_own = |k: &Candidate| !entries[k.entry].services.is_empty();
    // Where the two are close its own goes first: it knows the software.
    if let Some(general) = playbooks.first().filter(|k| is_general(k) && k.is_shown()) {
        let is_close = |k: &Candidate| k.probability >= CLOSE * general.probability;
        let fits = |k: &Candidate| k.evidence.service && k.is_shown() && is_close(k);
        let own = |k: &Candidate| is_own(k) && is_restart(k) && fits(k);
        if let Some(at) = playbooks.iter().position(own) {
            playbooks[..=at].rotate_right(1);
        }
    }
    let Some((first, others)) = playbooks.split_first_mut() else {
        return;
    };
    let is_part = |k: &Candidate| PARTS_OF_A_RESTART.contains(&entries[k.entry].name.as_str());
    let frees = |k: &Candidate| {
        let is_one = is_part(k) || is_own(k) && is_restart(k);
        is_one && k.is_shown() && !k.evidence.is_refuted
    };
    let (first_frees, first_is_part) = (frees(first), is_part(first));
    let is_alike = |k: &Candidate| first_frees && frees(k) && is_part(k) != first_is_part;
    let (is_its_own, restarts) = (is_own(first), first.evidence.found > 0 && is_restart(first));
    if !restarts && !first_frees {
        return;
    }
    // Of two that are for any service the host has to speak for both.
    let (is_shown, first_is_general) = (first.is_shown(), is_general(first));
    let agrees = |k: &Candidate| match is_its_own {
        true => is_general(k),
        false => is_shown && k.is_shown() && (is_general(k) || first_is_general && !is_own(k)),
    };
    for other in others
        .iter_mut()
        .filter(|k| restarts && is_restart(k) && agrees(k) || is_alike(k))
    {
        first.probability += std::mem::take(&mut other.probability);
    }
}
