//! The tasks that move notices to an outbox and messages to their receivers.

mod buttons;
mod forward;
mod local;
mod probe;
mod queue;
mod report;
mod revision;
mod schedule;
mod sender;
mod stages;
#[cfg(test)]
mod tests;
mod turn;

pub use schedule::Topology;

use crate::config::{NotifyConfig, PAGE_LEDGER_TIMEOUT};
use crate::http::{self, Failure};
use crate::notifiers::Notifier;
use crate::notifiers::slack::Click;
use crate::settings::{ConfigError, Settings};
use hale_consensus::Ledger;
use hale_consensus::ledger::outbox::{Counters, Outbox};
use hale_consensus::ledger::{RULES_WITH_URGENCY, RULES_WITH_USERS};
use hale_model::Timestamp;
use hale_model::ledger::{Answer, LedgerError};
use hale_model::notify::{Delivered, Message, Notice, NoticeKind, OutboxChange, Receiver};
use hale_model::port::Later;
use hale_model::sync::lock;
use local::Local;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The longest time between two looks at the clock and the cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The same while nothing is queued. Only the removal of old alerts then depends on the clock.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long a page whose deadline is near waits for the ledger.
const DUE_LEDGER_TIMEOUT: Duration = Duration::from_millis(1200);

/// What the engine needs of its node.
pub trait Cluster: Send + Sync + 'static {
    /// Returns the cluster's ID.
    fn id(&self) -> u64;

    /// Returns the base URL of this node's console.
    fn url(&self) -> &str;

    /// Returns the wall-clock time.
    fn now(&self) -> Timestamp;

    /// Returns the monotonic time.
    fn instant(&self) -> Instant {
        Instant::now()
    }

    /// Waits on the monotonic clock.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(duration)
    }

    /// Returns true if it takes a message in the place of its receiver, as a simulation does.
    fn intercept(&self, _message: &Message) -> bool {
        false
    }

    /// Returns whether a release without urgency created this node's data.
    fn predates_urgency(&self) -> bool {
        false
    }

    /// Returns whether this node is the Raft leader.
    fn is_leader(&self) -> bool;

    /// Returns the leader, the Raft group and the live nodes.
    fn topology(&self) -> Topology;

    /// Reads this node's copy of the ledger, which may be stale.
    fn read<T>(&self, view: impl FnOnce(&Ledger) -> T) -> T;

    /// Brings that copy up to date. Returns false if there is no quorum.
    fn refresh(&self) -> impl Future<Output = bool> + Send;

    /// Proposes a change of the cluster's outbox in this node's name.
    fn propose(
        &self,
        change: OutboxChange,
    ) -> impl Future<Output = Result<Answer, LedgerError>> + Send;

    /// Replaces the local state on disk, durably.
    fn save(&self, state: Vec<u8>) -> impl Future<Output = Result<(), String>> + Send;

    /// Answers an approval request for a Slack user. Returns a sentence about the result and
    /// whether the request is still pending, or the reason for the refusal.
    fn answer(&self, click: Click) -> impl Future<Output = Result<(String, bool), String>> + Send;
}

/// The state of one receiver, as this node sees it.
#[derive(Debug, Clone, Default)]
pub struct ReceiverStatus {
    /// Undelivered messages in the cluster's outbox.
    pub queued_in_cluster: u64,
    /// Undelivered messages that only this node has.
    pub queued_locally: u64,
    /// Messages that this node has delivered since it started.
    pub sent: u64,
    /// Attempts that have failed since then.
    pub failed: u64,
    /// The cause, if the latest attempt failed.
    pub error: Option<String>,
}

/// The state of notifications, as this node sees it.
#[derive(Debug, Clone, Default)]
pub struct Status {
    /// This node's receivers, and others that have undelivered messages, by name.
    pub receivers: BTreeMap<String, ReceiverStatus>,
    /// The totals of the cluster's outbox.
    pub cluster: Counters,
    /// The totals of this node's outbox.
    pub local: Counters,
    /// Notices that needed a person and matched no route, since this node started.
    pub unrouted: u64,
    /// The result of [`Engine::every_anomaly`].
    pub every_anomaly: bool,
}

