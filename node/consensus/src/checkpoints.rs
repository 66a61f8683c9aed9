//! Cosigned checkpoints of the audit log.
//!
//! The leader asks the voters to cosign its tree, and publishes the result in the ledger. The set of
//! cosigners follows the Raft voters, through a proposal that the old and the new set both cosign.
//! [`plan`] and [`SigningState`] are pure; `driver`, `voter` and `gossip` perform the I/O.

mod driver;
mod gossip;
pub mod plan;
mod signed;
mod voter;

pub use gossip::Conflict;
pub use signed::{Refused, SigningState};
pub(crate) use voter::CosignRequest;

use crate::context::Context;
use crate::network::{Reply, Request};
use crate::{Consensus, Ledger};
use hale_audit::note::{Note, SignatureLine};
use hale_model::port::Port;
use hale_model::sync::lock;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a request for a fresh checkpoint waits.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(4);
/// The delay before that request is repeated, as during an election or a handover.
const REFRESH_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Obtains the cosignatures of outside witnesses for a checkpoint. The result is `None` for each
/// witness that did not cosign.
pub type Witnesses = Port<Note, Vec<Option<SignatureLine>>>;

/// The state that the tasks of this module share.
#[derive(Default)]
pub(crate) struct Checkpoints {
    /// The number of fresh checkpoints requested so far.
    requested: watch::Sender<u64>,
    /// The newest checkpoint that this node collected, and how many requests preceded its round.
    collected: watch::Sender<Option<(u64, Note)>>,
    /// The reason why this leader's last round failed.
    problem: Mutex<Option<String>>,
    /// Serializes the checks and writes of this node's signing state.
    signing: Mutex<()>,
    seen: Mutex<gossip::Seen>,
    /// Wakes the gossip to pass on new evidence.
    conflict_found: Notify,
}

impl Consensus {
    /// Starts collecting checkpoints whenever this node leads, and comparing them with other nodes.
    pub fn start_checkpoints(&mut self, witnesses: Option<Witnesses>) {
        let collect = driver::run(Arc::clone(&self.ctx), witnesses);
        self.tasks.spawn_on(collect, &self.threads);
        self.tasks
            .spawn_on(gossip::run(Arc::clone(&self.ctx)), &self.threads);
    }

    /// Returns a checkpoint that the voters cosigned after this call, or `None` if they cannot within
    /// a few seconds.
    pub async fn fresh_checkpoint(&self) -> Option<Note> {
        if self.read_stale(Ledger::rules) < crate::ledger::RULES_WITH_CHECKPOINTS {
            return None;
        }
        let ctx = &self.ctx;
        let fetch = async {
            loop {
                let note = match ctx.leader() {
                    Some(leader) if leader.node == ctx.me.node => ctx.refresh().await,
                    Some(leader) => match ctx
                        .client
                        .ask(&leader, &Request::Refresh, REFRESH_TIMEOUT)
                        .await
                    {
                        Ok(Reply::Notes(notes)) => notes.first().and_then(|text| text.parse().ok()),
                        _ => None,
                    },
                    None => None,
                };
                // Verify the leader's response. This node's ledger may not have the handover yet.
                let is_endorsed = |note: &Note| {
                    let ledger = ctx.view();
                    let active = ledger
                        .cosigners()
                        .active
                        .as_ref()
                        .filter(|a| a.entry < note.tree.size);
                    active.is_some_and(|a| a.set.endorses(note).is_ok())
                };
                match note.filter(is_endorsed) {
                    Some(note) => return note,
                    None => tokio::time::sleep(REFRESH_RETRY_DELAY).await,
                }
            }
        };
        timeout(REFRESH_TIMEOUT, fetch).await.ok()
    }

    /// Returns why this node, as the leader, could not collect its last checkpoint.
    pub fn checkpoint_problem(&self) -> Option<String> {
        lock(&self.ctx.checkpoints.problem).clone()
    }

    /// Returns the evidence that two checkpoints disagree, until an operator removes its file.
    pub fn checkpoint_conflict(&self) -> Option<Conflict> {
        self.ctx.conflict()
    }
}

impl Context {
    /// Waits for the next round of this leader. Concurrent requests share one round.
    pub(crate) async fn refresh(&self) -> Option<Note> {
        let state = &self.checkpoints;
        let mut number = 0;
        state.requested.send_modify(|requested| {
            *requested += 1;
            number = *requested;
        });
        let mut collected = state.collected.subscribe();
        let served =
            collected.wait_for(|c| c.as_ref().is_some_and(|(served, _)| *served >= number));
        let note = timeout(REFRESH_TIMEOUT, served).await.ok()?.ok()?.clone();
        note.map(|(_, note)| note)
    }
}
