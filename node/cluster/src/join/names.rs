//! Decides when a joining node may take a host name that a member has.

use crate::Shared;
use hale_model::{NodeId, sync};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a member must be down before it loses its name. A crashed node restarts within it.
const DEAD_DELAY: Duration = Duration::from_secs(15);
/// How long it is remembered that a member was found missing.
const ABSENCE_RETENTION: Duration = Duration::from_secs(3600);

/// Why a member keeps its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Kept {
    #[error(
        "which is running; stop that node or run `hale remove HOST`, or join under another name \
         with --host"
    )]
    Running,
    #[error("which gossip still reports as alive")]
    Alive,
    #[error("which is not yet known to be dead; it must be down for {} s", DEAD_DELAY.as_secs())]
    RecentlyLost,
    #[error(
        "and this token may not replace hosts; run `hale remove HOST` on a member, or join under \
         another name with --host"
    )]
    ByToken,
}

/// What this node knows about the member that has a name.
#[derive(Debug, Clone, Copy, Default)]
struct Holder {
    is_alive: bool,
    /// It announced that it stops.
    is_stopped: bool,
    /// The time since this node saw it fail.
    lost_for: Option<Duration>,
}

/// When each contested member was first found missing. This node has not seen a member fail if that
/// was before its own start, or if the member has only just been admitted.
#[derive(Default)]
pub(super) struct Absences(Mutex<BTreeMap<NodeId, Instant>>);

impl Absences {
    fn check(&self, node: NodeId, holder: Holder, now: Instant) -> Result<(), Kept> {
        let mut since = sync::lock(&self.0);
        since.retain(|_, at| now - *at < ABSENCE_RETENTION);
        if holder.is_alive {
            since.remove(&node);
            return Err(Kept::Alive);
        }
        let missing_for = now - *since.entry(node).or_insert(now);
        match holder.is_stopped || holder.lost_for.unwrap_or(missing_for) >= DEAD_DELAY {
            true => Ok(()),
            false => Err(Kept::RecentlyLost),
        }
    }
}

/// Checks that a member has stopped or is dead.
pub(super) async fn check_gone(shared: &Shared, node: NodeId) -> Result<(), Kept> {
    if node == shared.key.node_id() {
        return Err(Kept::Running);
    }
    // Gossip can be wrong under load, and is late for a node that has just died or started again.
    let addr = shared.members.addr_of(&node);
    let is_responding = match addr.or_else(|| shared.network.book.addr_of(&node)) {
        Some(addr) => (shared.network.endpoint.join(addr).await).is_ok_and(|l| l.peer() == node),
        None => false,
    };
    let holder = Holder {
        is_alive: is_responding || shared.members.live_addr_of(&node).is_some(),
        is_stopped: shared.consensus.read_stale(|l| l.is_stopped(&node)),
        lost_for: shared.members.lost_for(&node),
    };
    let absences = &shared.admissions.absences;
    let gone = absences.check(node, holder, Instant::now());
    match is_responding && !holder.is_stopped {
        true => Err(Kept::Running),
        false => gone,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    #[test]
    fn a_name_is_free_after_a_clean_stop_or_a_long_absence() {
        let (node, start) = (Keypair::from_seed(&[1; 32]).node_id(), Instant::now());
        let absences = Absences::default();
        for (second, is_alive, is_stopped, lost_for, expected) in [
            (0, true, true, None, Err(Kept::Alive)),
            (0, false, true, Some(0), Ok(())),
            (0, false, false, Some(15), Ok(())),
            (20, false, false, Some(14), Err(Kept::RecentlyLost)),
            // Without a failure that was seen, the time counts from the first request.
            (30, true, false, None, Err(Kept::Alive)),
            (40, false, false, None, Err(Kept::RecentlyLost)),
            (54, false, false, None, Err(Kept::RecentlyLost)),
            (55, false, false, None, Ok(())),
        ] {
            let holder = Holder {
                is_alive,
                is_stopped,
                lost_for: lost_for.map(Duration::from_secs),
            };
            let now = start + Duration::from_secs(second);
            assert_eq!(absences.check(node, holder, now), expected, "{holder:?}");
        }
    }
}
