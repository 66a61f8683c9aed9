//! Seeds the baselines of new series from peers with the same role. The baseline actor checks them
//! against this host's own samples before it uses them.

use super::NodeState;
use hale_api::{
    Consistency, MAX_STATES, MemberState, MemberView, Reply, StateView, States, StatesRequest,
};
use hale_baseline::actor::Message;
use hale_baseline::host::{Known, MAX_PEERS};
use hale_cluster::remote::Request;
use hale_model::{HostName, NodeId, SeriesKey};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The tag that identifies peers with the same role.
const ROLE_TAG: &str = "role";
/// Interval between checks for new series.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Fetches baselines for new series for as long as the node runs.
pub(crate) async fn learn(node: Weak<NodeState>) {
    loop {
        hale_support::next_tick(POLL_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        if let Err(problem) = fetch_from_peers(&node).await {
            tracing::debug!(%problem, "failed to request baselines from peers");
        }
    }
}

async fn fetch_from_peers(node: &Arc<NodeState>) -> Reply<()> {
    let peers = peers(node).await?;
    if peers.is_empty() {
        return Ok(());
    }
    let new = node.call_baseline(Message::Newcomers).await;
    let new = new.unwrap_or_default();
    let mut known: BTreeMap<SeriesKey, Vec<(HostName, Vec<u8>)>> = BTreeMap::new();
    let mut responded = new.is_empty();
    for (host, peer) in &peers {
        for part in new.chunks(MAX_STATES) {
            let request = StatesRequest {
                series: part.iter().map(ToString::to_string).collect(),
            };
            let path = format!("/v1/hosts/{host}/baselines/states");
            let response: States = match node.call_node(*peer, Request::post(path, &request)?).await
            {
                Ok(response) => response,
                Err(problem) => {
                    tracing::debug!(%host, %problem, "failed to fetch baselines from a peer");
                    break;
                }
            };
            responded = true;
            for state in response.states.into_iter().take(MAX_STATES) {
                let series = SeriesKey::parse(&state.series).filter(|s| part.contains(s));
                if let (Some(series), Some(bytes)) = (series, from_hex(&state.state)) {
                    known.entry(series).or_default().push((host.clone(), bytes));
                }
            }
        }
    }
    if !responded {
        node.slots.baseline.send(Message::NotAnswered(new));
    }
    if known.is_empty() {
        return Ok(());
    }
    let known: Vec<Known> = known.into_iter().collect();
    let message = |reply| Message::Known(known, reply);
    let candidates = node.call_baseline(message).await.unwrap_or_default();
    let names: Vec<&str> = peers.iter().map(|(h, _)| h.as_str()).collect();
    tracing::info!(
        series = candidates,
        peers = names.join(", "),
        "validating baselines from peers with the same role against this host's samples"
    );
    Ok(())
}

/// Returns live peers with this host's role. Starts after this host in name order and wraps around,
/// to spread the load.
async fn peers(node: &NodeState) -> Reply<Vec<(HostName, NodeId)>> {
    let has_role = node.config.current().telemetry.tags.contains_key(ROLE_TAG);
    if node.cluster.is_none() || !has_role {
        return Ok(vec![]);
    }
    let members = node.members(Consistency::Stale).await?;
    let Some(own) = members.iter().position(|m| m.is_self) else {
        return Ok(vec![]);
    };
    let Some(role) = members[own].tags.get(ROLE_TAG) else {
        return Ok(vec![]);
    };
    let is_peer = |m: &&MemberView| {
        !m.is_self
            && !m.removed
            && m.state == MemberState::Alive
            && m.tags.get(ROLE_TAG) == Some(role)
    };
    let (before, after) = members.split_at(own);
    let found = after.iter().chain(before).filter(is_peer).take(MAX_PEERS);
    Ok(found.map(|m| (m.host.clone(), m.node)).collect())
}

/// Returns this host's baselines for a peer.
pub(crate) async fn states(node: &NodeState, request: StatesRequest) -> Reply<States> {
    let series = request.series.iter().filter_map(|s| SeriesKey::parse(s));
    let series: Vec<SeriesKey> = series.take(MAX_STATES).collect();
    let message = |reply| Message::States(series, reply);
    let known = node.call_baseline(message).await?;
    let view = |(series, bytes): (SeriesKey, Vec<u8>)| StateView {
        series: series.to_string(),
        state: to_hex(&bytes),
    };
    Ok(States {
        states: known.into_iter().map(view).collect(),
    })
}

/// Encodes bytes as hexadecimal.
fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    let (pairs, []) = digits.as_chunks::<2>() else {
        return None;
    };
    let digit = |d: u8| char::from(d).to_digit(16);
    let byte = |[a, b]: &[u8; 2]| u8::try_from(16 * digit(*a)? + digit(*b)?).ok();
    pairs.iter().map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_round_trips_and_invalid_text_is_rejected() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(from_hex(&to_hex(&bytes)), Some(bytes));
        for bad in ["0", "0g", "+1", "é0"] {
            assert_eq!(from_hex(bad), None, "{bad}");
        }
    }
}
