//! Delivers the messages of one receiver, one at a time.

use super::schedule::{Queue, retry_delay};
use super::{Cluster, Engine, Finished, State, lock, wait};
use crate::http::Failure;
use crate::notifiers::Attempt;
use hale_consensus::ledger::outbox::Outbox;
use hale_model::notify::{Delivered, Message, NoticeKind, Receiver};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How long a sender waits for a quorum to confirm that its copy of the outbox is current.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);
/// After this long without a quorum, it sends from the stale copy: a duplicate is better than a
/// page that never comes.
const STALE_SEND_DELAY: Duration = Duration::from_secs(15);

/// What the task remembers between attempts.
#[derive(Default)]
struct Memory {
    local: Queue,
    shared: Queue,
    /// Consecutive failures.
    failures: u32,
    unconfirmed_since: Option<Instant>,
}

/// A message that is due.
struct Due {
    message: Message,
    thread: Option<String>,
    is_local: bool,
}

impl Due {
    fn new(outbox: &Outbox, message: &Message, is_local: bool) -> Self {
        let alert = outbox.alert(&message.alert);
        Self {
            thread: alert.and_then(|alert| alert.threads.get(&message.receiver).cloned()),
            message: message.clone(),
            is_local,
        }
    }
}

/// Counts an attempt as in progress, also if its task is aborted.
struct InFlight<'a>(&'a Mutex<State>);

impl<'a> InFlight<'a> {
    fn begin(state: &'a Mutex<State>) -> Option<Self> {
        let mut locked = lock(state);
        (!locked.is_stopping).then(|| {
            locked.in_flight += 1;
            Self(state)
        })
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        lock(self.0).in_flight -= 1;
    }
}

impl<C: Cluster> Engine<C> {
    pub(super) async fn send_to(self: Arc<Self>, receiver: Receiver) {
        let (mut changes, mut reloads) = (self.changed.subscribe(), self.settings.subscribe());
        let mut memory = Memory::default();
        loop {
            let due = match self.next_local(&receiver, &mut memory.local) {
                Some(due) => Some(due),
                None => self.next_confirmed(&receiver, &mut memory).await,
            };
            let Some(due) = due else {
                wait(&mut changes, self.poll_interval()).await;
                continue;
            };
            let Some(in_flight) = InFlight::begin(&self.state) else {
                return;
            };
            reloads.mark_unchanged();
            let result = self.attempt(&due).await;
            let delay = self.conclude(due, result, &mut memory).await;
            drop(in_flight);
            self.wake();
            if let Some(delay) = delay {
                wait(&mut reloads, delay).await;
            }
        }
    }

    fn next_local(&self, receiver: &Receiver, queue: &mut Queue) -> Option<Due> {
        let outbox = &lock(&self.state).local.outbox;
        let own = outbox.messages().filter(|m| m.receiver == *receiver);
        let message = queue.next(own, Duration::ZERO, Instant::now())?;
        Some(Due::new(outbox, message, true))
    }

    /// Returns the next message of the cluster's outbox, if it is this node's to send.
    async fn next_confirmed(&self, receiver: &Receiver, memory: &mut Memory) -> Option<Due> {
        let is_due = self.next_shared(receiver, &mut memory.shared).is_some();
        if !is_due || !(self.is_sender(receiver, true) || self.is_sender(receiver, false)) {
            memory.unconfirmed_since = None;
            return None;
        }
        let refreshed = tokio::time::timeout(REFRESH_TIMEOUT, self.cluster.refresh()).await;
        let has_quorum = refreshed == Ok(true);
        if has_quorum {
            memory.unconfirmed_since = None;
        } else {
            let since = memory.unconfirmed_since.get_or_insert_with(Instant::now);
            if since.elapsed() < STALE_SEND_DELAY {
                return None;
            }
        }
        let due = self.next_shared(receiver, &mut memory.shared);
        due.filter(|_| self.is_sender(receiver, has_quorum))
    }

