//! Collects this node's view of the cluster.

use super::policy::{Archive, Member, View, clock};
use super::{FleetWatch, lock, undelivered};
use hale_consensus::ledger::RULES_WITH_USERS;
use hale_consensus::{Ledger, Metrics};
use hale_model::ledger::{FleetFault, Window};
use hale_model::{HostName, NodeId, redact};
use hale_storage::ballast;
use hale_support::now;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A node that acknowledged a Raft message within this time is alive, whatever gossip says.
const MAX_RAFT_SILENCE: Duration = hale_consensus::MAX_IDLE_SILENCE;
/// Interval at which voters and learners compare their clock with the voters'.
const GROUP_CLOCK_INTERVAL: Duration = Duration::from_secs(10);
/// The same for the other nodes, of which there may be thousands, and for an idle group whose
/// clocks agree.
const CLOCK_INTERVAL: Duration = Duration::from_secs(60);
/// Limit on the characters quoted from an archive's error.
const MAX_ERROR_CHARS: usize = 200;

impl FleetWatch {
    pub(super) fn view(&self) -> View {
        let (consensus, host) = (&self.deps.consensus, &self.deps.host);
        let metrics = consensus.metrics();
        // Only a possible leader, and a survivor without a quorum, need the members.
        let needs_members = metrics.is_raft_member || metrics.leader.is_none();
        let alive = needs_members.then(|| self.alive(&metrics));
        let windows = consensus.read_stale(|l| self.deps.windows.active(l));
        let (members, is_in_maintenance, is_upgraded) = consensus.read_stale(|l| {
            let alive = alive.filter(|_| l.is_enrolled(&consensus.node()));
            (
                alive.map_or_else(Vec::new, |alive| members(l, &metrics, &alive, &windows)),
                windows.iter().any(|window| window.covers(host, None)),
                l.rules() >= RULES_WITH_USERS,
            )
        });
        let may_store_shared = metrics.leads && is_upgraded;
        View {
            undelivered: match may_store_shared {
                true => consensus.read_stale(|l| undelivered::find(l, &members, &windows, now())),
                false => vec![],
            },
            host: host.clone(),
            has_quorum: metrics.leader.is_some(),
            may_store_shared,
            is_ledger_stopped: metrics.trouble.is_some(),
            is_in_maintenance,
            members,
            stalled: self.stalled(),
            free_bytes: ballast::free_space(&self.deps.data_dir),
            growing_files: vec![],
            clock_offsets: lock(&self.clock_offsets).clone(),
            // Nothing is archived during a rolling upgrade.
            archives: match is_upgraded {
                true => self.archives(metrics.entries),
                false => vec![],
            },
            incidents: self.stored(),
        }
    }

    fn stalled(&self) -> BTreeSet<HostName> {
        let (consensus, own) = (&self.deps.consensus, self.deps.liveness.stalled());
        let nodes = self
            .cluster
            .iter()
            .flat_map(|cluster| cluster.members.stalled());
        let hosts = nodes.filter_map(|node| consensus.read_stale(|l| l.host_of(&node).cloned()));
        hosts.chain(own.map(|_| self.deps.host.clone())).collect()
    }

    fn alive(&self, metrics: &Metrics) -> BTreeSet<NodeId> {
        let me = self.deps.consensus.node();
        let gossiping = self.cluster.iter().flat_map(|c| c.members.others(&me));
        let silent = metrics.silent.iter();
        let acknowledging = silent.filter(|(_, silence)| **silence < MAX_RAFT_SILENCE);
        let others = gossiping.map(|contact| contact.node);
        let others = others.chain(acknowledging.map(|(node, _)| *node));
        others.chain([me]).collect()
    }

    fn archives(&self, entries: u64) -> Vec<Archive> {
        let archive = |view: hale_api::ArchiveView| Archive {
            fault: match view.retention_seconds {
                Some(_) => FleetFault::BucketStalled(view.destination),
                None => FleetFault::DirectoryStalled(view.destination),
            },
            lag: (view.lag_seconds)
                .filter(|_| view.lag_entries != Some(0))
                .map(Duration::from_secs),
            error: (view.error).map(|e| redact::text(&e).chars().take(MAX_ERROR_CHARS).collect()),
        };
        self.audit.views(entries).into_iter().map(archive).collect()
    }

    /// Measures the clock offsets until it is aborted.
    pub(super) async fn compare_clocks(self: Arc<Self>) {
        let (Some(cluster), consensus) = (&self.cluster, &self.deps.consensus) else {
            return;
        };
        loop {
            let is_settled = consensus.is_idle() && clock(&lock(&self.clock_offsets)).is_none();
            let interval = match consensus.is_raft_member() && !is_settled {
                true => GROUP_CLOCK_INTERVAL,
                false => CLOCK_INTERVAL,
            };
            tokio::time::sleep(interval).await;
            // Older nodes do not know the request.
            if consensus.read_stale(Ledger::rules) < RULES_WITH_USERS {
                continue;
            }
            let offsets = cluster.clock_offsets(|o| clock(o).is_none()).await;
            *lock(&self.clock_offsets) = offsets;
        }
    }
}

fn members(
    ledger: &Ledger,
    metrics: &Metrics,
    alive: &BTreeSet<NodeId>,
    windows: &[Window],
) -> Vec<Member> {
    let members = ledger.roster().map(|(node, host)| Member {
        host: host.clone(),
        is_alive: alive.contains(node),
        is_voter: metrics.voters.iter().any(|voter| voter.node == *node),
        is_excused: ledger.is_stopped(node) || windows.iter().any(|w| w.covers(host, None)),
        is_away: ledger.is_stopped(node) && !windows.iter().any(|w| w.covers(host, None)),
        is_ephemeral: ledger.participation(node).is_ephemeral(),
    });
    members.collect()
}
