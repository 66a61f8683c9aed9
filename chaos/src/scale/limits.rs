//! Finds the cluster sizes at which Hale's own limits and the hardware's limits are reached.

use super::leader::{Leader, Measured};
use hale_consensus::ledger::limits;
use hale_membership::Tuning;
use hale_model::wire::MAX_VALUE_BYTES;
use serde::Serialize;

/// The throughput of a 1 Gbit/s network interface.
const NIC_BYTES_PER_SECOND: f64 = 125e6;
/// The upper bound of the search.
const MAX_CLUSTER_SIZE: usize = 10_000_000;

/// A limited resource.
#[derive(Debug, Clone, Serialize)]
pub struct Limit {
    /// The resource.
    pub what: String,
    /// Its capacity.
    pub of: f64,
    /// The cluster size that exhausts it at the given incident rate, or `None` if none does.
    pub nodes: Option<usize>,
    /// The cluster-wide incident rate at that size, if the resource depends on incidents.
    pub incidents_per_hour: Option<f64>,
}

/// Returns all limits, in the order in which they are reached.
pub(super) fn all(measured: &Measured<'_>) -> Vec<Limit> {
    let by_nodes = |what: &str, of: f64, used: &dyn Fn(&Leader) -> f64, depends_on_runs: bool| {
        let nodes = smallest_size(|n| used(&measured.leader(n)) > of);
        let per_host = measured.assumed.incidents_per_hour;
        Limit {
            what: what.into(),
            of,
            nodes,
            incidents_per_hour: nodes
                .filter(|_| depends_on_runs)
                .map(|n| n as f64 * per_host),
        }
    };
    let quic = measured.quic.max_connections as f64;
    let value = MAX_VALUE_BYTES as f64;
    let roster = limits::MAX_NODES as f64;
    let members = Tuning::default().max_members as f64;
    let open = limits::MAX_OPEN_GRANTS as f64;
    let size = |l: &Leader| l.nodes as f64;
    let mut all = vec![
        by_nodes(
            "leader connections, one per following node",
            quic,
            &|l| l.connections,
            false,
        ),
        by_nodes("nodes on the ledger's roster", roster, &size, false),
        by_nodes("members tracked by gossip", members, &size, false),
        by_nodes(
            "bytes of one gossip exchange",
            value,
            &|l| l.exchange_bytes,
            false,
        ),
        by_nodes(
            "bytes of the state sent to a joining node",
            value,
            &|l| l.state_bytes,
            false,
        ),
        by_nodes("grants open at once", open, &|l| l.open, true),
        by_nodes("one core of the leader", 1.0, &|l| l.core, true),
        by_nodes("disk syncs, one per command", 1.0, &|l| l.disk, true),
        by_nodes(
            "bytes out of the leader, at 1 Gbit/s",
            NIC_BYTES_PER_SECOND,
            &|l| l.bytes_out,
            true,
        ),
    ];
    all.sort_by_key(|l| l.nodes.unwrap_or(usize::MAX));
    all
}

/// Returns the smallest size at which a monotonic predicate holds.
fn smallest_size(is_exceeded: impl Fn(usize) -> bool) -> Option<usize> {
    if !is_exceeded(MAX_CLUSTER_SIZE) {
        return None;
    }
    let (mut below, mut from) = (1, MAX_CLUSTER_SIZE);
    while below + 1 < from {
        let middle = below + (from - below) / 2;
        match is_exceeded(middle) {
            true => from = middle,
            false => below = middle,
        }
    }
    Some(from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_size_is_found() {
        assert_eq!(smallest_size(|n| n > 8_192), Some(8_193));
        assert_eq!(smallest_size(|_| false), None);
    }
}
