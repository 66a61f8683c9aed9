//! The telemetry actor. It serves queries about the host, while a separate task runs the collection
//! cycles and delivers each [`Batch`].

mod collector;
mod followed;

use crate::config::TelemetryConfig;
use crate::consumers::ConsumersQuery;
use crate::error::Error;
use crate::limits::{Drops, Losses};
use crate::sensors::{Evidence, Task, lock, top};
use collector::Collector;
use hale_model::port::Port;
use hale_model::series::MAX_LABEL_BYTES;
use hale_model::{
    Batch, Consumer, HostName, IncidentId, SeriesKey, ServiceName, SourceStatus, TraceEvidence,
};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, Semaphore, mpsc};

/// The limit on concurrent queries for consumers. Each may walk a file system.
const MAX_QUERIES: usize = 2;
/// The maximum number of tags, including those set at run time.
const MAX_TAGS: usize = 128;

/// The maximum number of reloads that wait for a collection cycle to end.
const MAX_PENDING_RELOADS: usize = 4;

/// A new configuration, and the caller that waits for it to take effect.
type Reconfigure = (Box<TelemetryConfig>, RpcReplyPort<()>);

/// The actor.
#[derive(Debug, Default, Clone, Copy)]
pub struct Telemetry;

/// The actor's arguments.
pub struct Arguments {
    /// The configuration.
    pub config: TelemetryConfig,
    /// Receives each batch. While it is busy, cycles are skipped and counted.
    pub hand_on: Port<Batch, ()>,
    /// The monitors that receive what the sensors see of services.
    pub monitoring: hale_services::Monitoring,
    /// The file that stores the positions in followed logs. Its directory must exist.
    pub log_positions: Option<PathBuf>,
}

/// A request to the actor.
#[derive(Debug)]
pub enum Message {
    /// Returns the host's state at the last cycle: `{host, environment, tags, metrics}`.
    Snapshot(RpcReplyPort<Value>),
    /// Returns the largest consumers of a resource.
    TopConsumers(ConsumersQuery, RpcReplyPort<Vec<Consumer>>),
    /// The current trace evidence for a service; none if it has sent no spans lately.
    Traces(ServiceName, RpcReplyPort<Option<TraceEvidence>>),
    /// Returns the collection statistics.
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
    /// Like [`Self::Collect`], and also reads the databases, because one of their clients fails.
    CheckDatabases,
    /// Samples faster for an incident that has opened or changed, with its anomalous series. `None`
    /// says that it has ended.
    Follow(IncidentId, Option<Vec<SeriesKey>>),
    /// The collection task has exited. The actor fails, so that its supervisor restarts it.
    Ended(String),
}

impl ractor::Message for Message {}

/// Collection statistics since the actor started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stats {
    /// The number of regular cycles started.
    pub rounds: u64,
    /// The number of batches delivered.
    pub batches: u64,
    /// The number of cycles skipped because the previous one was still running.
    pub skipped_rounds: u64,
    /// The number of reads skipped because the previous one was still running, by sensor.
    pub busy_sensors: BTreeMap<&'static str, u64>,
    /// The current number of series.
    pub series: u64,
    /// The items that limits dropped, by reason.
    pub drops: Drops,
    /// The same drops, by source.
    pub losses: Losses,
    /// The health of each source, as of its last read.
    pub sources: Vec<SourceStatus>,
}

/// The state that the actor shares with the collection task.
pub(crate) struct Shared {
    pub(crate) host: HostName,
    pub(crate) environment: String,
    pub(crate) tags: Mutex<BTreeMap<String, String>>,
    pub(crate) snapshot: Mutex<Value>,
    pub(crate) stats: Mutex<Stats>,
    pub(crate) evidence: Arc<Evidence>,
    pub(crate) collect_now: Notify,
    pub(crate) check_databases: Notify,
    /// Notified when a source has something to read.
    pub(crate) wake: Arc<Notify>,
    pub(crate) followed: Mutex<followed::Followed>,
}

/// The actor's state.
pub struct State {
    shared: Arc<Shared>,
    _collector: Task,
    reloads: mpsc::Sender<Reconfigure>,
    queries: Arc<Semaphore>,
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
        let collector = Collector::new(arguments, Arc::clone(&shared)).await?;
        let (reloads, pending) = mpsc::channel(MAX_PENDING_RELOADS);
        let collector = tokio::spawn(async move {
            let mut collection = Task(tokio::spawn(collector.run(pending)));
            let why = match (&mut collection.0).await {
                Ok(error) => error.to_string(),
                Err(e) => e.to_string(),
            };
            let _ = myself.cast(Message::Ended(why));
        });
        Ok(State {
            shared,
            _collector: Task(collector),
            reloads,
            queries: Arc::new(Semaphore::new(MAX_QUERIES)),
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
            Message::Snapshot(reply) => respond(reply, lock(&shared.snapshot).clone()),
            Message::Stats(reply) => respond(reply, lock(&shared.stats).clone()),
            Message::Tags(reply) => respond(reply, lock(&shared.tags).clone()),
            Message::TopConsumers(query, reply) => state.top_consumers(query, reply),
            Message::Traces(service, reply) => {
                respond(reply, shared.evidence.traces().remove(&service));
            }
            Message::SetTag { name, value } => set_tag(shared, name, value),
            // If collection is stuck, the actor fails and restarts with the current configuration.
            Message::Reconfigure(config, reply) => state
                .reloads
                .try_send((config, reply))
                .map_err(|_| "the sensors do not accept a new configuration")?,
            Message::CheckDatabases => shared.check_databases.notify_one(),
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
    /// Responds from a separate task, because a query can take seconds. Beyond the concurrency limit
    /// the response is empty, since this evidence is optional.
    fn top_consumers(&self, query: ConsumersQuery, reply: RpcReplyPort<Vec<Consumer>>) {
        let Ok(permit) = Arc::clone(&self.queries).try_acquire_owned() else {
            respond(reply, Vec::new());
            return;
        };
        let evidence = Arc::clone(&self.shared.evidence);
        tokio::spawn(async move {
            respond(reply, top::answer(evidence, query).await);
            drop(permit);
        });
    }
}

/// Ignores a caller that has timed out.
fn respond<T: Send + 'static>(reply: RpcReplyPort<T>, value: T) {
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
    // The change must be visible before the next cycle.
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
        check_databases: Notify::new(),
        wake: Arc::default(),
        followed: Mutex::default(),
    })
}
