//! Builds an already formed cluster for simulations, where forming one by gossip would verify a
//! quadratic number of signatures. Each identity comes directly from the instance that signed it.

use super::Membership;

/// The number of members added at once. It limits buffers whose capacity each node retains.
const BATCH_SIZE: usize = 64;

impl Membership {
    /// Makes these instances know each other as live members with no pending broadcasts. Profiles
    /// are not copied; they arrive through [`super::Effect::Exchange`]. No instance may have
    /// handled an event yet.
    pub fn acquaint(nodes: &mut [Self]) {
        let all: Vec<_> = nodes
            .iter()
            .map(|n| foca::Member::alive(*n.foca.identity()))
            .collect();
        for node in nodes {
            let me = node.contact().node;
            // The effects count as already performed.
            let mut effects = vec![];
            for batch in all.chunks(BATCH_SIZE) {
                let others = batch.iter().filter(|m| m.id().contact.node != me).cloned();
                node.drive(&mut effects, |f, r| f.apply_many(others, false, r));
                effects.clear();
            }
            // This terminates, because each broadcast has a limited number of transmissions.
            while node.foca.custom_broadcast_backlog() > 0 && node.foca.num_members() > 0 {
                node.drive(&mut effects, |f, r| f.gossip(r));
            }
            node.probes.arrivals.clear();
            node.counts = super::Counts::default();
        }
    }
}
