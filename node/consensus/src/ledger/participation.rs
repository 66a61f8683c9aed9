//! Voter preferences, and ephemeral hosts with their expiry.

use super::roster::check_named;
use super::{Applied, Ledger, RULES_WITH_FLEETS, Row, bad_entry};
use hale_audit::removal;
use hale_model::NodeId;
use hale_model::ledger::{EXPIRE_AFTER, EntryKind, Participation, Refusal, Signed};
use std::time::Duration;

/// With fewer members that may vote, those whose token granted no vote make up this many voters.
pub(crate) const MIN_VOTERS: usize = 3;

impl Ledger {
    /// Returns whether a node joined with a token that granted no vote.
    pub fn is_reserve(&self, node: &NodeId) -> bool {
        self.reserves.contains(node)
    }

    /// Returns whether such nodes may get seats. Dead members count, so an outage opens none.
    pub fn needs_reserves(&self) -> bool {
        let may_vote =
            |node: &&NodeId| !self.is_reserve(node) && self.participation(node).may_vote();
        self.roster.keys().filter(may_vote).take(MIN_VOTERS).count() < MIN_VOTERS
    }

    /// Returns how a node takes part in the cluster.
    pub fn participation(&self, node: &NodeId) -> Participation {
        self.participations.get(node).copied().unwrap_or_default()
    }

    /// Returns the ephemeral nodes, each with the time of absence after which it expires.
    pub fn ephemeral(&self) -> impl Iterator<Item = (NodeId, Duration)> {
        let all = self.participations.iter();
        all.filter_map(|(node, participation)| Some((*node, participation.expire_after()?)))
    }

    pub(super) fn set_participation(
        &mut self,
        node: NodeId,
        participation: Participation,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_FLEETS)?;
        if let Some(time) = participation.expire_after()
            && !EXPIRE_AFTER.contains(&time)
        {
            return bad_entry(format!("an expiry of {time:?} is not in {EXPIRE_AFTER:?}"));
        }
        match participation == Participation::default() {
            true => self.participations.remove(&node),
            false => self.participations.insert(node, participation),
        };
        self.touched.insert(Row::Participation(node));
        Ok(Applied::nothing())
    }

    /// Removes an ephemeral node. Its key is not banned: the host may only have been cut off, and
    /// the bans that operators made must not be evicted by thousands of expiries.
    pub(super) fn expire_host(
        &mut self,
        index: u64,
        node: NodeId,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        self.check_rules(RULES_WITH_FLEETS)?;
        let Some(host) = self.roster.get(&node).cloned() else {
            return Ok(Applied::nothing());
        };
        self.check(&entry, EntryKind::Removal)?;
        check_named(node, removal::node_of(&entry.body))?;
        if entry.signer == node || !self.participation(&node).is_ephemeral() {
            return bad_entry(format!("{host} is not an absent ephemeral host"));
        }
        let mut out = Applied::nothing();
        self.forget_node(index, node, host, &mut out);
        Ok(self.finish(entry, out))
    }
}
