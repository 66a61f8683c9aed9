//! Connects the notification engine to this node's ledger and disk.

use crate::Dependencies;
use hale_cluster::acting;
use hale_consensus::{Consensus, Ledger};
use hale_model::access::Caller;
use hale_model::error::with_causes;
use hale_model::ledger::{Answer, ApprovalState, Command, LedgerError};
use hale_model::notify::OutboxChange;
use hale_model::{Keypair, Timestamp};
use hale_notify::{Click, Cluster, Topology};
use hale_storage::data_dir::{predates_urgency, write_private};
use hale_support::now;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

/// The file with the notifications that only this node has.
const QUEUE_FILE: &str = "notifications.json";

pub(super) struct Node {
    consensus: Arc<Consensus>,
    key: Keypair,
    path: PathBuf,
    api_url: String,
    predates_urgency: bool,
}

impl Node {
    pub(super) fn new(deps: &Dependencies) -> Self {
        Self {
            consensus: Arc::clone(&deps.consensus),
            key: deps.key.clone(),
            path: deps.data_dir.join(QUEUE_FILE),
            api_url: deps.api_url.clone(),
            predates_urgency: predates_urgency(&deps.data_dir),
        }
    }

    /// Reads the saved queue, if there is one.
    pub(super) fn load(&self) -> Option<Vec<u8>> {
        let saved = std::fs::read(&self.path);
        if let Err(error) = &saved
            && error.kind() != ErrorKind::NotFound
        {
            let path = self.path.display();
            tracing::error!(%error, %path, "cannot read the saved notification queue");
        }
        saved.ok()
    }
}

impl Cluster for Node {
    fn id(&self) -> u64 {
        self.consensus.cluster_id()
    }

    fn url(&self) -> &str {
        &self.api_url
    }

    fn now(&self) -> Timestamp {
        now()
    }

    fn predates_urgency(&self) -> bool {
        self.predates_urgency
    }

    fn is_leader(&self) -> bool {
        self.consensus.group().leader == Some(self.consensus.node())
    }

    fn topology(&self) -> Topology {
        let group = self.consensus.group();
        Topology {
            me: self.consensus.node(),
            leader: group.leader,
            raft_members: group.members().map(|peer| peer.node).collect(),
            alive: self.consensus.alive().collect(),
        }
    }

    fn read<T>(&self, view: impl FnOnce(&Ledger) -> T) -> T {
        self.consensus.read_stale(view)
    }

    async fn refresh(&self) -> bool {
        self.consensus.read(|_| ()).await.is_ok()
    }

    async fn propose(&self, change: OutboxChange) -> Result<Answer, LedgerError> {
        // A leader without a quorum would log the change and commit it later, after this node has
        // sent the notification itself.
        if self.consensus.metrics().leader.is_none() {
            self.consensus.read(|_| ()).await?;
        }
        let node = self.consensus.node();
        let command = Command::Outbox { node, change };
        self.consensus.propose(command).await
    }

    async fn save(&self, state: Vec<u8>) -> Result<(), String> {
        let path = self.path.clone();
        let written = tokio::task::spawn_blocking(move || write_private(&path, &state));
        let written = written.await.map_err(|e| e.to_string())?;
        written.map_err(|e| with_causes(&e))
    }

    async fn answer(&self, click: Click) -> Result<(String, bool), String> {
        let caller = Caller::vouched(click.actor);
        let (name, has_several) = (caller.name(), !click.others.is_empty());
        let mut requests = vec![(click.approval, Some(click.plan_digest))];
        requests.extend(click.others.into_iter().map(|id| (id, None)));
        let (mut lines, mut errors, mut is_pending) = (vec![], vec![], false);
        for (id, plan) in requests {
            let answered = acting::answer(
                &self.consensus,
                &self.key,
                &caller,
                id.clone(),
                acting::Choice::of(click.is_approval, click.is_always),
                plan,
                "",
            )
            .await;
            let known = self.read(|l| l.approval(&id).map(|a| (a.host.clone(), a.state)));
            let waits = matches!(known, Some((_, ApprovalState::Waiting)));
            let host = known
                .filter(|_| has_several)
                .map(|(host, _)| format!("{host}: "))
                .unwrap_or_default();
            is_pending |= waits;
            match answered {
                Err(problem) => errors.push(host + &problem.message),
                Ok(_) if !click.is_approval => lines.push(format!("{host}Denied by {name}.")),
                Ok(_) if waits => lines.push(format!(
                    "{host}Approved by {name}. Another approver is needed."
                )),
                Ok(view) => {
                    let outlook = view.standing.map(|one| format!(" {}", one.outlook()));
                    lines.push(format!(
                        "{host}Approved by {name}.{}",
                        outlook.unwrap_or_default()
                    ));
                }
            }
        }
        match lines.is_empty() {
            true => Err(errors.join("\n")),
            false => Ok(([errors, lines].concat().join("\n"), is_pending)),
        }
    }
}