/// Routes, stores and delivers notifications.
pub struct Engine<C> {
    cluster: C,
    settings: watch::Sender<Arc<Settings>>,
    /// Created on first use, because loading the root certificates takes time and memory.
    http: OnceLock<reqwest::Client>,
    state: Mutex<State>,
    /// Held from serializing the local state until it is on disk, so that writes keep their order.
    saving: tokio::sync::Mutex<()>,
    changed: watch::Sender<()>,
    /// Signals that a page of this node has reached an outbox.
    paged: watch::Sender<()>,
    tasks: Mutex<BTreeMap<Task, JoinHandle<()>>>,
}

#[derive(Default)]
struct State {
    local: Local,
    /// Messages of the cluster's outbox that this node has finished, until its copy shows that.
    finished: BTreeMap<u64, Finished>,
    receivers: BTreeMap<String, ReceiverStatus>,
    unrouted: u64,
    /// The attempts in progress: whether the message is local, and its position.
    in_flight: BTreeSet<(bool, u64)>,
    /// When the first of the new pages stops waiting for the ledger.
    fallback_at: Option<Instant>,
    is_stopping: bool,
}

struct Finished {
    alert: String,
    receiver: Receiver,
    delivered: Delivered,
    is_reported: bool,
}

impl Finished {
    fn new(message: &Message, delivered: Delivered) -> Self {
        Self {
            alert: message.alert.clone(),
            receiver: message.receiver.clone(),
            delivered,
            is_reported: false,
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Forward,
    Report,
    Send(Receiver),
    Buttons(Receiver),
}

impl<C: Cluster> Engine<C> {
    /// Starts the tasks. `saved` is what [`Cluster::save`] last wrote, if anything.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub fn start(
        cluster: C,
        config: &NotifyConfig,
        saved: Option<&[u8]>,
    ) -> Result<Arc<Self>, ConfigError> {
        let engine = Self::new(cluster, config, saved)?;
        lock(&engine.tasks).extend([
            (Task::Forward, tokio::spawn(Arc::clone(&engine).forward())),
            (Task::Report, tokio::spawn(Arc::clone(&engine).report())),
        ]);
        engine.start_senders();
        Ok(engine)
    }

    /// Like [`Self::start`], but leaves it to the caller to poll the tasks of [`Self::work`].
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub fn new(
        cluster: C,
        config: &NotifyConfig,
        saved: Option<&[u8]>,
    ) -> Result<Arc<Self>, ConfigError> {
        let local = saved.map(Local::decode).unwrap_or_default();
        let state = State {
            fallback_at: local
                .has_new_page()
                .then(|| cluster.instant() + PAGE_LEDGER_TIMEOUT),
            local,
            ..State::default()
        };
        let engine = Arc::new(Self {
            cluster,
            settings: watch::Sender::new(Arc::new(Settings::new(config)?)),
            http: OnceLock::new(),
            state: Mutex::new(state),
            saving: tokio::sync::Mutex::default(),
            changed: watch::Sender::new(()),
            paged: watch::Sender::new(()),
            tasks: Mutex::default(),
        });
        engine.apply(config);
        Ok(engine)
    }

    /// Returns the tasks that forward and deliver notices, in a fixed order.
    pub fn work(self: &Arc<Self>) -> Vec<Later<()>> {
        let mut work: Vec<Later<()>> = vec![
            Box::pin(Arc::clone(self).forward()),
            Box::pin(Arc::clone(self).report()),
        ];
        for receiver in self.settings().notifiers.keys() {
            work.push(Box::pin(Arc::clone(self).send_to(receiver.clone())));
        }
        work
    }

    /// Replaces the configuration, and retries failed messages at once.
    ///
    /// # Errors
    /// Fails if the configuration is invalid. The old one stays in force then.
    pub fn reconfigure(self: &Arc<Self>, config: &NotifyConfig) -> Result<(), ConfigError> {
        self.settings.send_replace(Arc::new(Settings::new(config)?));
        self.apply(config);
        self.start_senders();
        self.wake();
        Ok(())
    }

    /// Returns whether every anomaly is sent, as configured or as the data directory implies.
    pub fn every_anomaly(&self) -> bool {
        let configured = self.settings().every_anomaly;
        configured.unwrap_or_else(|| self.cluster.predates_urgency())
    }

    /// Routes a notice and queues it. Returns false if it could not be written to disk; it is then
    /// sent from memory.
    pub async fn submit(&self, notice: Notice) -> bool {
        let (settings, mut notice) = (self.settings(), self.routed(notice));
        if notice.detail.is_revision() {
            notice = self.read_alerts(|outbox, _| revision::of(notice, outbox));
        }
        notice.detail.delivery.reporter = Some(self.cluster.topology().me);
        if notice.receivers.is_empty() {
            let is_needed = notice.is_page() || (notice.kind.opens() && self.every_anomaly());
            if is_needed && notice.detail.root.is_none() && !settings.notifiers.is_empty() {
                tracing::warn!(title = notice.title, "no route matches a notification");
                lock(&self.state).unrouted += 1;
            }
            // The console shows an alert even if it is sent nowhere.
            if !(notice.kind.opens() || notice.closes() || notice.kind == NoticeKind::Update) {
                return true;
            }
        }
        if !self.has_details() && notice.detail.is_quiet {
            return true;
        }
        self.enqueue(notice);
        self.wake();
        self.save().await
    }

    /// Makes the tasks look at the outboxes now. Call it when the ledger's outbox changes.
    pub fn wake(&self) {
        self.changed.send_replace(());
    }

    /// Reads the alerts as this node knows them: the ledger's, with what it has not been given yet.
    pub fn read_alerts<T>(&self, view: impl FnOnce(&Outbox, &Ledger) -> T) -> T {
        let state = lock(&self.state);
        self.cluster
            .read(|ledger| view(&state.local.overlay(ledger.outbox()), ledger))
    }

    /// Returns the queues and the counters.
    pub fn status(&self) -> Status {
        let every_anomaly = self.every_anomaly();
        let state = lock(&self.state);
        let mut receivers = BTreeMap::new();
        for receiver in self.settings().notifiers.keys() {
            let status = state
                .receivers
                .get(receiver.name())
                .cloned()
                .unwrap_or_default();
            receivers.insert(receiver.name().to_owned(), status);
        }
        for receiver in state.local.queued() {
            let status = receivers.entry(receiver.name().to_owned());
            status.or_default().queued_locally += 1;
        }
        let cluster = self.cluster.read(|ledger| {
            for message in ledger.outbox().messages() {
                let status = receivers.entry(message.receiver.name().to_owned());
                status.or_default().queued_in_cluster += 1;
            }
            ledger.outbox().counters()
        });
        Status {
            receivers,
            cluster,
            local: state.local.counters(),
            unrouted: state.unrouted,
            every_anomaly,
        }
    }

    /// Stops the tasks. For at most `limit`, it first hands over new notices and completes the
    /// attempts in progress. The rest stays queued.
    pub async fn stop(&self, limit: Duration) {
        let mut changes = self.changed.subscribe();
        lock(&self.state).is_stopping = true;
        let is_idle = || {
            let state = lock(&self.state);
            let is_reported = state.finished.values().all(|f| f.is_reported);
            state.local.next().is_none() && state.in_flight.is_empty() && is_reported
        };
        let idle = async {
            while !is_idle() {
                self.wait(&mut changes, POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(limit, idle).await.ok();
        let tasks = std::mem::take(&mut *lock(&self.tasks));
        for task in tasks.into_values() {
            task.abort();
            task.await.ok();
        }
    }

    fn enqueue(&self, mut notice: Notice) {
        // Older rules need one notice for the fix and one for the recovery.
        let is_split = notice.detail.resolves && notice.closes() && !self.has_details();
        let recovery = is_split.then(|| local::recovery_of(&notice));
        notice.detail.resolves &= !is_split;
        let mut state = lock(&self.state);
        if notice.is_page() {
            let timeout = match notice.detail.is_due {
                true => DUE_LEDGER_TIMEOUT,
                false => PAGE_LEDGER_TIMEOUT,
            };
            let at = self.cluster.instant() + timeout;
            state.fallback_at = Some(state.fallback_at.map_or(at, |other| other.min(at)));
        }
        for notice in std::iter::once(notice).chain(recovery) {
            state.local.push(notice);
        }
    }

    /// Logs the warnings about a new configuration, and follows a corrected destination.
    fn apply(&self, config: &NotifyConfig) {
        for warning in config.warnings() {
            tracing::warn!("{warning}");
        }
        for new in self.receivers() {
            lock(&self.state).local.redirect(&new);
        }
    }

    /// Starts the tasks of new receivers, and stops those of removed ones.
    fn start_senders(self: &Arc<Self>) {
        let settings = self.settings();
        let mut tasks = lock(&self.tasks);
        tasks.retain(|task, handle| {
            let is_needed = match task {
                Task::Send(r) | Task::Buttons(r) => settings.notifiers.contains_key(r),
                Task::Forward | Task::Report => true,
            };
            if !is_needed {
                handle.abort();
            }
            is_needed
        });
        for (receiver, notifier) in &settings.notifiers {
            let send = || tokio::spawn(Arc::clone(self).send_to(receiver.clone()));
            tasks
                .entry(Task::Send(receiver.clone()))
                .or_insert_with(send);
            if let Notifier::Slack(_) = notifier {
                let listen = || tokio::spawn(Arc::clone(self).listen_to(receiver.clone()));
                (tasks.entry(Task::Buttons(receiver.clone()))).or_insert_with(listen);
            }
        }
    }

    /// Waits for a change, for at most `limit`.
    async fn wait<T>(&self, changes: &mut watch::Receiver<T>, limit: Duration) {
        tokio::select! {
            biased;
            _ = changes.changed() => {}
            () = self.cluster.sleep(limit) => {}
        }
    }

    fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.settings.borrow())
    }

    fn http(&self) -> Result<&reqwest::Client, Failure> {
        if let Some(http) = self.http.get() {
            return Ok(http);
        }
        let http = http::client()?;
        Ok(self.http.get_or_init(|| http))
    }

    /// Returns whether every node understands the cluster's outbox.
    fn has_shared_outbox(&self) -> bool {
        self.cluster.read(Ledger::rules) >= RULES_WITH_USERS
    }

    /// Returns whether every node understands urgency and briefings.
    fn has_details(&self) -> bool {
        self.cluster.read(Ledger::rules) >= RULES_WITH_URGENCY
    }

    /// Returns how long a task may sleep unless [`Self::wake`] is called.
    fn poll_interval(&self) -> Duration {
        let is_empty = lock(&self.state).local.is_settled();
        match is_empty && self.cluster.read(|ledger| ledger.outbox().is_drained()) {
            true => IDLE_POLL_INTERVAL,
            false => POLL_INTERVAL,
        }
    }

    async fn save(&self) -> bool {
        let _saving = self.saving.lock().await;
        let bytes = lock(&self.state).local.encode();
        let saved = self.cluster.save(bytes).await;
        if let Err(error) = &saved {
            tracing::warn!(%error, "failed to save the notification queue; a restart would lose it");
        }
        saved.is_ok()
    }
}
