//! The telemetry actor: answers for the host's state, while a task beside it goes the rounds of
//! the sensors and hands each [`Batch`] on.

mod followed;
mod rounds;

use crate::config::TelemetryConfig;
use crate::consumers::ConsumersQuery;
use crate::error::Error;
use crate::limits::Drops;
use crate::sensors::{Evidence, Task, lock, top};
use hale_model::port::Port;
use hale_model::series::MAX_LABEL_BYTES;
use hale_model::{
    Batch, Consumer, HostName, IncidentId, Sample, SeriesKey, ServiceName, SourceStatus, Timestamp,
    TraceEvidence,
};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use rounds::Rounds;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, Semaphore, mpsc};

/// Questions for consumers answered at a time: each may walk a file system.
const MAX_QUESTIONS: usize = 2;
/// The most tags a host may have, those set at run time included.
const MAX_TAGS: usize = 128;

/// The maximum number of reloads that wait for a collection cycle to end.
const MAX_PENDING_RELOADS: usize = 4;

/// A new configuration, and the caller that waits for it to take effect.
type Reconfigure = (Box<TelemetryConfig>, RpcReplyPort<()>);

/// The actor.
#[derive(Debug, Default, Clone, Copy)]
pub struct Telemetry;

/// What the actor is given.
pub struct Arguments {
    /// What to watch.
    pub config: TelemetryConfig,
    /// Where batches go. The rounds wait for it: while it is busy, rounds are skipped and counted.
    pub hand_on: Port<Batch, ()>,
    /// Receives the start and the samples of an extra cycle that has no events, and so no batch.
    pub quiet_cycle: Port<(Timestamp, Vec<Sample>), ()>,
    /// The file to keep the positions in followed logs in; its directory must exist.
    pub log_positions: Option<PathBuf>,
}

/// What the actor can be asked or told.
#[derive(Debug)]
pub enum Message {
    /// The host as it was at the last round: `{host, environment, tags, metrics}`.
    Snapshot(RpcReplyPort<Value>),
    /// Who takes the most of what is short.
    TopConsumers(ConsumersQuery, RpcReplyPort<Vec<Consumer>>),
    /// The current trace evidence for a service; none if it has sent no spans lately.
    Traces(ServiceName, RpcReplyPort<Option<TraceEvidence>>),
    /// Counts of what the rounds did and left out.
    Stats(RpcReplyPort<Stats>),
    /// Sets a tag of the host, or removes it: `maintenance_mode`.
    SetTag {
        /// Its name.
        name: String,
        /// Its value; none removes it.
        value: Option<String>,
    },
    /// The host's tags, those set at run time included.
    Tags(RpcReplyPort<BTreeMap<String, String>>),
    /// Replaces the sensors and tags, but not the host name or environment. After the reply, no
    /// batch contains data from a removed sensor.
    Reconfigure(Box<TelemetryConfig>, RpcReplyPort<()>),
    /// Starts a quick collection cycle now, and delivers its batch even if it has no events.
    Collect,
    /// Samples faster for an incident that has opened or changed, with its anomalous series. `None`
    /// says that it has ended.
    Follow(IncidentId, Option<Vec<SeriesKey>>),
    /// The rounds have ended by themselves: the actor fails, so that its supervisor starts it anew.
    Ended(String),
}

impl ractor::Message for Message {}

/// What the rounds did and left out since the actor started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stats {
    /// Rounds that were begun.
    pub rounds: u64,
    /// Batches handed on.
    pub batches: u64,
    /// Rounds that were left out because the one before was still going.
    pub skipped_rounds: u64,
    /// Reads of single sensors left out because the one before was still going, by sensor.
    pub busy_sensors: BTreeMap<&'static str, u64>,
    /// Series known at the moment.
    pub series: u64,
    /// What limits dropped, by reason.
    pub drops: Drops,
    /// The health of each source, as of its last read.
    pub sources: Vec<SourceStatus>,
}

/// What the actor and its rounds share.
pub(crate) struct Shared {
    pub(crate) host: HostName,
    pub(crate) environment: String,
    pub(crate) tags: Mutex<BTreeMap<String, String>>,
    pub(crate) snapshot: Mutex<Value>,
    pub(crate) stats: Mutex<Stats>,
    pub(crate) evidence: Arc<Evidence>,
    pub(crate) collect_now: Notify,
    /// Notified when a source has something to read.
    pub(crate) wake: Arc<Notify>,
    pub(crate) followed: Mutex<followed::Followed>,
}

