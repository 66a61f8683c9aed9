//! Exchanges the full state with a neighbor, which repairs what gossip has missed.

use super::{Effect, Membership};
use crate::MembershipError;
use crate::identity::Id;
use crate::timers::Alarm;
use hale_model::wire;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// The number of invalid profiles tolerated per exchange. An honest peer can send some, for nodes
/// that were just removed or are not known here yet.
const MAX_INVALID_PROFILES: u64 = 64;

/// The payload of a full state exchange.
#[derive(Serialize, Deserialize)]
pub(super) struct FullState {
    pub(super) members: Vec<foca::Member<Id>>,
    #[serde(with = "hale_model::bytes::list")]
    pub(super) profiles: Vec<Vec<u8>>,
}

impl Membership {
    /// Encodes the full state for an exchange with a peer.
    ///
    /// # Errors
    /// Fails if the state is too large to encode.
    pub fn everything(&self) -> Result<Vec<u8>, MembershipError> {
        let me = foca::Member::alive(*self.foca.identity());
        let members = self.known().chain([&me]).cloned().collect();
        Ok(wire::encode(&FullState {
            members,
            profiles: self.profiles.all(),
        })?)
    }

    /// Ends an idle period. The next exchange repairs what gossip misses of the change.
    pub(super) fn note_change(&mut self) {
        self.changes += 1;
        self.probes.changed_at = self.now;
        self.hasten_exchange();
    }

    fn hasten_exchange(&mut self) {
        let period = self.settings.tuning.exchange_period;
        if self.exchange_at > self.now + period * 2 {
            self.schedule_exchange(period);
        }
    }

    pub(super) fn exchange(&mut self, out: &mut Vec<Effect>) {
        // The caller evicts removed members, but can miss one that it has not been shown yet.
        let known = self.known().map(|m| m.id().contact.node);
        for node in Vec::from_iter(known.filter(|node| !(self.settings.admit)(node))) {
            self.evict(&node, out);
        }
        self.prune_profiles();
        let neighbors = self.neighbors.all();
        if let Some(with) = neighbors.get(self.rng.below(neighbors.len())) {
            out.push(Effect::Exchange { with: with.contact });
        }
        let tuning = self.settings.tuning;
        let period = match self.is_idle() {
            true => tuning.idle_exchange_period(self.tuned_for),
            false => tuning.exchange_period,
        };
        // Nodes that start together can miss each other's arrival, so the first pauses are short.
        // Each equals the uptime, which doubles it.
        self.schedule_exchange(self.now.clamp(tuning.exchange_period / 10, period));
    }

    fn schedule_exchange(&mut self, after: Duration) {
        self.exchange_at = self.now + self.jittered(after);
        self.timers.set(self.exchange_at, Alarm::Exchange);
    }

    fn prune_profiles(&self) {
        let me = self.contact().node;
        let known: BTreeSet<_> = self.known().map(|m| m.id().contact.node).collect();
        self.profiles
            .retain(|node| *node == me || known.contains(node));
    }

    pub(super) fn merge_state(&mut self, bytes: &[u8], out: &mut Vec<Effect>) {
        let Ok(theirs) = wire::decode::<FullState>(bytes) else {
            self.counts.refused_packets += 1;
            return;
        };
        let limit = self.settings.tuning.max_members;
        self.counts.refused_members += theirs.members.len().saturating_sub(limit) as u64;
        let Some(updates) = self.validate_members(theirs.members.into_iter().take(limit)) else {
            tracing::debug!("gossip: ignored an exchange with a forged identity");
            self.counts.refused_packets += 1;
            return;
        };
        let revision = self.revision();
        self.changes += updates.len() as u64;
        // No broadcast is needed: other members have this state or get it by their own exchanges.
        self.drive(out, |f, r| f.apply_many(updates.into_iter(), false, r));
        let refused = self.profiles.refused();
        for profile in theirs.profiles.iter().take(limit) {
            self.profiles.take(profile);
            // Limit the signature checks that one peer can cause.
            if self.profiles.refused() - refused > MAX_INVALID_PROFILES {
                tracing::debug!(
                    "gossip: too many invalid profiles; ignored the rest of the exchange"
                );
                break;
            }
        }
        if self.revision() != revision {
            self.hasten_exchange();
        }
    }
}
