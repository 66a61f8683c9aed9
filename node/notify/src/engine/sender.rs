//! Delivers the messages of one receiver, and records the results.

use super::queue::Lane;
use super::schedule::{MAX_RETRY_AFTER, retry_delay};
use super::turn::{Due, Memory};
use super::{Cluster, Engine, Finished, State, lock};
use crate::http::Failure;
use crate::notifiers::Attempt;
use hale_model::notify::{Delivered, Message, Receiver};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The pause after a failed page, which limits the load on a failing receiver.
const PAGE_FAILURE_DELAY: Duration = Duration::from_millis(250);

/// Marks an attempt as in progress until it ends or its task is aborted.
struct InFlight<'a>(&'a Mutex<State>, (bool, u64));

impl<'a> InFlight<'a> {
    fn begin(state: &'a Mutex<State>, due: &Due) -> Option<Self> {
        let (mut locked, id) = (lock(state), (due.is_local, due.message.seq));
        (!locked.is_stopping).then(|| {
            locked.in_flight.insert(id);
            Self(state, id)
        })
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        lock(self.0).in_flight.remove(&self.1);
    }
}

impl<C: Cluster> Engine<C> {
    /// Runs both lanes in one task, so that they cannot select the same message at once.
    pub(super) async fn send_to(self: Arc<Self>, receiver: Receiver) {
        let pages = Box::pin(self.run_lane(&receiver, Lane::Pages));
        let rest = Box::pin(self.run_lane(&receiver, Lane::Rest));
        tokio::join!(pages, rest);
    }

    async fn run_lane(&self, name: &Receiver, lane: Lane) {
        let (mut changes, mut reloads) = (self.changed.subscribe(), self.settings.subscribe());
        let mut memory = Memory::new(lane, self.cluster.topology().me, self.paged.subscribe());
        loop {
            if reloads.borrow_and_update().has_changed() {
                memory.local.retry_now();
                memory.shared.retry_now();
            }
            // It changes with the ledger's rules.
            let receiver = &self.bound(name);
            lock(&self.state).local.redirect(receiver);
            let Some(due) = self.next_due(receiver, &mut memory).await else {
                self.wait(&mut changes, self.poll_interval()).await;
                continue;
            };
            let Some(in_flight) = InFlight::begin(&self.state, &due) else {
                return;
            };
            let ended = self.deliver(&due, &mut memory).await;
            if let Ok(delivered) = &ended {
                self.finish(&due, delivered.clone()).await;
            }
            drop(in_flight);
            self.wake();
            if let Err(pause) = ended {
                self.wait(&mut reloads.clone(), pause).await;
            }
        }
    }

    async fn attempt(&self, due: &Due) -> Result<Option<String>, Failure> {
        let (settings, message) = (self.settings(), &due.message);
        if self.cluster.intercept(message) {
            return Ok(None);
        }
        let notifier = settings.notifier(&message.receiver);
        let notifier = notifier.ok_or(Failure::temporary("the notifier was removed"))?;
        let attempt = Attempt {
            equal_requests: &self.equal_requests(message).unwrap_or_default(),
            http: self.http()?,
            message,
            thread: due.thread.as_deref(),
            link: &settings.link(&message.notice, &message.alert, self.cluster.url()),
            cluster: self.cluster.id(),
            now: self.cluster.now(),
        };
        notifier.send(&attempt).await
    }

    /// Returns whether a message would resolve a page that the ledger keeps open for other hosts.
    fn is_open_elsewhere(&self, message: &Message) -> bool {
        let notice = &message.notice;
        notice.closes()
            && self.cluster.read(|ledger| {
                ledger.outbox().alerts().any(|alert| {
                    alert.key == notice.key
                        && alert.open_hosts().any(|host| *host != notice.host)
                        && alert.paged().contains(&message.receiver)
                })
            })
    }

    /// Makes one attempt. Returns how the delivery has ended, or else how long the lane pauses.
    async fn deliver(&self, due: &Due, memory: &mut Memory) -> Result<Delivered, Duration> {
        let message = &due.message;
        if due.ready.is_moot {
            return Ok(Delivered::Rejected);
        }
        if due.is_local && self.is_open_elsewhere(message) {
            return Ok(Delivered::Accepted(None));
        }
        let mut result = self.attempt(due).await;
        let is_refused = result.as_ref().is_err_and(|failure| failure.is_final);
        if let Err(failure) = &mut result {
            failure.is_final &= !due.is_kept;
        }
        self.count(&message.receiver, result.as_ref().err());
        let retry_after = match result {
            Ok(thread) => {
                memory.failures = 0;
                if due.is_local || due.ready.leads_to_own_page {
                    self.note_delivered(due, thread.clone());
                }
                return Ok(Delivered::Accepted(thread));
            }
            Err(failure) if failure.is_final => return Ok(Delivered::Rejected),
            Err(failure) => failure.retry_after,
        };
        let random = getrandom::u32().unwrap_or(0);
        let delay = retry_delay(due.ready.failures.saturating_add(1), retry_after, random);
        let queue = match due.is_local {
            true => &mut memory.local,
            false => &mut memory.shared,
        };
        queue.count_failure(message.seq, is_refused, self.cluster.instant() + delay);
        memory.failures = memory.failures.saturating_add(1);
        Err(match memory.lane {
            Lane::Pages => {
                (retry_after.unwrap_or_default()).clamp(PAGE_FAILURE_DELAY, MAX_RETRY_AFTER)
            }
            Lane::Rest => retry_delay(memory.failures, retry_after, random),
        })
    }

    /// Remembers a delivery across restarts. The ledger's message is finished in the same step, or
    /// it would be reported as a duplicate, without its thread.
    fn note_delivered(&self, due: &Due, thread: Option<String>) {
        let mut state = lock(&self.state);
        state.local.note_delivered(&due.message);
        if !due.is_local {
            let finished = Finished::new(&due.message, Delivered::Accepted(thread));
            state.finished.insert(due.message.seq, finished);
        }
    }

    async fn finish(&self, due: &Due, delivered: Delivered) {
        let seq = due.message.seq;
        if due.is_local {
            lock(&self.state).local.outbox.finish(seq, delivered);
        } else {
            let finished = Finished::new(&due.message, delivered);
            lock(&self.state).finished.entry(seq).or_insert(finished);
        }
        if due.is_local || due.ready.leads_to_own_page {
            self.wake();
            self.save().await;
        }
    }

    /// Counts an attempt, and logs a failure unless it repeats the previous one.
    fn count(&self, receiver: &Receiver, failure: Option<&Failure>) {
        let mut state = lock(&self.state);
        let status = state.receivers.entry(receiver.name().into()).or_default();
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
