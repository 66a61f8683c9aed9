//! Lets a node find out that it was removed or replaced. Its former peers refuse its key on every
//! other lane, which it cannot tell from a partition.

use super::RESPONSE;
use crate::Shared;
use crate::maintenance::jitter;
use hale_consensus::Ledger;
use hale_model::{HostName, NodeId, wire};
use hale_support::next_tick;
use hale_transport::{Stream, TransportError};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::Duration;

/// The frame kind of the question. Its payload is the asking node's host name.
pub(super) const STANDING: u8 = 0x42;
/// The interval of questions while no peer is alive.
const ASK_INTERVAL: Duration = Duration::from_secs(6);
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of addresses that are asked at once.
const MAX_ASKED: usize = 4;

/// How a node's membership ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Dismissal {
    /// It was removed, and its name is free.
    Removed,
    /// It was removed, and this node has its name.
    ReplacedBy(NodeId),
}

/// Answers the question. A key that never was a member learns nothing.
pub(super) async fn serve(shared: &Shared, stream: &mut Stream, payload: &[u8]) {
    let Ok(host) = wire::decode::<HostName>(payload) else {
        return shared.counters.count_join();
    };
    let peer = stream.peer();
    let dismissal = shared.consensus.read_stale(|l: &Ledger| {
        let successor = || l.holder_of(&host).map(Dismissal::ReplacedBy);
        (l.was_removed(&peer)).then(|| successor().unwrap_or(Dismissal::Removed))
    });
    // The peer asks again if the response is lost.
    if let Ok(bytes) = wire::encode(&dismissal)
        && stream.send(RESPONSE, &bytes).await.is_ok()
    {
        stream.finish();
    }
}

/// Returns once this node must stop: another has its name, or it was removed before it started. A
/// node that is removed while it runs keeps serving its own history.
pub async fn dismissed(shared: &Shared) -> Dismissal {
    let me = shared.key.node_id();
    loop {
        next_tick(ASK_INTERVAL).await;
        if shared.members.alive_count() > 1 {
            continue;
        }
        let mut answers = ask_peers(shared).await;
        answers.retain(|(peer, _)| {
            *peer != me && shared.consensus.read_stale(|l| l.is_enrolled(peer))
        });
        let group = shared.consensus.group();
        match credible(&answers, |peer| group.members().any(|m| m.node == *peer)) {
            Some(Dismissal::Removed) if shared.consensus.age().is_some() => {}
            Some(dismissal) => return dismissal,
            None => {}
        }
    }
}

/// Returns an answer of a voter or learner, or one that 2 other members agree on.
fn credible(
    answers: &[(NodeId, Dismissal)],
    is_in_group: impl Fn(&NodeId) -> bool,
) -> Option<Dismissal> {
    let is_credible = |(peer, answer): &&(NodeId, Dismissal)| {
        is_in_group(peer) || answers.iter().any(|(p, a)| p != peer && a == answer)
    };
    answers.iter().find(is_credible).map(|(_, answer)| *answer)
}

/// Asks some of the last known addresses and the seeds, and returns the dismissals by sender.
async fn ask_peers(shared: &Shared) -> Vec<(NodeId, Dismissal)> {
    let known = shared.network.book.all();
    let mut addrs: Vec<SocketAddr> = known.into_iter().map(|(_, addr)| addr).collect();
    for seed in &shared.settings.seeds {
        addrs.extend(super::resolve(seed).await.unwrap_or_default());
    }
    addrs.retain(|addr| *addr != shared.advertised);
    addrs.sort_unstable();
    addrs.dedup();
    while addrs.len() > MAX_ASKED {
        addrs.swap_remove((jitter() * addrs.len() as f64) as usize);
    }
    let mut answers = vec![];
    for addr in addrs {
        if let Ok(Ok((peer, Some(dismissal)))) =
            tokio::time::timeout(ASK_TIMEOUT, ask(shared, addr)).await
        {
            answers.push((peer, dismissal));
        }
    }
    answers
}

async fn ask(
    shared: &Shared,
    addr: SocketAddr,
) -> Result<(NodeId, Option<Dismissal>), TransportError> {
    let link = shared.network.endpoint.join(addr).await?;
    let mut stream = link.open().await?;
    stream.send(STANDING, &wire::encode(&shared.host)?).await?;
    stream.finish();
    let frame = stream.recv().await?.ok_or(TransportError::NoAnswer)?;
    Ok((link.peer(), wire::decode(frame.payload())?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    #[test]
    fn one_member_outside_the_raft_group_cannot_stop_a_node() {
        let [voter, a, b] = [1, 2, 3].map(|n| Keypair::from_seed(&[n; 32]).node_id());
        let (removed, replaced) = (Dismissal::Removed, Dismissal::ReplacedBy(b));
        for (answers, expected) in [
            (vec![(a, removed)], None),
            (vec![(a, removed), (a, removed)], None),
            (vec![(a, removed), (b, replaced)], None),
            (vec![(a, removed), (b, removed)], Some(removed)),
            (vec![(a, removed), (voter, replaced)], Some(replaced)),
        ] {
            assert_eq!(credible(&answers, |peer| *peer == voter), expected);
        }
    }
}
