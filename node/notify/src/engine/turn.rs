//! Selects the next message that this node sends to a receiver.
//!
//! One node is elected to send the ledger's messages. The first attempt of a page belongs to the
//! node that reported it, because only that node knows whether it has sent the page without the
//! ledger. It therefore needs no quorum for that attempt.

use super::queue::{Lane, Queue, Ready};
use super::{Cluster, Engine, lock};
use crate::http::ATTEMPT_TIMEOUT;
use hale_consensus::Ledger;
use hale_consensus::ledger::outbox::Outbox;
use hale_model::NodeId;
use hale_model::briefing::NextStep;
use hale_model::notify::{Alert, Delivered, Message, NoticeKind, Receiver};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long a sender waits for a quorum to confirm that its copy of the outbox is current.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);
/// After this long without a quorum, it sends from the stale copy: a duplicate is better than a
/// page that never comes.
const STALE_SEND_DELAY: Duration = Duration::from_secs(15);
/// How long the elected sender leaves a page to its reporter.
const TAKEOVER_DELAY: Duration = Duration::from_secs(ATTEMPT_TIMEOUT.as_secs() + 1);

/// What one lane remembers between attempts.
pub(super) struct Memory {
    pub(super) lane: Lane,
    pub(super) local: Queue,
    pub(super) shared: Queue,
    /// Consecutive failures.
    pub(super) failures: u32,
    me: NodeId,
    unconfirmed_since: Option<Instant>,
    /// Whether a page has been reported, or the ledger's copy checked, since the start. Before
    /// that, the copy can hold pages that another node sent long ago.
    is_current: bool,
    paged: watch::Receiver<()>,
}

impl Memory {
    pub(super) fn new(lane: Lane, me: NodeId, paged: watch::Receiver<()>) -> Self {
        Self {
            lane,
            local: Queue::new(lane),
            shared: Queue::new(lane),
            failures: 0,
            me,
            unconfirmed_since: None,
            is_current: false,
            paged,
        }
    }

    fn is_first_attempt(&self, ready: &Ready) -> bool {
        ready.reporter == Some(self.me) && ready.failures == 0
    }
}

/// A message that is due.
pub(super) struct Due {
    pub(super) message: Message,
    pub(super) thread: Option<String>,
    pub(super) is_local: bool,
    /// Whether it is retried even if the receiver blames the request.
    pub(super) is_kept: bool,
    pub(super) ready: Ready,
}

impl Due {
    fn new(outbox: &Outbox, ledger: &Ledger, ready: Ready, is_local: bool) -> Option<Self> {
        let message = outbox.message(ready.seq)?;
        let alert = outbox.alert(&message.alert);
        let is_page = message.notice.is_page() || message.receiver.is_pager();
        Some(Self {
            thread: alert.and_then(|alert| alert.threads.get(&message.receiver).cloned()),
            message: completed(message.clone(), alert, ledger),
            is_local,
            is_kept: is_page && outbox.is_outstanding(message),
            ready,
        })
    }
}

/// Adds the dependents that a message's alert has by now, and a command for all hosts with its plan.
fn completed(mut message: Message, alert: Option<&Alert>, ledger: &Ledger) -> Message {
    let notice = &mut message.notice;
    let Some((alert, briefing)) = alert.zip(notice.detail.briefing.as_mut()) else {
        return message;
    };
    let members = &alert.detail.members;
    let shown = match &notice.kind {
        NoticeKind::Approval { id, .. } => ledger.approval(id),
        _ => None,
    };
    let shared = shown.filter(|shown| {
        members
            .iter()
            .any(|m| m.is_open() && m.service == notice.service && m.host != shown.host)
    });
    if shared.is_some() || alert.detail.root.is_some() {
        *briefing = alert.complete(briefing.clone(), 0);
        if let Some(shown) = shared {
            let review = hale_model::review::Review::of(shown);
            let (id, plan) = (&alert.id, review.outline(&shown.playbook));
            briefing.next = vec![
                NextStep::new(
                    format!("hale approve {id} --plan {plan}"),
                    "approves this plan on every host that requests it",
                ),
                NextStep::new(
                    format!("hale deny {id}"),
                    "denies all requests of this alert",
                ),
            ];
            let always = NextStep::always(&format!("{id} --plan {plan}"));
            briefing.next.extend(review.may_stand().then_some(always));
        }
        notice.text = briefing.text();
        notice.next = Vec::from_iter(briefing.next.iter().map(NextStep::quoted)).join("\n");
    }
    message
}

