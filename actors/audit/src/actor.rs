//! The audit actor signs the record of each execution, stores it until the ledger has committed it,
//! and then publishes it. A record is acknowledged only once it is in the on-disk outbox, so a
//! crash neither loses nor duplicates one.

mod deliver;

use crate::error::AuditError;
use crate::record;
use deliver::{Delivery, deliver};
use hale_model::ledger::{Answer, Command, Disposition, EntryRef, LedgerError};
use hale_model::port::Port;
use hale_model::record::Record;
use hale_model::{Digest, ExecutionReport, Keypair, OutcomeStatus, wire};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The maximum number of records that wait for the ledger.
pub const MAX_WAITING: usize = 1024;

/// The actor.
#[derive(Debug, Default, Clone, Copy)]
pub struct Audit;

/// A request to the on-disk outbox. A change is durable when the response arrives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outbox {
    /// Loads all entries.
    Load,
    /// Stores a value.
    Put {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
    },
    /// Removes a value.
    Remove {
        /// The key.
        key: Vec<u8>,
    },
}

/// The outbox's response: keys and values for [`Outbox::Load`], and otherwise empty.
pub type OutboxAnswer = Result<Vec<(Vec<u8>, Vec<u8>)>, String>;

/// A record that is in the audit log.
#[derive(Debug, Clone, PartialEq)]
pub struct Recorded {
    /// The record as it was signed.
    pub record: Record,
    /// The record's entry, or `None` if an earlier attempt had closed the grant.
    pub entry: Option<EntryRef>,
}

/// The retry policy for ledger requests.
#[derive(Debug, Clone, Copy)]
pub struct Retry {
    /// The initial delay. It doubles with each retry, with jitter.
    pub first: Duration,
    /// The maximum delay.
    pub max_delay: Duration,
    /// The timeout of one attempt.
    pub timeout: Duration,
}

impl Default for Retry {
    fn default() -> Self {
        Self {
            first: Duration::from_millis(100),
            max_delay: Duration::from_secs(15),
            timeout: Duration::from_secs(10),
        }
    }
}

/// The actor's dependencies.
#[derive(Clone)]
pub struct Arguments {
    /// The node's key.
    pub key: Keypair,
    /// The ledger.
    pub ledger: Port<Command, Result<Answer, LedgerError>>,
    /// The outbox on disk.
    pub outbox: Port<Outbox, OutboxAnswer>,
    /// Receives committed records, for notifications and statistics. A crash may cause a duplicate.
    pub recorded: Port<Recorded, ()>,
    /// The retry policy for ledger requests.
    pub retry: Retry,
}

/// A message to the actor.
pub enum Message {
    /// Records an execution, and replies once the record is on disk. Repeating a report has no
    /// effect.
    Record(Box<ExecutionReport>, RpcReplyPort<Result<(), AuditError>>),
    /// Requests the delivery status.
    Status(RpcReplyPort<Status>),
    /// Internal: a delivery has finished.
    Ended(Ended),
}

impl ractor::Message for Message {}

/// The result of a delivery. Only the actor can create one.
pub struct Ended(Option<Delivery>);

/// The delivery status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// Records that wait for the ledger.
    pub waiting: usize,
    /// Records that the ledger has committed since the actor started.
    pub recorded: u64,
    /// Records that the ledger refused permanently. They stay in the outbox.
    pub refused: u64,
    /// The last refusal.
    pub last_refusal: Option<String>,
}

/// A pending command, as stored in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiting {
    /// The sequence number, in order of arrival.
    pub(crate) number: u64,
    pub(crate) command: Command,
}

impl Waiting {
    fn signature(&self) -> Option<&hale_model::Signature> {
        match &self.command {
            Command::Close { entry, .. } | Command::Append { entry } => Some(&entry.signature),
            _ => None,
        }
    }

    /// Returns the outbox key. Equal records have equal keys, which deduplicates them.
    pub(crate) fn key(&self) -> Vec<u8> {
        let signature = self.signature().map(|s| Digest::of(s.as_bytes()));
        signature.unwrap_or(Digest::ZERO).as_bytes().to_vec()
    }
}

/// The actor's state.
pub struct State {
    arguments: Arc<Arguments>,
    queue: VecDeque<Waiting>,
    next_number: u64,
    delivering: Option<JoinHandle<()>>,
    status: Status,
}

impl Drop for State {
    fn drop(&mut self) {
        if let Some(task) = &self.delivering {
            task.abort();
        }
    }
}

