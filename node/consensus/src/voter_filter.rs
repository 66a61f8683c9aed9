//! Accepts leader and candidate messages from known voters only.
//!
//! Raft accepts messages from any node and follows the highest term (§5.1), so that a node with a
//! stale membership can learn the new one. Here every cluster member can connect, and nearly all
//! are outside the group: one `Vote` with a huge term would depose the leader, and one `Append`
//! could write anything to the ledger. Senders are therefore checked against this node's newest
//! membership, committed or not:
//!
//! - While a leader is in contact, the local log's membership applies. No other node can be elected
//!   meanwhile, because a majority grants no vote during the leader's lease.
//! - Without a leader, this node may have missed a change, so the group reported to
//!   [`crate::mirror`] also applies. A node outside the group with a fresh report uses only that.
//!   A rejected sender triggers a membership query to the known members. This node chooses those
//!   connections, so the rejected sender cannot respond in their place.
//! - A node that knows no group accepts any sender: it has no state to corrupt.
//!
//! The filter cannot block an election. A candidate unknown to a voter either wins without that
//! voter, which then learns the membership, or loses to another voter that both know and that has
//! every committed entry: majorities of consecutive memberships intersect (§6). If that voter is
//! gone too, the membership query ends the wait after one lease and [`crate::mirror`]'s next poll.
//!
//! Raft trusts its voters and does not tolerate one that lies. Such a voter still cannot stop a
//! node: implausible terms and out-of-order entries are rejected.

use crate::context::{Context, Running};
use crate::types::{Group, Types, Vote};
use hale_model::NodeId;
use openraft::raft::AppendEntriesRequest;
use std::sync::atomic::Ordering;

/// No election advances the term this far: at 10 elections per second it takes 13 years. Without a
/// limit a peer could claim the last term and prevent all further elections.
const MAX_TERMS_AHEAD: u64 = 1 << 32;

impl Context {
    /// Returns whether the peer may act as leader or candidate. If not, requests a membership
    /// query.
    pub(crate) fn may_lead(&self, running: &Running, peer: &NodeId) -> bool {
        let is_inside = running.is_voter(&self.me.node).is_some();
        let may = if is_inside && self.has_leader_lease() {
            running.is_voter(peer) == Some(true)
        } else {
            let (own, reported) = (running.group(), self.mirror.group());
            let has_fresh_report = self.mirror.is_fresh() && reported.term >= own.term;
            eligible_leaders(&own, &reported, !is_inside && has_fresh_report).any(|v| v == *peer)
                || own.voters.is_empty() && reported.voters.is_empty()
        };
        if !may {
            self.role
                .needs_membership_query
                .store(true, Ordering::Relaxed);
        }
        may
    }
}

/// Returns the nodes that may lead while no leader is in contact.
fn eligible_leaders<'a>(
    own: &'a Group,
    reported: &'a Group,
    reported_only: bool,
) -> impl Iterator<Item = NodeId> + 'a {
    let own_counts = !reported_only;
    let reported_counts = reported_only || reported.term >= own.term;
    let own = own.voters.iter().filter(move |_| own_counts);
    let reported = reported.voters.iter().filter(move |_| reported_counts);
    own.chain(reported).map(|p| p.node)
}

/// Returns whether elections could have advanced `known_term` to the vote's term.
pub(crate) fn is_plausible_term(known_term: u64, vote: &Vote) -> bool {
    vote.leader_id.term <= known_term.saturating_add(MAX_TERMS_AHEAD)
}

/// Returns whether the entries are consecutive and none has a later term than its leader. openraft
/// assumes both.
pub(crate) fn is_in_order(rpc: &AppendEntriesRequest<Types>) -> bool {
    let mut last = rpc.prev_log_id;
    rpc.entries.iter().all(|entry| {
        let id = entry.log_id;
        let follows = last.map_or(id.index == 0, |l| {
            l.index.checked_add(1) == Some(id.index) && l.leader_id <= id.leader_id
        });
        last = Some(id);
        follows && id.leader_id <= rpc.vote.leader_id
    })
}
