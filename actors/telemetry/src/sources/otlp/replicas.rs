//! Numbers the instances of a workload. Instances that run at the same time get different numbers
//! and thus different series. A restarted one takes over its predecessor's number and baseline.

use super::resource::Sender;
use std::collections::HashMap;

/// The longest time for which a successor runs beside its predecessor in a rolling update.
const MAX_HANDOVER_MS: i64 = 10 * 60_000;
/// An instance has stopped once it has missed this many exports.
const MISSED_EXPORTS: i64 = 3;
/// The shortest export interval that is assumed.
const MIN_INTERVAL_MS: i64 = 2_000;
/// The time after which a silent instance is forgotten.
const RETENTION_MS: i64 = 60 * 60_000;
const MAX_INSTANCES_PER_WORKLOAD: usize = 256;
const MAX_INSTANCES: usize = 20_000;

/// The time for which an instance is known to have run, in milliseconds on the sender's clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    /// The earliest start time of a point.
    pub(super) start: i64,
    /// The time of the first point.
    pub(super) first: i64,
    /// The time of the last point.
    pub(super) last: i64,
}

impl Lifetime {
    pub(super) fn union(self, other: Self) -> Self {
        Self {
            start: self.start.min(other.start),
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Instance {
    id: u64,
    /// 0 until a number is assigned.
    number: usize,
    life: Lifetime,
    /// The longest time between 2 exports.
    interval_ms: i64,
    /// The arrival of the last export, on this host's clock.
    seen_at_ms: i64,
}

impl Instance {
    /// Returns whether this instance can continue the series of `other`.
    fn succeeds(&self, other: &Self) -> bool {
        let interval = self.interval_ms.max(other.interval_ms).max(MIN_INTERVAL_MS);
        let has_stopped = self.life.last - other.life.last > MISSED_EXPORTS * interval;
        let overlap = other.life.last - self.life.first;
        // Instances that started together are siblings, however soon one of them stops.
        let is_handover = overlap < MAX_HANDOVER_MS.min(self.life.first - other.life.first);
        other.life.last < self.life.start || (has_stopped && is_handover)
    }
}

/// The instances of each workload, in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    workloads: HashMap<u64, Vec<Instance>>,
    count: usize,
}

impl Replicas {
    /// Records an export, and returns the number of its instance, from 1. A new instance can get
    /// another number at a later export, when it is clear which of the others still run.
    pub(super) fn number(&mut self, sender: &Sender, life: Lifetime, now_ms: i64) -> usize {
        let Some((instances, at)) = self.find(sender, life) else {
            // The series store still keeps the counters of such instances apart.
            return 1;
        };
        let mut this = instances[at];
        this.interval_ms = this.interval_ms.max(life.last - this.life.last);
        this.life = this.life.union(life);
        this.seen_at_ms = now_ms;
        let mut is_taken = [false; MAX_INSTANCES_PER_WORKLOAD + 1];
        for (i, other) in instances.iter().enumerate() {
            // Of 2 instances with one number, the later arrival yields.
            let yields = i < at || (i > at && other.number != this.number);
            is_taken[other.number] |= yields && !this.succeeds(other);
        }
        let is_settled = this.life.last - this.life.first > 2 * MAX_HANDOVER_MS;
        if this.number == 0 || is_taken[this.number] || !is_settled {
            this.number = (1..is_taken.len()).find(|n| !is_taken[*n]).unwrap_or(1);
        }
        instances[at] = this;
        this.number
    }

    /// Returns the instance that most recently had the sender's number.
    pub(super) fn predecessor(&self, sender: &Sender, number: usize) -> Option<u64> {
        let instances = self.workloads.get(&sender.workload)?;
        let this = instances.iter().find(|i| i.id == sender.instance)?;
        let earlier = instances
            .iter()
            .filter(|i| i.id != this.id && i.number == number);
        let earlier = earlier.filter(|other| this.succeeds(other));
        earlier.max_by_key(|i| i.life.last).map(|i| i.id)
    }

    /// Returns the sender's workload and its position there. Adds it if there is room.
    fn find(&mut self, sender: &Sender, life: Lifetime) -> Option<(&mut Vec<Instance>, usize)> {
        let known = self.workloads.get(&sender.workload);
        let known = known.and_then(|all| all.iter().position(|i| i.id == sender.instance));
        if known.is_none() && self.count >= MAX_INSTANCES {
            return None;
        }
        let instances = self.workloads.entry(sender.workload).or_default();
        if let Some(at) = known {
            return Some((instances, at));
        }
        if instances.len() >= MAX_INSTANCES_PER_WORKLOAD {
            let stalest = (0..instances.len()).min_by_key(|i| instances[*i].life.last)?;
            instances.remove(stalest);
            self.count -= 1;
        }
        instances.push(Instance {
            id: sender.instance,
            number: 0,
            life,
            interval_ms: 0,
            seen_at_ms: 0,
        });
        self.count += 1;
        let at = instances.len() - 1;
        Some((instances, at))
    }

    /// Forgets the instances that have been silent for long.
    pub(super) fn expire(&mut self, now_ms: i64) {
        self.workloads.retain(|_, instances| {
            instances.retain(|instance| now_ms - instance.seen_at_ms < RETENTION_MS);
            !instances.is_empty()
        });
        self.count = self.workloads.values().map(Vec::len).sum();
    }
}
