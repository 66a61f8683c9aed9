//! Orders the probes of several playbooks, and drops those that are no longer needed.

use std::collections::{BTreeSet, VecDeque};

/// Identifies a probe: the rank of its playbook among the candidates, and its index in that
/// playbook.
pub(super) type ProbeId = (usize, usize);

/// The effect of a probe's result on the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The result is final and does not affect other probes.
    Final,
    /// The result all but rules out the probe's playbook.
    Refutes,
    /// The probe was inconclusive; a retry may succeed.
    Inconclusive,
}

/// The probes that have no final result.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    waiting: VecDeque<ProbeId>,
    running: BTreeSet<ProbeId>,
    inconclusive: BTreeSet<ProbeId>,
    refuted: BTreeSet<usize>,
}

impl Schedule {
    /// Schedules all probes of the top-ranked playbook, then the first probe of each other
    /// playbook, which usually rules it out, then the second of each, and so on. `probes` gives the
    /// number of probes per playbook.
    pub(super) fn new(probes: impl IntoIterator<Item = usize>) -> Self {
        let counts = probes.into_iter().enumerate();
        let mut ids: Vec<ProbeId> = counts
            .flat_map(|(p, count)| (0..count).map(move |n| (p, n)))
            .collect();
        ids.sort_by_key(|(p, n)| (*p > 0, *n, *p));
        Self {
            waiting: ids.into(),
            ..Self::default()
        }
    }

    /// Returns the next probe to start, if any.
    pub(super) fn next(&mut self) -> Option<ProbeId> {
        let next = self.waiting.pop_front()?;
        self.running.insert(next);
        Some(next)
    }

    /// Records a result. The remaining probes of a refuted playbook are dropped, except for the
    /// top-ranked one: how strongly it is refuted determines the final ranking.
    pub(super) fn record(&mut self, id: ProbeId, result: ProbeResult) {
        self.running.remove(&id);
        match result {
            ProbeResult::Final => {}
            ProbeResult::Inconclusive => drop(self.inconclusive.insert(id)),
            ProbeResult::Refutes if id.0 > 0 => {
                self.refuted.insert(id.0);
                self.waiting.retain(|(p, _)| *p != id.0);
            }
            ProbeResult::Refutes => {}
        }
    }

    /// Returns whether a playbook's remaining probes were dropped.
    pub(super) fn is_refuted(&self, playbook: usize) -> bool {
        self.refuted.contains(&playbook)
    }

    /// Returns whether a probe is running or its task panicked.
    pub(super) fn is_running(&self, id: &ProbeId) -> bool {
        self.running.contains(id)
    }

    /// Returns whether any probe is waiting, running or inconclusive.
    pub(super) fn has_pending(&self) -> bool {
        !(self.waiting.is_empty() && self.running.is_empty() && self.inconclusive.is_empty())
    }

    /// Returns the playbooks that may still get a finding.
    pub(super) fn open(&self) -> BTreeSet<usize> {
        let all = self
            .waiting
            .iter()
            .chain(&self.running)
            .chain(&self.inconclusive);
        let playbooks = all.map(|(p, _)| *p);
        playbooks.filter(|p| !self.is_refuted(*p)).collect()
    }

    /// Returns the probes that are worth a retry.
    pub(super) fn inconclusive(&self) -> impl Iterator<Item = ProbeId> {
        let is_open = |id: &&ProbeId| !self.is_refuted(id.0);
        self.inconclusive.iter().filter(is_open).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_top_candidate_comes_first_and_refuted_ones_are_dropped() {
        let mut schedule = Schedule::new([2, 2, 0, 3]);
        let first: Vec<ProbeId> = (0..4).filter_map(|_| schedule.next()).collect();
        assert_eq!(first, [(0, 0), (0, 1), (1, 0), (3, 0)]);
        schedule.record((0, 0), ProbeResult::Refutes);
        schedule.record((0, 1), ProbeResult::Inconclusive);
        schedule.record((3, 0), ProbeResult::Refutes);
        assert_eq!(schedule.open(), [0, 1].into());
        assert_eq!((schedule.next(), schedule.next()), (Some((1, 1)), None));
        assert!(schedule.is_running(&(1, 0)));
        schedule.record((1, 0), ProbeResult::Final);
        assert!(!schedule.is_running(&(1, 0)));
        schedule.record((1, 1), ProbeResult::Inconclusive);
        assert_eq!(
            schedule.inconclusive().collect::<Vec<_>>(),
            [(0, 1), (1, 1)]
        );
        assert!(schedule.has_pending() && schedule.is_refuted(3) && !schedule.is_refuted(0));
    }
}
