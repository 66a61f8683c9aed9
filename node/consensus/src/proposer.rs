//! Group commit: batches queued commands into one log entry, so that they share a disk sync. The
//! queue is bounded in commands and in bytes.

use crate::context::Context;
use crate::network::{Reply, Request, RpcFailure, TransportError};
use crate::removals;
use crate::types::{Batch, Raft};
use hale_model::PlaybookName;
use hale_model::ledger::{Answer, Command, LedgerError, Signed};
use openraft::error::{ClientWriteError, Fatal, RaftError};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

const MAX_QUEUED_COMMANDS: usize = 4096;
const MAX_QUEUED_BYTES: usize = 32 << 20;
/// The limits of one log entry, which must stay well below the frame limit.
const MAX_BATCH_COMMANDS: usize = 1024;
const MAX_BATCH_BYTES: usize = 4 << 20;
/// Verifying this many signatures costs about as much as waking another thread.
pub(crate) const MAX_INLINE_SIGNATURES: usize = 2;
/// The number of yields that lets a new proposal reach the disk and the network.
const YIELD_COUNT: usize = 8;
/// How long a batch waits to grow to the size of the previous one.
const BATCH_DELAY: Duration = Duration::from_millis(1);
/// The delay between attempts to find a leader.
const RETRY_DELAY: Duration = Duration::from_millis(30);

/// A command that awaits its response.
pub(crate) struct Proposal {
    command: Command,
    bytes: usize,
    deadline: Instant,
    reply: oneshot::Sender<Result<Answer, LedgerError>>,
}

/// The queue of proposals.
pub(crate) struct Queue {
    sender: mpsc::Sender<Proposal>,
    bytes: Arc<AtomicUsize>,
}

impl Queue {
    pub(crate) fn new() -> (Self, mpsc::Receiver<Proposal>) {
        let (sender, receiver) = mpsc::channel(MAX_QUEUED_COMMANDS);
        (
            Self {
                sender,
                bytes: Arc::default(),
            },
            receiver,
        )
    }

    /// Returns the number of queued commands.
    pub(crate) fn len(&self) -> usize {
        MAX_QUEUED_COMMANDS - self.sender.capacity()
    }

    /// Queues a command and waits up to `timeout` for its response.
    pub(crate) async fn propose(
        &self,
        command: Command,
        timeout: Duration,
    ) -> Result<Answer, LedgerError> {
        let bytes = estimated_size(&command);
        let (reply, answer) = oneshot::channel();
        if self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > MAX_QUEUED_BYTES {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Err(LedgerError::Busy);
        }
        let proposal = Proposal {
            command,
            bytes,
            deadline: Instant::now() + timeout,
            reply,
        };
        if let Err(e) = self.sender.try_send(proposal) {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Err(match e {
                mpsc::error::TrySendError::Full(_) => LedgerError::Busy,
                mpsc::error::TrySendError::Closed(_) => LedgerError::Stopping,
            });
        }
        match tokio::time::timeout(timeout + RETRY_DELAY, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(LedgerError::Stopping),
            Err(_) => Err(LedgerError::NoLeader(timeout.as_millis() as u64)),
        }
    }
}

/// Estimates a command's size in bytes. Unbounded fields are counted in full.
pub(crate) fn estimated_size(command: &Command) -> usize {
    let entry = command.entry().map_or(0, |s| s.body.len() + 128);
    512 + entry
        + match command.inner() {
            Command::Tags { tags, .. } => tags.iter().map(|(k, v)| k.len() + v.len() + 8).sum(),
            Command::AskApproval(a) => a.plan.len() + a.rationale.len(),
            Command::Answer { by, .. }
            | Command::CreateToken { by, .. }
            | Command::RevokeToken { by, .. }
            | Command::SetBudget { by, .. } => by.len(),
            Command::Freeze { by, reason, .. } | Command::Remove { by, reason, .. } => {
                by.len() + reason.len()
            }
            Command::DropBudget { by, name, .. } => by.len() + name.len(),
            Command::Services { services, .. } => {
                services.iter().map(|s| s.as_str().len() + 8).sum()
            }
            Command::Editions { editions, .. } => {
                let bytes = |(playbook, _): &(PlaybookName, _)| playbook.as_str().len() + 40;
                editions.iter().map(bytes).sum()
            }
            Command::Checkpoint { note } => note.len(),
            Command::Learn { fix, .. } => {
                hale_model::wire::encode(fix).map_or(MAX_BATCH_BYTES, |bytes| bytes.len())
            }
            Command::Replace(replacement) => replacement.removal.body.len() + 512,
            Command::Signals { change, .. } => {
                hale_model::wire::encode(change).map_or(MAX_BATCH_BYTES, |bytes| bytes.len())
            }
            Command::FleetIncident(incident) => {
                incident.detail.len() + incident.host.as_str().len()
            }
            Command::Archived { receipt, .. } => {
                let texts = [&receipt.key, &receipt.version_id];
                receipt.destination.len()
                    + texts.into_iter().flatten().map(String::len).sum::<usize>()
            }
            Command::Refill { budget, .. } => budget.len(),
            Command::Recovered { lost, .. } => lost.len() * 33,
            _ => 0,
        }
}