/// The actor's state.
pub struct State {
    shared: Arc<Shared>,
    _rounds: Task,
    reloads: mpsc::Sender<Reconfigure>,
    questions: Arc<Semaphore>,
}

impl Actor for Telemetry {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        arguments.config.validate()?;
        let shared = Arc::new(share(&arguments.config)?);
        let rounds = Rounds::new(arguments, Arc::clone(&shared)).await?;
        let (reloads, pending) = mpsc::channel(MAX_PENDING_RELOADS);
        let rounds = tokio::spawn(async move {
            let mut collection = Task(tokio::spawn(rounds.run(pending)));
            let why = match (&mut collection.0).await {
                Ok(error) => error.to_string(),
                Err(e) => e.to_string(),
            };
            let _ = myself.cast(Message::Ended(why));
        });
        Ok(State {
            shared,
            _rounds: Task(rounds),
            reloads,
            questions: Arc::new(Semaphore::new(MAX_QUESTIONS)),
        })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let shared = &state.shared;
        match message {
            Message::Snapshot(reply) => answer(reply, lock(&shared.snapshot).clone()),
            Message::Stats(reply) => answer(reply, lock(&shared.stats).clone()),
            Message::Tags(reply) => answer(reply, lock(&shared.tags).clone()),
            Message::TopConsumers(query, reply) => state.top_consumers(query, reply),
            Message::Traces(service, reply) => {
                answer(reply, shared.evidence.traces().remove(&service));
            }
            Message::SetTag { name, value } => set_tag(shared, name, value),
            // If collection is stuck, the actor fails and restarts with the current configuration.
            Message::Reconfigure(config, reply) => state
                .reloads
                .try_send((config, reply))
                .map_err(|_| "the sensors do not accept a new configuration")?,
            Message::Collect => shared.collect_now.notify_one(),
            Message::Follow(incident, series) => {
                lock(&shared.followed).set(incident, series);
                shared.wake.notify_one();
            }
            Message::Ended(why) => return Err(why.into()),
        }
        Ok(())
    }
}

impl State {
    /// Answers beside the mailbox, since it may take seconds. Whoever asks while too many others
    /// do gets no consumers: evidence is worth having, not worth waiting for.
    fn top_consumers(&self, query: ConsumersQuery, reply: RpcReplyPort<Vec<Consumer>>) {
        let Ok(permit) = Arc::clone(&self.questions).try_acquire_owned() else {
            answer(reply, Vec::new());
            return;
        };
        let evidence = Arc::clone(&self.shared.evidence);
        tokio::spawn(async move {
            answer(reply, top::answer(evidence, query).await);
            drop(permit);
        });
    }
}

/// Whoever asked may have given up waiting.
fn answer<T: Send + 'static>(reply: RpcReplyPort<T>, value: T) {
    let _ = reply.send(value);
}

fn set_tag(shared: &Shared, name: String, value: Option<String>) {
    let mut tags = lock(&shared.tags);
    let longest = name.len().max(value.as_ref().map_or(0, String::len));
    match value {
        Some(_) if longest > MAX_LABEL_BYTES => {
            tracing::warn!("ignored a tag: its name or value exceeds {MAX_LABEL_BYTES} bytes");
        }
        Some(value) if tags.len() < MAX_TAGS || tags.contains_key(&name) => {
            tags.insert(name, value);
        }
        Some(_) => {
            tracing::warn!(tag = %name, "ignored a tag: the host already has {MAX_TAGS} tags; remove one first")
        }
        None => {
            tags.remove(&name);
        }
    }
    // Seen at once, not at the next round.
    if let Some(slot) = lock(&shared.snapshot).get_mut("tags") {
        *slot = serde_json::json!(*tags);
    }
}

fn share(config: &TelemetryConfig) -> Result<Shared, Error> {
    let host = match &config.host {
        Some(host) => host.clone(),
        None => HostName::new(hale_host::proc::system::host_name()).map_err(Error::Host)?,
    };
    let snapshot = crate::snapshot::build(&host, &config.environment, &config.tags, [], []);
    Ok(Shared {
        host,
        environment: config.environment.clone(),
        tags: Mutex::new(config.tags.clone()),
        snapshot: Mutex::new(snapshot),
        stats: Mutex::new(Stats::default()),
        evidence: Arc::new(Evidence::default()),
        collect_now: Notify::new(),
        wake: Arc::default(),
        followed: Mutex::default(),
    })
}
