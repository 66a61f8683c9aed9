//! Performs the steps of [`plan`] on the leader. An idle log causes no work.

use super::plan::{self, Step};
use super::{CosignRequest, Witnesses};
use crate::context::{Context, wall_clock};
use crate::network::{Reply, Request, RpcFailure};
use crate::store::blocking;
use crate::types::Peer;
use hale_audit::merkle::Tree;
use hale_audit::note::{Note, SignatureLine};
use hale_audit::voters::{self, Voter, VoterSet};
use hale_model::ledger::{Answer, Command};
use hale_model::sync::lock;
use hale_model::{Keypair, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// The minimum time between rounds that new entries cause. Each costs every voter an fsync.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);
/// The minimum time between any two steps, which limits the rounds that requests can cause.
const STEP_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The delay before a round is repeated for a witness that did not cosign.
const WITNESS_RETRY_DELAY: Duration = Duration::from_secs(15);
const COSIGN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the remaining voters have once a majority has cosigned.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(100);

struct Driver {
    ctx: Arc<Context>,
    witnesses: Option<Witnesses>,
    /// The earliest time of the next round that is not requested.
    next_round: Instant,
    /// The time at which to repeat the last round, which lacks a witness.
    repeat_at: Option<Instant>,
}

/// Runs until the node stops.
pub(super) async fn run(ctx: Arc<Context>, witnesses: Option<Witnesses>) {
    let (mut applied, mut requested) = (
        ctx.ledger.watch_applied(),
        ctx.checkpoints.requested.subscribe(),
    );
    let mut driver = Driver {
        ctx: Arc::clone(&ctx),
        // The stored checkpoint may be older than a witness's configuration.
        repeat_at: witnesses.as_ref().map(|_| Instant::now()),
        witnesses,
        next_round: Instant::now(),
    };
    while !ctx.is_stopping() {
        applied.mark_unchanged();
        let requests = *requested.borrow_and_update();
        let result = match ctx.leads() {
            true => driver.step(requests).await,
            false => Ok(None),
        };
        let problem = result.as_ref().err().cloned();
        let earlier = std::mem::replace(&mut *lock(&ctx.checkpoints.problem), problem.clone());
        if let Some(cause) = problem.filter(|_| earlier.is_none()) {
            tracing::warn!(
                cause,
                "failed to collect a checkpoint of the audit log; will retry"
            );
        }
        sleep(if result.is_ok() {
            STEP_INTERVAL
        } else {
            RETRY_DELAY
        })
        .await;
        let wake_at = result.unwrap_or(Some(Instant::now()));
        tokio::select! {
            _ = applied.changed() => {}
            _ = requested.changed() => {}
            () = tokio::time::sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
        }
    }
}

impl Driver {
    /// Takes one step, and returns when another is due if nothing changes.
    async fn step(&mut self, requests: u64) -> Result<Option<Instant>, String> {
        let ctx = Arc::clone(&self.ctx);
        let running = ctx.running().map_err(|e| e.to_string())?;
        let voters = running.settled_voters();
        // Raft updates its metrics after it applies a change of voters, so no entry signals the end.
        let recheck_at = voters.is_none().then(|| Instant::now() + RETRY_DELAY);
        let step = plan::next(&ctx.ledger.read(), voters.as_deref());
        match step {
            Step::Wait => return Ok(recheck_at),
            Step::Found(voters) => self.found(voters).await?,
            Step::Propose(set) => self.propose(&set).await?,
            Step::HandOver { size, old, new } => self.hand_over(size, old, new).await?,
            Step::Cosign { size, set } => {
                return Ok(self.checkpoint(size, &set, requests).await?.or(recheck_at));
            }
        }
        Ok(Some(Instant::now()))
    }

    async fn commit(&self, command: Command) -> Result<(), String> {
        match self.ctx.propose(command).await {
            Ok(Answer::Refused(refusal)) => Err(refusal.to_string()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn found(&self, voters: Vec<Voter>) -> Result<(), String> {
        let key = Keypair::generate().map_err(|e| e.to_string())?;
        let stored = blocking(|| self.ctx.store_log_key(&key));
        stored.map_err(|e| format!("cannot store the log key: {e}"))?;
        let set = VoterSet::founding(self.ctx.config.cluster, key.node_id(), voters);
        self.propose(&set).await?;
        tracing::info!(
            origin = set.origin,
            "started an origin of the audit log; `hale audit trust` writes its trust file"
        );
        Ok(())
    }

    async fn propose(&self, set: &VoterSet) -> Result<(), String> {
        let previous = self.ctx.ledger.read().last_cosigned().cloned();
        let previous = previous.filter(|last| last.origin != set.origin);
        let entry = set.propose(previous.as_ref(), wall_clock(), &self.ctx.config.key);
        self.commit(Command::Voters { entry }).await
    }

    async fn hand_over(
        &self,
        size: u64,
        old: Option<VoterSet>,
        new: VoterSet,
    ) -> Result<(), String> {
        let sets: Vec<&VoterSet> = old.iter().chain([&new]).collect();
        let key = match self.log_key(&sets).await {
            Ok(key) => key,
            // The leader that proposed this origin is gone with its key, and nothing was signed yet.
            Err(_) if old.is_none() => return self.found(new.voters).await,
            Err(why) => return Err(why),
        };
        let note = self.collect(size, &sets, &key).await?;
        let entry = voters::handover(&note, wall_clock(), &self.ctx.config.key);
        self.commit(Command::Handover { entry }).await
    }

    async fn checkpoint(
        &mut self,
        size: u64,
        set: &VoterSet,
        requests: u64,
    ) -> Result<Option<Instant>, String> {
        let (ctx, now) = (Arc::clone(&self.ctx), Instant::now());
        let served = ctx
            .checkpoints
            .collected
            .borrow()
            .as_ref()
            .map_or(0, |(served, _)| *served);
        let published = ctx.ledger.read().checkpoint();
        let due = match &published {
            None => Some(now),
            Some(note) if note.tree.size < size => Some(self.next_round),
            Some(_) => self.repeat_at,
        };
        if requests == served && due.is_none_or(|due| due > now) {
            return Ok(due);
        }
        let mut note = self
            .collect(size, &[set], &self.log_key(&[set]).await?)
            .await?;
        if let Some(witnesses) = &self.witnesses {
            let lines = witnesses(note.clone()).await;
            self.repeat_at = lines
                .contains(&None)
                .then(|| Instant::now() + WITNESS_RETRY_DELAY);
            note.signatures.extend(lines.into_iter().flatten());
        }
        self.next_round = now + ROUND_INTERVAL;
        // Newer times alone are not worth a write to the ledger.
        if published
            .is_none_or(|p| p.tree.size < size || p.signatures.len() < note.signatures.len())
        {
            self.commit(Command::Checkpoint {
                note: note.to_string(),
            })
            .await?;
        }
        ctx.checkpoints
            .collected
            .send_replace(Some((requests, note)));
        Ok(Some(Instant::now()))
    }

    fn ask(
        &self,
        node: NodeId,
        request: Request,
    ) -> impl Future<Output = Result<Reply, RpcFailure>> + use<> {
        let known = self.ctx.group().members().find(|p| p.node == node).cloned();
        let (peer, client) = (
            known.unwrap_or(Peer {
                node,
                addr: String::new(),
            }),
            self.ctx.client.clone(),
        );
        async move { client.ask(&peer, &request, COSIGN_TIMEOUT).await }
    }

    /// Returns the log key, from another voter if this node has never cosigned with it.
    async fn log_key(&self, sets: &[&VoterSet]) -> Result<Keypair, String> {
        let public = sets[0].log_key;
        if let Some(key) = self.ctx.log_key(&public) {
            return Ok(key);
        }
        let mut requests = JoinSet::new();
        for voter in sets
            .iter()
            .flat_map(|set| &set.voters)
            .filter(|v| v.node != self.ctx.me.node)
        {
            requests.spawn(self.ask(voter.node, Request::LogKey(public)));
        }
        while let Some(reply) = requests.join_next().await {
            if let Ok(Ok(Reply::LogKey(seed))) = reply
                && Keypair::from_seed(&seed).node_id() == public
            {
                return Ok(Keypair::from_seed(&seed));
            }
        }
        Err("no reachable voter has the log key".into())
    }

    /// Returns the checkpoint of `size` entries once each of the sets endorses it.
    async fn collect(&self, size: u64, sets: &[&VoterSet], key: &Keypair) -> Result<Note, String> {
        let ctx = &self.ctx;
        ctx.has_entries(size).await;
        let root = blocking(|| ctx.chain.root_at(size)).map_err(|e| e.to_string())?;
        let (set, tree, seed) = (sets[0], Tree { size, root }, key.seed());
        let voters: BTreeMap<NodeId, &Voter> = sets
            .iter()
            .flat_map(|s| &s.voters)
            .map(|v| (v.node, v))
            .collect();
        let mut requests = JoinSet::new();
        for node in voters.keys().copied() {
            let request = CosignRequest { tree, seed };
            if node == ctx.me.node {
                let ctx = Arc::clone(ctx);
                requests.spawn(async move { (node, ctx.cosign(&request).await) });
            } else {
                let reply = self.ask(node, Request::Cosign(request));
                requests.spawn(async move { (node, cosignature(reply.await)) });
            }
        }
        let mut note = Note::new(&set.origin, tree);
        note.signatures.push(set.log_verifier().sign(&note, key, 0));
        let (mut signers, mut refusals) = (vec![], vec![]);
        let has_quorum = |signers: &[NodeId]| {
            sets.iter().all(|set| {
                signers.iter().filter(|n| set.voter(n).is_some()).count() >= set.quorum()
            })
        };
        let mut deadline = Instant::now() + COSIGN_TIMEOUT * 2;
        while let Ok(Some(Ok((node, result)))) = timeout_at(deadline, requests.join_next()).await {
            let voter = voters[&node];
            match result.map(|line| note.add_verified(&set.cosigner(voter), line)) {
                Ok(true) => signers.push(node),
                Ok(false) => refusals.push(format!("{}: its cosignature is invalid", voter.host)),
                Err(why) => refusals.push(format!("{}: {why}", voter.host)),
            }
            if has_quorum(&signers) {
                deadline = deadline.min(Instant::now() + STRAGGLER_TIMEOUT);
            }
        }
        // A slow voter should still store the log key and the tree.
        requests.detach_all();
        match has_quorum(&signers) {
            true => Ok(note),
            false => Err(format!("too few voters cosigned ({})", refusals.join("; "))),
        }
    }
}

fn cosignature(reply: Result<Reply, RpcFailure>) -> Result<SignatureLine, String> {
    match reply {
        Ok(Reply::Cosigned(line)) => line
            .parse()
            .map_err(|_| "its cosignature is malformed".into()),
        Ok(_) => Err(RpcFailure::Unexpected.to_string()),
        Err(RpcFailure::Unable(why)) => Err(why),
        Err(error) => Err(error.to_string()),
    }
}