/// Commits queued commands in batches until the queue is closed.
pub(crate) async fn run(ctx: Arc<Context>, mut queue: mpsc::Receiver<Proposal>) {
    let mut last = 0;
    while let Some(first) = queue.recv().await {
        let mut bytes = first.bytes;
        let mut batch = vec![first];
        let deadline = Instant::now() + BATCH_DELAY;
        while batch.len() < MAX_BATCH_COMMANDS && bytes < MAX_BATCH_BYTES {
            let next = match queue.try_recv() {
                Ok(next) => next,
                // The previous batch's clients are likely to propose again, so wait for them.
                Err(_) if batch.len() < last => match timeout_at(deadline, queue.recv()).await {
                    Ok(Some(next)) => next,
                    Ok(None) | Err(_) => break,
                },
                Err(_) => break,
            };
            bytes += next.bytes;
            batch.push(next);
        }
        last = batch.len();
        ctx.queue.bytes.fetch_sub(bytes, Ordering::Relaxed);
        let is_retryable = |p: &Proposal| p.command.is_retryable();
        let (retryable, once): (Vec<_>, Vec<_>) = batch.into_iter().partition(is_retryable);
        tokio::join!(
            commit(&ctx, retryable, Retry::UntilAnswered),
            commit(&ctx, once, Retry::UntilSent)
        );
    }
}

/// The retry policy of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Retry {
    /// Retry until a leader responds, because the commands are idempotent.
    UntilAnswered,
    /// Stop with an error once the batch may have been written, because a retry could apply it
    /// twice.
    UntilSent,
}

async fn commit(ctx: &Context, batch: Vec<Proposal>, retry: Retry) {
    if batch.is_empty() {
        return;
    }
    let deadline = batch
        .iter()
        .map(|p| p.deadline)
        .max()
        .unwrap_or_else(Instant::now);
    let (commands, replies): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|p| (p.command, p.reply)).unzip();
    ctx.counters.packs.fetch_add(1, Ordering::Relaxed);
    ctx.counters
        .commands
        .fetch_add(replies.len() as u64, Ordering::Relaxed);
    // The proposer may have stopped waiting, so send errors are ignored.
    match ctx
        .hedged(write(ctx, Batch(commands), deadline, retry))
        .await
    {
        Ok(answers) => {
            for (reply, answer) in replies.into_iter().zip(answers) {
                let _ = reply.send(Ok(answer));
            }
        }
        Err(e) => {
            for reply in replies {
                let _ = reply.send(Err(e.clone()));
            }
        }
    }
}

/// Writes a batch through the current leader.
async fn write(
    ctx: &Context,
    batch: Batch,
    deadline: Instant,
    retry: Retry,
) -> Result<Vec<Answer>, LedgerError> {
    // Try a known remote leader first.
    let mut has_remote_leader = ctx.leader().is_some_and(|l| l.node != ctx.me.node);
    loop {
        let mut local = None;
        let mut may_be_written = false;
        if !ctx.role.stepping_down.load(Ordering::Relaxed) && !has_remote_leader {
            match ctx.running() {
                Ok(running) => {
                    // If leadership is lost after the append, the batch's outcome is unknown.
                    may_be_written = ctx.leads();
                    match write_locally(ctx, &running.raft, &batch, deadline).await {
                        Ok(Some(answers)) => return Ok(answers),
                        Ok(None) => {}
                        Err(e) => local = Some(e),
                    }
                    may_be_written |= ctx.leads();
                }
                Err(e) => local = Some(e),
            }
        }
        if may_be_written && retry == Retry::UntilSent {
            return Err(local.unwrap_or(LedgerError::Interrupted));
        }
        if ctx.is_stopping() {
            return Err(LedgerError::Stopping);
        }
        match forward(ctx, &batch, deadline).await {
            Forwarded::Answered(answers) => return Ok(answers),
            Forwarded::Lost if retry == Retry::UntilSent => return Err(LedgerError::Interrupted),
            Forwarded::Lost | Forwarded::NotAccepted => {}
        }
        has_remote_leader = false;
        // A sole voter reports a disk error immediately, because no other node can write.
        if let Some(e @ LedgerError::Storage(_)) = local
            && ctx.group().voters.len() <= 1
        {
            return Err(e);
        }
        let delay = RETRY_DELAY.mul_f64(0.5 + crate::clock::jitter());
        if Instant::now() + delay >= deadline {
            return Err(ctx.no_leader());
        }
        tokio::time::sleep(delay).await;
    }
}

