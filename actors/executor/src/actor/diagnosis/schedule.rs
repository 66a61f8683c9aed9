//! Orders the probes of several playbooks, and drops those that are no longer needed.

use std::collections::{BTreeSet, VecDeque};

/// Identifies a probe: the rank of its playbook among the candidates, and its index in that
/// playbook.
pub(super) type Place = (usize, usize);

/// The effect of a probe's result on the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// The result is final and does not affect other probes.
    Told,
    /// The result all but rules out the probe's playbook.
    Refutes,
    /// The probe was inconclusive; a retry may succeed.
    Unsure,
}

/// The probes that have no final result.
#[derive(Debug, Default)]
pub(super) struct Turns {
    waiting: VecDeque<Place>,
    running: BTreeSet<Place>,
    unsure: BTreeSet<Place>,
    refuted: BTreeSet<usize>,
}

impl Turns {
    /// Schedules all probes of the top-ranked playbook, then the first probe of each other
    /// playbook, which usually rules it out, then the second of each, and so on. `probes` gives the
    /// number of probes per playbook.
    pub(super) fn new(probes: impl IntoIterator<Item = usize>) -> Self {
        let of_each = probes.into_iter().enumerate();
        let mut places: Vec<Place> = of_each
            .flat_map(|(p, count)| (0..count).map(move |n| (p, n)))
            .collect();
        places.sort_by_key(|(p, n)| (*p > 0, *n, *p));
        Self {
            waiting: places.into(),
            ..Self::default()
        }
    }

    /// Returns the next probe to start, if any.
    pub(super) fn next(&mut self) -> Option<Place> {
        let next = self.waiting.pop_front()?;
        self.running.insert(next);
        Some(next)
    }

    /// Records a result. The remaining probes of a refuted playbook are dropped, except for the
    /// top-ranked one: how strongly it is refuted determines the final ranking.
    pub(super) fn answered(&mut self, place: Place, answer: Answer) {
        self.running.remove(&place);
        match answer {
            Answer::Told => {}
            Answer::Unsure => drop(self.unsure.insert(place)),
            Answer::Refutes if place.0 > 0 => {
                self.refuted.insert(place.0);
                self.waiting.retain(|(p, _)| *p != place.0);
            }
            Answer::Refutes => {}
        }
    }

    /// Returns whether a playbook's remaining probes were dropped.
    pub(super) fn is_refuted(&self, playbook: usize) -> bool {
        self.refuted.contains(&playbook)
    }

    /// Returns whether a probe is running or its task panicked.
    pub(super) fn is_running(&self, place: &Place) -> bool {
        self.running.contains(place)
    }

    /// Returns whether any probe is waiting, running or inconclusive.
    pub(super) fn is_left(&self) -> bool {
        !(self.waiting.is_empty() && self.running.is_empty() && self.unsure.is_empty())
    }

    /// Returns the playbooks that may still get a finding.
    pub(super) fn open(&self) -> BTreeSet<usize> {
        let all = self.waiting.iter().chain(&self.running).chain(&self.unsure);
        let playbooks = all.map(|(p, _)| *p);
        playbooks.filter(|p| !self.is_refuted(*p)).collect()
    }

    /// Returns the probes that are worth a retry.
    pub(super) fn unsure(&self) -> impl Iterator<Item = Place> {
        let is_open = |place: &&Place| !self.is_refuted(place.0);
        self.unsure.iter().filter(is_open).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_likeliest_comes_first_and_who_is_refuted_is_left_out() {
        let mut turns = Turns::new([2, 2, 0, 3]);
        let first: Vec<Place> = (0..4).filter_map(|_| turns.next()).collect();
        assert_eq!(first, [(0, 0), (0, 1), (1, 0), (3, 0)]);
        turns.answered((0, 0), Answer::Refutes);
        turns.answered((0, 1), Answer::Unsure);
        turns.answered((3, 0), Answer::Refutes);
        assert_eq!(turns.open(), [0, 1].into());
        assert_eq!((turns.next(), turns.next()), (Some((1, 1)), None));
        assert!(turns.is_running(&(1, 0)));
        turns.answered((1, 0), Answer::Told);
        assert!(!turns.is_running(&(1, 0)));
        turns.answered((1, 1), Answer::Unsure);
        assert_eq!(turns.unsure().collect::<Vec<_>>(), [(0, 1), (1, 1)]);
        assert!(turns.is_left() && turns.is_refuted(3) && !turns.is_refuted(0));
    }
}