    fn next_shared(&self, receiver: &Receiver, queue: &mut Queue) -> Option<Due> {
        let group_wait = self.settings().group_wait;
        let finished = &lock(&self.state).finished;
        let mut due = self.cluster.read(|ledger| {
            let is_alone = ledger.roster().nth(1).is_none();
            let group_wait = if is_alone { Duration::ZERO } else { group_wait };
            let is_waiting =
                |m: &&Message| m.receiver == *receiver && !finished.contains_key(&m.seq);
            let waiting = ledger.outbox().messages().filter(is_waiting);
            let message = queue.next(waiting, group_wait, Instant::now())?;
            Some(Due::new(ledger.outbox(), message, false))
        })?;
        // The ledger may not know yet of a thread that this node has just started.
        for done in finished.values() {
            if let Delivered::Accepted(Some(thread)) = &done.delivered
                && (done.alert == due.message.alert && done.receiver == *receiver)
            {
                due.thread = Some(thread.clone());
            }
        }
        Some(due)
    }

    fn is_sender(&self, receiver: &Receiver, has_quorum: bool) -> bool {
        let senders: Vec<_> = (self.cluster).read(|l| l.senders(receiver).copied().collect());
        self.cluster.topology().is_sender(&senders, has_quorum)
    }

    async fn attempt(&self, due: &Due) -> Result<Option<String>, Failure> {
        let (settings, message) = (self.settings(), &due.message);
        if due.is_local && self.is_open_elsewhere(message) {
            return Ok(None);
        }
        let notifier = settings.notifiers.get(&message.receiver);
        let notifier = notifier.ok_or(Failure::temporary("the notifier was removed"))?;
        let attempt = Attempt {
            http: self.http()?,
            message,
            thread: due.thread.as_deref(),
            link: &settings.link(&message.notice, self.cluster.url()),
            cluster: self.cluster.id(),
            now: self.cluster.now(),
        };
        notifier.send(&attempt).await
    }

    /// Returns whether a message would resolve a page that the ledger keeps open for other hosts.
    fn is_open_elsewhere(&self, message: &Message) -> bool {
        let notice = &message.notice;
        notice.kind == NoticeKind::Recovered
            && self.cluster.read(|ledger| {
                ledger.outbox().alerts().any(|alert| {
                    alert.key == notice.key
                        && alert.open_hosts().any(|host| *host != notice.host)
                        && alert.paged().contains(&message.receiver)
                })
            })
    }

    /// Records the result of an attempt. Returns the delay before the next one if it failed.
    async fn conclude(
        &self,
        due: Due,
        result: Result<Option<String>, Failure>,
        memory: &mut Memory,
    ) -> Option<Duration> {
        let Due { message, .. } = &due;
        self.count(&message.receiver, result.as_ref().err());
        let delivered = match result {
            Ok(thread) => Delivered::Accepted(thread),
            Err(failure) if failure.is_final => Delivered::Rejected,
            Err(failure) => {
                match due.is_local {
                    true => memory.local.count_failure(message.seq),
                    false => memory.shared.count_failure(message.seq),
                }
                memory.failures = memory.failures.saturating_add(1);
                let random = getrandom::u32().unwrap_or(0);
                return Some(retry_delay(memory.failures, failure.retry_after, random));
            }
        };
        memory.failures = 0;
        if due.is_local {
            (lock(&self.state).local.outbox).finish(message.seq, delivered);
            self.save().await;
        } else {
            let finished = Finished {
                alert: message.alert.clone(),
                receiver: message.receiver.clone(),
                delivered,
                is_reported: false,
            };
            lock(&self.state).finished.insert(message.seq, finished);
        }
        None
    }

    /// Counts an attempt, and logs a failure unless it repeats the previous one.
    fn count(&self, receiver: &Receiver, failure: Option<&Failure>) {
        let mut state = lock(&self.state);
        let status = state.receivers.entry(receiver.clone()).or_default();
        let previous = std::mem::replace(&mut status.error, failure.map(|f| f.why.clone()));
        let notifier = receiver.name();
        status.sent += u64::from(failure.is_none());
        status.failed += u64::from(failure.is_some());
        match failure {
            Some(Failure { why, is_final, .. }) if *is_final => {
                tracing::warn!(notifier, why, "the receiver rejected a notification");
            }
            Some(Failure { why, .. }) if previous != status.error => {
                tracing::warn!(notifier, why, "failed to send a notification; retrying");
            }
            None if previous.is_some() => tracing::info!(notifier, "the notifier works again"),
            _ => {}
        }
    }
}