/// Verifies signatures while the disks sync, so that applying the batch finds the results cached.
/// The state machine refuses invalid ones.
fn verify_early(batch: &Batch) {
    let entries: Vec<Signed> = batch.0.iter().filter_map(|c| c.entry().cloned()).collect();
    if entries.len() > MAX_INLINE_SIGNATURES {
        tokio::task::spawn_blocking(move || Signed::verify_batch(entries.iter()));
        return;
    }
    tokio::spawn(async move {
        // Let the log write and replication start first.
        for _ in 0..YIELD_COUNT {
            tokio::task::yield_now().await;
        }
        Signed::verify_batch(entries.iter());
    });
}

/// Writes a batch to the local Raft instance. Returns `None` if this node is not the leader.
async fn write_locally(
    ctx: &Context,
    raft: &Raft,
    batch: &Batch,
    deadline: Instant,
) -> Result<Option<Vec<Answer>>, LedgerError> {
    if ctx.leads() {
        ctx.check_free_space()?;
        verify_early(batch);
    }
    match timeout_at(deadline, removals::write(ctx, raft, batch.clone())).await {
        Err(_) => Err(ctx.no_leader()),
        Ok(Ok(answers)) => Ok(Some(answers)),
        Ok(Err(RaftError::Fatal(e))) => Err(ctx.fatal(&e)),
        Ok(Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(e)))) => {
            Err(LedgerError::Storage(e.to_string()))
        }
        Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Ok(None),
    }
}

/// The outcome of forwarding a batch.
enum Forwarded {
    /// The batch was written.
    Answered(Vec<Answer>),
    /// The batch was not accepted.
    NotAccepted,
    /// No response arrived, so the batch may have been written.
    Lost,
}

async fn forward(ctx: &Context, batch: &Batch, deadline: Instant) -> Forwarded {
    let Some(leader) = ctx.leader().filter(|l| l.node != ctx.me.node) else {
        return Forwarded::NotAccepted;
    };
    // Expiries from this node's time as leader must not reach the next leader.
    let (allowed, refused) = batch
        .clone()
        .partition(|c| crate::ledger::may_forward(&ctx.me.node, c));
    if allowed.0.is_empty() {
        return Forwarded::Answered(Batch::merge_refusals(vec![], &refused));
    }
    let count = allowed.0.len();
    let request = Request::Propose(allowed);
    let timeout = deadline
        .saturating_duration_since(Instant::now())
        .min(ctx.timeouts().forward);
    let Some(answer) = ctx.call_leader(&leader, &request, timeout).await else {
        return Forwarded::Lost;
    };
    match answer {
        Ok(Reply::Proposed(answers)) if answers.len() == count => {
            Forwarded::Answered(Batch::merge_refusals(answers, &refused))
        }
        Ok(Reply::NotLeader) => Forwarded::NotAccepted,
        Ok(_) => Forwarded::Lost,
        Err(e) => {
            tracing::debug!(leader = %leader.node.short(), error = %e, "failed to forward commands to the leader");
            match e {
                RpcFailure::Transport(TransportError::Unreachable { .. }) => Forwarded::NotAccepted,
                _ => Forwarded::Lost,
            }
        }
    }
}

/// Writes a batch that a peer forwarded. `NotLeader` guarantees that no write was attempted.
pub(crate) async fn write_forwarded(ctx: &Context, raft: &Raft, batch: Batch) -> Reply {
    if !ctx.leads() {
        return Reply::NotLeader;
    }
    verify_early(&batch);
    match removals::write(ctx, raft, batch).await {
        Ok(answers) => Reply::Proposed(answers),
        Err(RaftError::APIError(_)) => {
            Reply::Unable("leadership was lost during the request".into())
        }
        Err(RaftError::Fatal(e)) => Reply::Unable(e.to_string()),
    }
}

impl Context {
    pub(crate) fn no_leader(&self) -> LedgerError {
        LedgerError::NoLeader(self.config.timeouts.write.as_millis() as u64)
    }

    /// Converts a fatal Raft error into the error for the caller.
    pub(crate) fn fatal(&self, fatal: &Fatal<u64>) -> LedgerError {
        match fatal {
            Fatal::StorageError(e) => LedgerError::Storage(e.to_string()),
            Fatal::Stopped | Fatal::Panicked => match self.running() {
                Err(e) => e,
                Ok(_) => LedgerError::Storage(fatal.to_string()),
            },
        }
    }
}