impl<C: Cluster> Engine<C> {
    pub(super) async fn next_due(&self, receiver: &Receiver, memory: &mut Memory) -> Option<Due> {
        memory.is_current |= memory.paged.borrow_and_update().has_changed();
        if let Some(due) = self.next_local(receiver, memory) {
            return Some(due);
        }
        let ready = self.ready_shared(receiver, memory);
        let own = ready.iter().find(|r| memory.is_first_attempt(r)).copied();
        if let Some(own) = own.filter(|_| memory.is_current) {
            return self.shared_due(own);
        }
        let may_be_elected = || self.is_sender(receiver, true) || self.is_sender(receiver, false);
        if ready.is_empty() || !(ready.iter().any(|r| r.leads_to_own_page) || may_be_elected()) {
            return None;
        }
        let refresh = Box::pin(self.cluster.refresh());
        memory.is_current = true;
        let has_quorum = tokio::select! {
            biased;
            refreshed = refresh => refreshed,
            () = self.cluster.sleep(REFRESH_TIMEOUT) => false,
            _ = memory.paged.changed() => return None,
        };
        self.shared_due(self.choose(receiver, memory, has_quorum)?)
    }

    fn next_local(&self, receiver: &Receiver, memory: &mut Memory) -> Option<Due> {
        let state = lock(&self.state);
        let outbox = &state.local.outbox;
        let own = outbox.messages().filter(|m| m.receiver == *receiver);
        let ready = (memory.local).ready(own, memory.me, Duration::ZERO, self.cluster.instant());
        let is_free = |ready: &Ready| !state.in_flight.contains(&(true, ready.seq));
        let ready = ready.into_iter().find(is_free)?;
        self.cluster.read(|l| Due::new(outbox, l, ready, true))
    }

    /// Returns the next message of the cluster's outbox that is this node's to send.
    fn choose(&self, receiver: &Receiver, memory: &mut Memory, has_quorum: bool) -> Option<Ready> {
        let (ready, now) = (self.ready_shared(receiver, memory), self.cluster.instant());
        let is_elected = self.is_sender(receiver, has_quorum);
        (memory.shared).set_elected(&ready, (is_elected && has_quorum).then_some(now));
        memory.unconfirmed_since = (!has_quorum).then_some(memory.unconfirmed_since.unwrap_or(now));
        let has_lasted =
            |since: Option<Instant>, delay: Duration| since.is_some_and(|at| now >= at + delay);
        let is_stale = has_lasted(memory.unconfirmed_since, STALE_SEND_DELAY);
        let alive = self.cluster.topology().alive;
        ready.into_iter().find(|next| {
            match (has_quorum, next.reporter.filter(|node| *node != memory.me)) {
                _ if memory.is_first_attempt(next) || next.is_moot => true,
                (true, None) => is_elected,
                (true, Some(_)) => has_lasted(memory.shared.elected_at(next.seq), TAKEOVER_DELAY),
                (false, _) if next.leads_to_own_page => true,
                (false, Some(reporter)) if alive.contains(&reporter) => false,
                (false, _) => is_elected && is_stale,
            }
        })
    }

    fn ready_shared(&self, receiver: &Receiver, memory: &mut Memory) -> Vec<Ready> {
        let group_wait = match memory.lane {
            Lane::Pages => self.settings().page_group_wait,
            Lane::Rest => self.settings().group_wait,
        };
        let mut state = lock(&self.state);
        self.update_finished(&mut state);
        // The notice on its way to the ledger may still move to the local outbox.
        let unplaced = state.local.next().map(|notice| notice.id);
        let mut ready = self.cluster.read(|ledger| {
            if ledger.outbox().messages().all(|m| m.receiver != *receiver) {
                memory.unconfirmed_since = None;
            }
            let is_alone = ledger.roster().nth(1).is_none();
            let group_wait = if is_alone { Duration::ZERO } else { group_wait };
            let waiting = ledger.outbox().messages().filter(|m| {
                m.receiver == *receiver
                    && !state.finished.contains_key(&m.seq)
                    && Some(m.notice.id) != unplaced
            });
            (memory.shared).ready(waiting, memory.me, group_wait, self.cluster.instant())
        });
        ready.retain(|next| !state.in_flight.contains(&(false, next.seq)));
        ready
    }

    fn shared_due(&self, ready: Ready) -> Option<Due> {
        let finished = &lock(&self.state).finished;
        let mut due = self
            .cluster
            .read(|l| Due::new(l.outbox(), l, ready, false))?;
        // The ledger may not know yet of a thread that this node has just started.
        for done in finished.values() {
            if let Delivered::Accepted(Some(thread)) = &done.delivered
                && (done.alert == due.message.alert && done.receiver == due.message.receiver)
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
}
