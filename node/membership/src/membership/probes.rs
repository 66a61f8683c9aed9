//! Probes the neighbors in turn, and declares down those that stay silent. It uses foca's messages,
//! but replaces foca's probe cycle, which picks any member and has fixed timeouts.

use super::{Effect, Membership, ROSTER_LAG};
use crate::identity::Id;
use crate::neighbors::MAX_NEIGHBORS;
use crate::timers::Alarm;
use foca::{Member, Message, ProbeNumber, State};
use hale_model::NodeId;
use std::collections::VecDeque;
use std::time::Duration;

/// The number of neighbors that repeat an unanswered probe.
const INDIRECT_PROBES: usize = 3;
/// The number of unanswered probes for which a late acknowledgement is recognized.
const MAX_UNANSWERED: usize = 16;

#[derive(Debug, Clone)]
struct Probe {
    /// The target as it was known when the probe was sent.
    target: Member<Id>,
    number: ProbeNumber,
    sent_at: Duration,
    /// The neighbors that were asked to repeat it, once the direct probe has timed out.
    helpers: Option<Vec<NodeId>>,
}

/// The state of the probe cycle.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// When the cycle's next step is due, if it is running.
    pub(super) due_at: Option<Duration>,
    /// When this node last had a change of membership to pass on.
    pub(super) changed_at: Duration,
    /// When the last packet arrived.
    heard_at: Duration,
    /// The number of the latest probe.
    number: ProbeNumber,
    /// Whether the latest probe can still succeed in time.
    is_waiting: bool,
    unanswered: VecDeque<Probe>,
    /// The members that came up recently, oldest first, each with the time at which it did.
    pub(super) arrivals: VecDeque<(Duration, NodeId)>,
}

impl Membership {
    /// Returns whether the membership has been unchanged for long.
    pub(super) fn is_idle(&self) -> bool {
        self.now >= self.probes.changed_at + self.settings.tuning.idle_after
    }

    /// Lengthens a timeout as far as this node or the target is slow.
    fn stretched(&self, timeout: Duration, target: Option<&Member<Id>>) -> Duration {
        let node = target.map(|member| &member.id().contact.node);
        timeout.mul_f64(self.health.factor(self.now, node))
    }

    /// Starts the grace period of a member that has come up or restarted.
    pub(super) fn note_arrival(&mut self, node: NodeId) {
        let longest = self.settings.tuning.start_grace(usize::MAX);
        let arrivals = &mut self.probes.arrivals;
        arrivals.retain(|(at, other)| *other != node && *at + longest > self.now);
        arrivals.push_back((self.now, node));
    }

    fn is_starting(&self, member: &Member<Id>) -> bool {
        let grace = self.settings.tuning.start_grace(self.tuned_for);
        let mut arrivals = self.probes.arrivals.iter();
        arrivals.any(|(at, node)| *node == member.id().contact.node && *at + grace > self.now)
    }

    /// Returns the members for which this node runs a countdown.
    fn suspects(&self) -> Vec<Id> {
        let suspect = |alarm: &Alarm| match alarm {
            Alarm::Suspicion { member, .. } => Some(*member.id()),
            _ => None,
        };
        self.timers.pending().filter_map(suspect).collect()
    }

    /// Selects the neighbors. A member with a countdown makes room for the next one, so that the
    /// probes get past a run of dead members.
    pub(super) fn select_neighbors(&mut self) {
        let mut others = Vec::from_iter(self.foca.iter_members().map(Member::id));
        let suspects = self.suspects();
        if others.len() > MAX_NEIGHBORS + suspects.len() {
            others.retain(|id| !suspects.contains(*id));
        }
        let me = self.contact().node;
        self.neighbors.update(&me, &others, &mut self.rng);
    }

    /// Starts, advances or stops the probe cycle.
    pub(super) fn run_probes(&mut self, out: &mut Vec<Effect>) {
        match self.probes.due_at {
            _ if self.has_left || self.neighbors.is_empty() => self.forget_probes(),
            // A neighbor rejects the probes of a node that it does not know yet.
            None => self.probes.due_at = Some(self.now + ROSTER_LAG),
            Some(due_at) if due_at <= self.now => self.probes.due_at = Some(self.step(out)),
            Some(_) => {}
        }
    }

    /// Discards all probes and suspicions, because this node's own state has made them unreliable.
    pub(super) fn forget_probes(&mut self) {
        self.probes.due_at = None;
        self.probes.is_waiting = false;
        self.probes.unanswered.clear();
        self.timers
            .cancel(|alarm| matches!(alarm, Alarm::Suspicion { .. }));
    }

    /// Takes the step that is due, and returns the time of the next one.
    fn step(&mut self, out: &mut Vec<Effect>) -> Duration {
        let tuning = self.settings.tuning;
        let waiting = self.probes.unanswered.back().cloned();
        if let Some(probe) = waiting.filter(|_| self.probes.is_waiting) {
            if probe.helpers.is_none() {
                self.probe_indirectly(&probe, out);
                let rest = tuning.probe_period.saturating_sub(tuning.probe_rtt);
                return self.now + self.stretched(rest, Some(&probe.target));
            }
            // This node may have become slower since it set the timer.
            let deadline = probe.sent_at + self.stretched(tuning.probe_period, Some(&probe.target));
            if deadline > self.now + tuning.probe_rtt {
                return deadline;
            }
            // If another neighbor is silent too, and so is everyone else, the fault may be here.
            let mut unanswered = self.probes.unanswered.iter();
            if unanswered
                .any(|p| p.sent_at > self.probes.heard_at && p.target.id() != probe.target.id())
            {
                self.health.penalize(self.now);
            }
            if !self.is_starting(&probe.target) {
                self.suspect(&probe.target, out);
            }
        }
        self.probe_next(out);
        let target = self.probes.unanswered.back().map(|probe| &probe.target);
        self.now + self.stretched(tuning.probe_rtt, target)
    }

