//! Removes ephemeral hosts that have been absent for their `expire_after`.
//!
//! Only a leader with a quorum counts, and only the time that it has watched without a break. An
//! election, a partition or a pause of the leader therefore delays an expiry and never hastens one.

use crate::context::{Context, wall_clock};
use crate::idle::MAX_IDLE_SILENCE;
use hale_audit::removal;
use hale_model::ledger::{Answer, Command};
use hale_model::sync::lock;
use hale_model::{NodeId, human};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After a longer time between two checks, the leader does not know who was there meanwhile.
const MAX_GAP: Duration = Duration::from_secs(15);
/// Limits the removals per check, so that they leave queue capacity for other commands.
const MAX_REMOVALS: usize = 64;
/// The name that the audit log shows in place of an operator's.
const ACTOR: &str = "hale";

/// The leader's timers.
#[derive(Debug, Default)]
struct Absences {
    /// The term and the time of the last check.
    checked: Option<(u64, Instant)>,
    since: BTreeMap<NodeId, Instant>,
}

impl Absences {
    /// Takes the absent nodes with their limits, and returns those that have expired.
    fn check(
        &mut self,
        now: Instant,
        term: u64,
        absent: Vec<(NodeId, Duration)>,
    ) -> Vec<(NodeId, Duration)> {
        let mut before = std::mem::take(&mut self.since);
        let last = self.checked.replace((term, now));
        if last.is_none_or(|(last_term, at)| last_term != term || now - at > MAX_GAP) {
            before.clear();
        }
        let mut expired = vec![];
        for (node, limit) in absent {
            let since = before.get(&node).copied().unwrap_or(now);
            self.since.insert(node, since);
            if now - since >= limit && expired.len() < MAX_REMOVALS {
                expired.push((node, limit));
            }
        }
        expired
    }
}

/// Runs until the node stops.
pub(crate) async fn run(ctx: Arc<Context>) {
    let mut absences = Absences::default();
    while !ctx.is_stopping() {
        // One more pass resets the timers.
        let is_counting = !absences.since.is_empty();
        let is_needed = |ctx: &Context| {
            is_counting || ctx.leads() && ctx.ledger.read().ephemeral().next().is_some()
        };
        ctx.pause(CHECK_INTERVAL, is_needed).await;
        let running = ctx.running().ok();
        let Some(running) = running.filter(|_| ctx.leads() && ctx.has_leader()) else {
            absences = Absences::default();
            continue;
        };
        let expired = absences.check(Instant::now(), running.term(), absent(&ctx));
        let remove = |(node, limit)| remove(Arc::clone(&ctx), node, limit);
        JoinSet::from_iter(expired.into_iter().map(remove))
            .join_all()
            .await;
    }
}

/// Returns the ephemeral nodes that neither gossip nor Raft reaches, except those in maintenance.
fn absent(ctx: &Context) -> Vec<(NodeId, Duration)> {
    let Some(alive) = ctx.client.transport.alive() else {
        return vec![];
    };
    let mut present: BTreeSet<NodeId> = alive.into_iter().map(|a| a.peer.node).collect();
    present.insert(ctx.me.node);
    let acks = lock(&ctx.client.acks).clone();
    present.extend((acks.into_iter()).filter_map(|(node, at)| {
        let is_recent = at.elapsed() < MAX_IDLE_SILENCE;
        is_recent.then_some(node)
    }));
    let (ledger, now) = (ctx.ledger.read(), wall_clock());
    let is_in_maintenance = |node: &NodeId| {
        let host = ledger.host_of(node);
        host.is_some_and(|host| ledger.windows(now).any(|w| w.covers(host, None)))
    };
    let all = ledger.ephemeral();
    all.filter(|(node, _)| !present.contains(node) && !is_in_maintenance(node))
        .collect()
}

/// Proposes one removal. The next check repeats it if it fails.
async fn remove(ctx: Arc<Context>, node: NodeId, limit: Duration) {
    let Some(host) = ctx.ledger.read().host_of(&node).cloned() else {
        return;
    };
    let reason = format!(
        "the ephemeral host expired after an absence of {}",
        human::span(limit)
    );
    let entry = removal::sign(node, &host, ACTOR, &reason, wall_clock(), &ctx.config.key);
    match ctx.propose(Command::ExpireHost { node, entry }).await {
        Ok(Answer::Refused(refusal)) => {
            tracing::debug!(%host, %refusal, "the ledger rejected the expiry of a host");
        }
        Ok(_) => tracing::info!(%host, "removed an expired ephemeral host"),
        Err(error) => tracing::warn!(%host, %error, "failed to remove an expired host; will retry"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(20);

    /// Runs checks as `(second, term, is_absent)`, and returns when the host first expires.
    fn expiry(checks: impl IntoIterator<Item = (u64, u64, bool)>) -> Option<u64> {
        let (mut absences, start) = (Absences::default(), Instant::now());
        checks.into_iter().find_map(|(second, term, is_absent)| {
            let absent = Vec::from_iter(is_absent.then_some((NodeId::from_bytes([1; 32]), LIMIT)));
            let expired = absences.check(start + Duration::from_secs(second), term, absent);
            (!expired.is_empty()).then_some(second)
        })
    }

    #[test]
    fn a_host_expires_only_after_an_unbroken_absence() {
        assert_eq!(expiry((0..99).map(|s| (s, 1, s >= 5))), Some(25));
        assert_eq!(expiry((0..99).map(|s| (s, 1, s % 20 != 0))), None);
    }

    #[test]
    fn an_election_or_a_pause_of_the_leader_restarts_the_count() {
        assert_eq!(expiry((0..99).map(|s| (s, 1 + s / 15 % 2, true))), None);
        assert_eq!(
            expiry((0..99).map(|s| (s, 1 + u64::from(s >= 15), true))),
            Some(35)
        );
        let checks = (0..10).chain(60..99);
        assert_eq!(expiry(checks.map(|s| (s, 1, true))), Some(80));
    }

    #[test]
    fn many_hosts_expire_in_batches_and_leave_no_timers() {
        let (mut absences, start) = (Absences::default(), Instant::now());
        let mut absent = Vec::from_iter((0..200).map(|n| (NodeId::from_bytes([n; 32]), LIMIT)));
        let mut batches = vec![];
        for second in 0..30 {
            let expired = absences.check(start + Duration::from_secs(second), 1, absent.clone());
            absent.retain(|host| !expired.contains(host));
            batches.extend(Some(expired.len()).filter(|count| *count > 0));
        }
        assert_eq!(batches, [64, 64, 64, 8]);
        assert!(absences.since.is_empty());
    }
}