impl Actor for Audit {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let rows = (arguments.outbox)(Outbox::Load)
            .await
            .map_err(AuditError::Outbox)?;
        let mut queue: Vec<Waiting> = rows.iter().filter_map(|(k, v)| read_row(k, v)).collect();
        queue.sort_by_key(|w| w.number);
        let mut state = State {
            arguments: Arc::new(arguments),
            next_number: queue.last().map_or(0, |w| w.number + 1),
            queue: queue.into(),
            delivering: None,
            status: Status::default(),
        };
        state.deliver_next(&myself);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Record(report, reply) => {
                let accepted = state.take(&report).await;
                state.deliver_next(&myself);
                // The record is stored even if the caller has stopped waiting.
                let _ = reply.send(accepted);
            }
            Message::Status(reply) => {
                let _ = reply.send(Status {
                    waiting: state.queue.len(),
                    ..state.status.clone()
                });
            }
            Message::Ended(Ended(result)) => {
                state.ended(result);
                state.deliver_next(&myself);
            }
        }
        Ok(())
    }
}

fn read_row(key: &[u8], value: &[u8]) -> Option<Waiting> {
    let read = wire::decode::<Waiting>(value);
    if let Err(error) = &read {
        // The row is kept, because a newer binary may be able to read it.
        tracing::error!(%error, key = ?Digest::of(key), "cannot decode a record in the outbox; leaving it in place");
    }
    read.ok()
}

impl State {
    async fn take(&mut self, report: &ExecutionReport) -> Result<(), AuditError> {
        let waiting = Waiting {
            number: self.next_number,
            command: self.command(report),
        };
        if self
            .queue
            .iter()
            .any(|w| w.signature() == waiting.signature())
        {
            return Ok(());
        }
        if self.queue.len() >= MAX_WAITING {
            return Err(AuditError::Busy(self.queue.len()));
        }
        let value = wire::encode(&waiting).map_err(|e| AuditError::Outbox(e.to_string()))?;
        let put = Outbox::Put {
            key: waiting.key(),
            value,
        };
        (self.arguments.outbox)(put)
            .await
            .map_err(AuditError::Outbox)?;
        self.next_number += 1;
        self.queue.push_back(waiting);
        Ok(())
    }

    fn command(&self, report: &ExecutionReport) -> Command {
        let key = &self.arguments.key;
        let record = record::of(report, key.node_id(), report.fence);
        let entry = record::sign(&record, key);
        // Failures stop a rollout. A step that made progress is none, so it closes its lease as
        // a success, and its host then watches whether the outage ends.
        let outcome = match report.outcome.is_progress() {
            true => OutcomeStatus::Success,
            false => report.outcome.status,
        };
        match report.fence {
            Some(fence) => {
                let (holder, disposition) = (key.node_id(), disposition(report));
                Command::Close {
                    fence,
                    holder,
                    disposition,
                    outcome,
                    entry,
                }
            }
            None => Command::Append { entry },
        }
    }

    /// Starts delivering the oldest record, unless one is in flight. This preserves their order.
    fn deliver_next(&mut self, myself: &ActorRef<Message>) {
        if self.delivering.is_some() {
            return;
        }
        if let Some(next) = self.queue.front() {
            let (arguments, next, actor) = (self.arguments.clone(), next.clone(), myself.clone());
            self.delivering = Some(tokio::spawn(async move {
                // A panic in a port must not stall the queue.
                let mut inner = AbortOnDrop(tokio::spawn(deliver(arguments, next)));
                let result = (&mut inner.0).await.ok();
                let _ = actor.cast(Message::Ended(Ended(result)));
            }));
        }
    }

    fn ended(&mut self, result: Option<Delivery>) {
        self.delivering = None;
        match result {
            Some(Delivery::Recorded) => self.status.recorded += 1,
            Some(Delivery::Refused(why)) => {
                tracing::error!(%why, "the ledger rejected a record; it stays in the outbox and is retried after a restart");
                self.status.refused += 1;
                self.status.last_refusal = Some(why);
            }
            // Retries the record after all others.
            None => {
                tracing::error!("failed to deliver a record; will retry");
                return self.queue.rotate_left(1.min(self.queue.len()));
            }
        }
        self.queue.pop_front();
    }
}

struct AbortOnDrop(JoinHandle<Delivery>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Returns the disposition with which a run's grant is closed.
fn disposition(report: &ExecutionReport) -> Disposition {
    match report.outcome.status {
        // An escalation before the first step has changed nothing.
        OutcomeStatus::Escalated if report.execution_log.is_empty() => Disposition::Released,
        OutcomeStatus::Success | OutcomeStatus::Failed | OutcomeStatus::Escalated => {
            Disposition::Done
        }
        OutcomeStatus::RolledBack => Disposition::RolledBack,
        OutcomeStatus::Abandoned => Disposition::Abandoned,
        OutcomeStatus::Aborted
        | OutcomeStatus::Denied
        | OutcomeStatus::Expired
        | OutcomeStatus::SelfResolved
        | OutcomeStatus::WouldHaveRun => Disposition::Released,
    }
}

#[cfg(test)]
mod tests;