    fn probe_next(&mut self, out: &mut Vec<Effect>) {
        let target = self.neighbors.next_target();
        let target = target.and_then(|id| self.find(&id.contact.node).cloned());
        self.probes.is_waiting = target.is_some();
        let Some(target) = target else { return };
        let number = self.probes.number.wrapping_add(1);
        self.probes.number = number;
        self.send(&target, Message::Ping(number), out);
        if self.probes.unanswered.len() >= MAX_UNANSWERED {
            self.probes.unanswered.pop_front();
        }
        self.probes.unanswered.push_back(Probe {
            target,
            number,
            sent_at: self.now,
            helpers: None,
        });
    }

    fn probe_indirectly(&mut self, probe: &Probe, out: &mut Vec<Effect>) {
        let target = *probe.target.id();
        let mut others = self.neighbors.all();
        others.retain(|id| id.contact.node != target.contact.node);
        // Each helper would cost a starting member another handshake.
        if self.is_starting(&probe.target) {
            others.clear();
        }
        let mut helpers = vec![];
        for _ in 0..INDIRECT_PROBES.min(others.len()) {
            let helper = others.swap_remove(self.rng.below(others.len()));
            let request = Message::PingReq {
                target,
                probe_number: probe.number,
            };
            self.send(&Member::alive(helper), request, out);
            helpers.push(helper.contact.node);
        }
        if let Some(latest) = self.probes.unanswered.back_mut() {
            latest.helpers = Some(helpers);
        }
    }

    /// Observes a message from a peer, which may acknowledge a probe.
    pub(super) fn note_received(&mut self, from: NodeId, message: &Message<Id>) {
        self.probes.heard_at = self.now;
        let is_acknowledged = |probe: &Probe| match message {
            Message::Ack(number) => {
                (*number, from) == (probe.number, probe.target.id().contact.node)
            }
            Message::ForwardedAck {
                origin,
                probe_number,
            } => {
                let is_helper = probe.helpers.iter().flatten().any(|node| *node == from);
                is_helper && *probe_number == probe.number && origin == probe.target.id()
            }
            _ => false,
        };
        let position = self.probes.unanswered.iter().position(is_acknowledged);
        let Some(probe) = position.and_then(|at| self.probes.unanswered.remove(at)) else {
            return;
        };
        let is_direct = matches!(message, Message::Ack(_));
        let is_in_time = self.probes.is_waiting && probe.number == self.probes.number;
        // An indirect acknowledgement in time means a lost packet rather than a delay.
        if is_direct || !is_in_time {
            let delay = self.now.saturating_sub(probe.sent_at);
            self.health
                .observe_peer(self.now, probe.target.id().contact.node, delay);
        }
        // However late it is, an acknowledgement proves that the target was alive.
        let id = probe.target.id();
        if self.suspects().contains(id) {
            self.timers
                .cancel(|a| matches!(a, Alarm::Suspicion { member, .. } if member.id() == id));
            self.select_neighbors();
        }
        if is_in_time {
            let tuning = self.settings.tuning;
            let mut period = self.stretched(tuning.probe_period, None);
            if is_direct && self.is_idle() {
                period = period.max(tuning.idle_probe_period);
            } else if is_direct {
                period = period.max(tuning.busy_probe_period(self.tuned_for));
            }
            self.probes.is_waiting = false;
            self.probes.due_at = Some((probe.sent_at + period).max(self.now));
        }
    }

    /// Returns whether a member is not down, and has refuted nothing since this state of it.
    fn is_unrefuted(&self, member: &Member<Id>) -> bool {
        self.find(&member.id().contact.node).is_some_and(|now| {
            (now.id(), now.incarnation()) == (member.id(), member.incarnation())
                && now.state() != State::Down
        })
    }

    fn suspect(&mut self, target: &Member<Id>, out: &mut Vec<Effect>) {
        let member = Member::new(*target.id(), target.incarnation(), State::Suspect);
        let is_same = |a: &Alarm| matches!(a, Alarm::Suspicion { member: m, .. } if *m == member);
        if !self.is_unrefuted(&member) || self.timers.pending().any(is_same) {
            return;
        }
        self.counts.suspicions += 1;
        self.apply(member.clone(), out);
        let left = self.settings.tuning.suspicion_timeout(self.tuned_for);
        self.count_down(member, left, out);
        self.select_neighbors();
    }

    /// Advances a suspicion by one step, or declares the member down after the last one. Steps are
    /// counted instead of time, so a pause of this node uses up only one of them.
    pub(super) fn count_down(&mut self, member: Member<Id>, left: Duration, out: &mut Vec<Effect>) {
        if !self.is_unrefuted(&member) {
            return self.select_neighbors();
        }
        if left.is_zero() {
            let down = Member::new(*member.id(), member.incarnation(), State::Down);
            self.send(&down, Message::TurnUndead, out);
            return self.apply(down, out);
        }
        // The probe tells the member of the suspicion, and its acknowledgement carries the
        // refutation (Lifeguard's "buddy system").
        self.send(&member, Message::Ping(self.probes.number), out);
        let step = left.min(self.settings.tuning.probe_period);
        let (at, left) = (self.now + self.stretched(step, Some(&member)), left - step);
        self.timers.set(at, Alarm::Suspicion { member, left });
    }
}
