//! The baseline actor. It evaluates batches of samples, forwards the results and persists its
//! state.

mod saver;

use crate::config::BaselineConfig;
use crate::host::{HostBaselines, Known, Outage, Row, SeriesDetail, SeriesFilter, SeriesView};
use hale_model::port::Port;
use hale_model::{Batch, Observed, SeriesKey, Timestamp};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use saver::Saver;
use std::time::Duration;

/// How long to wait for the next stage before a collection cycle is dropped.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(30);
const STORE_TIMEOUT: Duration = Duration::from_secs(60);

/// An error message from the store.
pub type StoreFailure = String;

/// Stored rows, each with a series name and its encoded state.
pub type SavedRows = Vec<(Vec<u8>, Vec<u8>)>;

/// The actor's start-up arguments.
pub struct Arguments {
    /// The configuration.
    pub config: BaselineConfig,
    /// Receives the result of each collection cycle.
    pub next: Port<Observed>,
    /// Loads all stored rows.
    pub load: Port<(), Result<SavedRows, StoreFailure>>,
    /// Writes rows atomically and durably. A row without a state is deleted.
    pub save: Port<Vec<Row>, Result<(), StoreFailure>>,
}

/// A message to the baseline actor.
pub enum Message {
    /// Evaluates a batch, and replies once the result has been forwarded.
    Observe(Box<Batch>, RpcReplyPort<()>),
    /// Returns a summary of each matching series.
    Baselines(SeriesFilter, RpcReplyPort<Vec<SeriesView>>),
    /// Returns the details of a series, or `None` if it is unknown.
    Detail(Box<SeriesKey>, RpcReplyPort<Option<Box<SeriesDetail>>>),
    /// Returns the new series whose baselines have not been requested from peers.
    Newcomers(RpcReplyPort<Vec<SeriesKey>>),
    /// Reports that no peer responded for these series, so that they are requested again.
    NotAnswered(Vec<SeriesKey>),
    /// Returns the encoded baselines of these series for a peer.
    States(Vec<SeriesKey>, RpcReplyPort<Vec<(SeriesKey, Vec<u8>)>>),
    /// Offers peer baselines for new series. Replies with the number of trials started.
    Known(Vec<Known>, RpcReplyPort<usize>),
    /// Excludes a period, such as an incident or a remediation, from learning. It may end up to a
    /// day in the future.
    Exclude {
        /// The affected series.
        filter: SeriesFilter,
        /// The start of the period.
        from: Timestamp,
        /// The end of the period.
        until: Timestamp,
        /// Receives the number of matching series.
        reply: Option<RpcReplyPort<usize>>,
    },
    /// Reports the latest state of an incident's outage.
    Outage(Outage),
    /// Resets the baselines of the matching series, and replies with their number.
    Forget(SeriesFilter, RpcReplyPort<usize>),
    /// Returns the number of tracked and evicted series.
    Counts(RpcReplyPort<Counts>),
    /// Replaces the configuration, except for the save interval, and keeps what was learned.
    Reconfigure(Box<BaselineConfig>),
    /// Saves the changed baselines, and replies with the result. Without a reply port, it starts a
    /// periodic save in the background.
    Save(Option<RpcReplyPort<Result<(), StoreFailure>>>),
}

impl ractor::Message for Message {}

/// Series counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    /// The number of tracked series.
    pub series: usize,
    /// The number of series evicted since start-up.
    pub evicted: u64,
}

/// The actor that owns a host's baselines.
pub struct BaselineActor;

/// The actor's state.
pub struct State {
    host: HostBaselines,
    next: Port<Observed>,
    saver: Saver,
}

impl Actor for BaselineActor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let (config, next, save) = (arguments.config, arguments.next, arguments.save);
        let interval = Duration::from_secs(config.save_every_seconds);
        let mut host = HostBaselines::new(config)?;
        match tokio::time::timeout(STORE_TIMEOUT, (arguments.load)(())).await {
            Ok(Ok(rows)) => {
                let (found, unreadable) = (rows.len(), host.restore(rows));
                tracing::info!(found, unreadable, "baselines restored");
            }
            Ok(Err(error)) => {
                tracing::warn!(error, "failed to restore baselines; learning from scratch")
            }
            Err(_) => tracing::warn!("timed out restoring baselines; learning from scratch"),
        }
        // The task ends with the actor.
        drop(myself.send_interval(interval, || Message::Save(None)));
        let saver = Saver::new(save);
        Ok(State { host, next, saver })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Observe(batch, reply) => {
                let observed = state.host.observe(*batch);
                if tokio::time::timeout(FORWARD_TIMEOUT, (state.next)(observed))
                    .await
                    .is_err()
                {
                    tracing::warn!(
                        "dropped a collection cycle: the receiver did not accept it in time"
                    );
                }
                respond(reply, ());
            }
            Message::Baselines(filter, reply) => respond(reply, state.host.views(&filter)),
            Message::Exclude {
                filter,
                from,
                until,
                reply,
            } => {
                let count = state.host.exclude(&filter, from, until);
                if let Some(reply) = reply {
                    respond(reply, count);
                }
            }
            Message::Outage(outage) => state.host.update_outage(outage),
            Message::Forget(filter, reply) => respond(reply, state.host.forget(&filter)),
            Message::Newcomers(reply) => respond(reply, state.host.newcomers()),
            Message::NotAnswered(keys) => state.host.not_answered(&keys),
            Message::States(keys, reply) => respond(reply, state.host.states(&keys)),
            Message::Known(known, reply) => respond(reply, state.host.try_known(known)),
            Message::Detail(key, reply) => respond(reply, state.host.detail(&key).map(Box::new)),
            Message::Counts(reply) => respond(
                reply,
                Counts {
                    series: state.host.len(),
                    evicted: state.host.evicted(),
                },
            ),
            Message::Reconfigure(config) => {
                if let Err(error) = state.host.reconfigure(*config) {
                    tracing::error!(%error, "failed to apply the baseline configuration");
                }
            }
            Message::Save(None) => state.saver.start_periodic(&mut state.host),
            Message::Save(Some(reply)) => {
                respond(reply, state.saver.save_all(&mut state.host).await)
            }
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _myself: ActorRef<Message>,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        // The saver logs its failure, and there is no caller to return it to.
        let _ = state.saver.save_all(&mut state.host).await;
        Ok(())
    }
}

fn respond<T: Send + 'static>(reply: RpcReplyPort<T>, value: T) {
    // The caller may have stopped waiting.
    let _ = reply.send(value);
}
