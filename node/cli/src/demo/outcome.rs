//! The demo's results and its JSON output.

use crate::demo::DemoError;
use crate::demo::fleet::Fleet;
use crate::demo::forming::seats;
use crate::demo::loss::Survival;
use crate::demo::world::World;
use hale_model::{Change, Stage, TimelineEvent};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// Time for the copies of the audit log to become identical after the last write.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of one fault.
#[derive(Debug, Clone)]
pub(super) struct Healing {
    pub(super) fault: &'static str,
    pub(super) healed: bool,
    /// Its events, each with the seconds since the injection.
    pub(super) story: Vec<(TimelineEvent, f64)>,
    /// The changes that Hale found to be the cause.
    pub(super) changes: Vec<Change>,
    /// The result of the demo's independent check.
    pub(super) proof: String,
}

/// The comparison of the nodes' audit logs.
#[derive(Debug, Clone, Default)]
pub(super) struct Chains {
    /// The number of copies. Nodes without a Raft role keep none.
    pub(super) copies: usize,
    /// Whether all copies verify and are identical.
    pub(super) are_equal: bool,
}

impl Chains {
    /// Verifies every node's audit log, retrying until all are identical or the timeout expires.
    pub(super) async fn compare(fleet: &Fleet) -> Result<Self, DemoError> {
        let (voters, learners) = seats(fleet.members.len());
        let began = Instant::now();
        loop {
            let mut found = Vec::new();
            for member in &fleet.members {
                let verified = member
                    .api
                    .get_with_retry("/v1/audit/verify", CONVERGENCE_TIMEOUT)
                    .await?;
                let tip = (verified["entries"].clone(), verified["tip"].clone());
                found.push((verified["valid"].as_bool() == Some(true), tip));
            }
            let are_equal = found.iter().all(|f| f.0) && found.windows(2).all(|w| w[0] == w[1]);
            if are_equal || began.elapsed() > CONVERGENCE_TIMEOUT {
                return Ok(Self {
                    copies: voters + learners,
                    are_equal,
                });
            }
        }
    }
}

/// The results of the whole demo.
#[derive(Default)]
pub(super) struct Outcome {
    /// The time to form the cluster, or `None` for a single node.
    pub(super) formed: Option<Duration>,
    pub(super) healings: Vec<Healing>,
    pub(super) survival: Option<Survival>,
    pub(super) chain: Value,
    pub(super) chains: Chains,
}

impl Outcome {
    /// Returns whether every fault was fixed, any failover succeeded and the audit log verifies.
    pub(super) fn is_good(&self, with_loss: bool) -> bool {
        let survived = self.survival.as_ref().map_or(!with_loss, Survival::is_good);
        let healed = !self.healings.is_empty() && self.healings.iter().all(|event| event.healed);
        let proven = self.chain["valid"].as_bool() == Some(true) && self.chains.are_equal;
        healed && survived && proven
    }

    /// Returns the JSON output.
    pub(super) fn summary(&self, world: &World, took: Duration, is_good: bool) -> Value {
        let faults: Vec<Value> = self.healings.iter().map(Healing::summary).collect();
        json!({
            "healed": is_good,
            "seconds": took.as_secs_f64(),
            "faults": faults,
            "chain": self.chain,
            "page": world.holder().api.page(),
            "cluster": self.cluster(&world.fleet),
        })
    }

    fn cluster(&self, fleet: &Fleet) -> Value {
        let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
        let survival = self.survival.as_ref();
        let members = fleet.members.iter().map(|m| {
            json!({
                "host": m.host,
                "page": m.api.page(),
                "data_dir": m.data_dir,
                "resident_bytes": m.resident_bytes(),
            })
        });
        json!({
            "nodes": fleet.members.len(),
            "formed_ms": self.formed.map(ms),
            "killed": survival.map(|s| &s.killed),
            "new_leader": survival.and_then(|s| s.new_leader.as_ref()),
            "new_leader_ms": survival.and_then(|s| s.new_leader_after).map(ms),
            "record_kept": survival.map(|s| s.is_kept),
            "caught_up_ms": survival.and_then(|s| s.caught_up_after).map(ms),
            "chains_equal": self.chains.are_equal,
            "members": members.collect::<Vec<Value>>(),
        })
    }
}

impl Healing {
    fn summary(&self) -> Value {
        let at = |stage| {
            let found = self.story.iter().find(|(event, _)| event.stage == stage);
            found.map(|(_, seconds)| *seconds)
        };
        let story: Vec<&TimelineEvent> = self.story.iter().map(|(event, _)| event).collect();
        json!({
            "fault": self.fault,
            "healed": self.healed,
            "seconds_to_detect": at(Stage::Detected),
            "seconds_to_record": at(Stage::Recorded),
            "proof": self.proof,
            "changes": self.changes,
            "story": story,
        })
    }
}
