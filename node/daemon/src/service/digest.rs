//! Gathers the hosts' histories, and sends the daily digest.

use super::NodeState;
use hale_api::Problem;
use hale_audit::stats;
use hale_cluster::remote::{Request, Response};
use hale_consensus::Ledger;
use hale_model::history::{self, DailyDigest, HostHistory};
use hale_model::{HostName, NodeId, Timestamp};
use hale_support::{next_tick, now};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(20);
const DAY: Duration = Duration::from_secs(86_400);
/// The longest period of a digest that follows missed ones.
const MAX_PERIOD: Duration = Duration::from_secs(7 * 86_400);

/// Sends each digest that is due while this node is responsible for it.
pub(crate) async fn send_daily(node: Arc<NodeState>) {
    loop {
        next_tick(POLL_INTERVAL).await;
        let Some(due) = node.config.current().notify.digest.last_due(now()) else {
            continue;
        };
        let is_done = node
            .history
            .digest_until()
            .is_some_and(|until| (due..=now()).contains(&until));
        // Without a quorum, another node may be sending it too.
        if !is_done && node.sends_digest() && node.consensus.read(|_| ()).await.is_ok() {
            node.send_digest(due).await;
        }
    }
}

impl NodeState {
    /// Returns the history of every host, and the hosts that did not provide theirs.
    pub(super) async fn histories(&self, since: Timestamp) -> (Vec<HostHistory>, Vec<HostName>) {
        let request = Request::get(format!("/v1/history?since={since}"));
        // An older node lacks the route, which must not pass for an empty history.
        let read = |_: &HostName, response: Response| {
            response
                .read::<HostHistory>()
                .map_err(|problem| Problem::internal(problem.message))
        };
        let (others, silent) = self.query_hosts_with(request, |_| true, read).await;
        let others = others
            .into_iter()
            .map(|(host, history)| HostHistory { host, ..history });
        (others.chain([self.history.since(since)]).collect(), silent)
    }

    /// Returns the digest of the last 24 hours.
    pub(super) async fn current_digest(&self) -> DailyDigest {
        let from = now().minus(DAY);
        let (histories, silent) = self.histories(now().minus(stats::REPEAT_PERIOD)).await;
        let mut digest = self.compile_digest(&histories, from..now(), silent);
        digest.add_risks(&histories);
        self.consensus
            .read_stale(|ledger| digest.add_problems(ledger.notes()));
        digest
    }

    fn compile_digest(
        &self,
        histories: &[HostHistory],
        period: Range<Timestamp>,
        silent: Vec<HostName>,
    ) -> DailyDigest {
        let incidents = history::incidents(histories);
        let month = period.end.minus(stats::REPEAT_PERIOD)..period.end;
        DailyDigest {
            most_paged: stats::most_paged(&incidents, &month, &self.settled_incidents()),
            ..DailyDigest::of(&incidents, period.start, period.end, silent)
        }
    }

    /// The leader sends the digest. If it has no receiver for it, the first live node with one does.
    fn sends_digest(&self) -> bool {
        let (me, leader) = (self.consensus.node(), self.consensus.group().leader);
        let can_send = |node: &NodeId| {
            self.consensus.read_stale(|ledger: &Ledger| {
                let receivers = ledger.receivers(node);
                receivers.is_some_and(|all| all.iter().any(|r| !r.is_pager()))
            })
        };
        let first = || self.consensus.alive().chain([me]).filter(can_send).min();
        can_send(&me) && leader.filter(can_send).or_else(first) == Some(me)
    }

    async fn send_digest(&self, due: Timestamp) {
        let (histories, silent) = self.histories(due.minus(stats::REPEAT_PERIOD)).await;
        // A host that did not respond may have sent yesterday's digest.
        let earliest = due.minus(if silent.is_empty() { MAX_PERIOD } else { DAY });
        let earlier = histories.iter().filter_map(|history| history.digest_until);
        let last = earlier.filter(|until| *until <= now()).max();
        let from = last.unwrap_or(due.minus(DAY)).max(earliest);
        let mut digest = self.compile_digest(&histories, from..due, silent);
        let has_new_problem = self
            .consensus
            .read_stale(|ledger| digest.add_problems(ledger.notes()));
        if digest.add_risks(&histories) || has_new_problem || digest.incidents > 0 {
            self.notifier.digest(&digest).await;
        }
        self.history.set_digest_until(due);
    }
}
