//! Re-runs probes whose condition can become true through time alone.
//!
//! A session that is not yet idle after 5 s may be after 5 min, without any new signal. While a
//! `recheck` probe is pending, the incident is evaluated again at growing intervals until it
//! resolves. Probes of top-ranked candidates that timed out are also retried, up to 3 times.
//!
//! The result counts only if such a probe now matches. Contrary evidence that merely expired, such
//! as a journal entry that ruled out a restart, starts nothing.

use super::delays::{MIN_LOOK_INTERVAL, OBSERVATION_PERIOD};
use crate::confidence::{self, GateInput, ProbeStatus};
use hale_model::diagnosis::Diagnosis;
use hale_model::{Finding, PlaybookName};
use std::collections::BTreeSet;
use std::time::Instant;

/// The interval is the time since the first probe divided by this, so a remediation starts at most
/// 20% later than it could.
const BACKOFF_DIVISOR: u32 = 5;
/// Number of candidates that count as top-ranked.
const TOP_CANDIDATES: usize = 2;
/// Limit on retries of probes that timed out. Each retry adds to the load of a busy host.
const MAX_TIMEOUT_RETRIES: u32 = 3;

/// The probe results of one evaluation that affect scheduling.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RecheckState {
    /// The chosen playbook, if one of its `recheck` probes matched.
    pub(super) met: Option<PlaybookName>,
    /// Playbooks that lack only the match of a `recheck` probe.
    pub(super) pending: BTreeSet<PlaybookName>,
    /// Playbooks with a `recheck` probe that another probe contradicts.
    pub(super) refuted: BTreeSet<PlaybookName>,
    /// One of the pending playbooks is top-ranked.
    pub(crate) is_top_candidate_pending: bool,
    /// Only log text shows the fault, and the health checks pass.
    pub(super) is_contradicted: bool,
    /// Top-ranked playbooks with a strong probe that timed out.
    pub(crate) timed_out: BTreeSet<PlaybookName>,
    /// The chosen playbook, if its strong probes all finished in time and support it.
    pub(crate) confirmed: Option<PlaybookName>,
    /// What the evaluation measured besides its probes.
    pub(crate) measurement: Box<Diagnosis>,
}

impl RecheckState {
    pub(crate) fn of(input: &GateInput<'_>) -> Self {
        let mut this = Self {
            is_contradicted: confidence::is_contradicted(input),
            ..Self::default()
        };
        for (rank, candidate) in input.ranking.playbooks.iter().enumerate() {
            let entry = &input.entries[candidate.entry];
            let (name, findings) = (&entry.name, &candidate.findings);
            // A round that times out as a whole has no findings.
            let timed_out = *input.probe_status == ProbeStatus::TimedOut
                || findings.iter().any(|f| f.is_strong && f.timed_out);
            if rank < TOP_CANDIDATES && !candidate.evidence.is_refuted {
                if timed_out {
                    this.timed_out.insert(name.clone());
                } else if rank == 0 && candidate.has_strong_match() {
                    this.confirmed = Some(name.clone());
                }
            }
            let (rechecked, others): (Vec<&Finding>, Vec<_>) = findings
                .iter()
                .partition(|f| entry.rechecked.contains(&f.probe));
            if rechecked.is_empty() {
                continue;
            }
            if others.iter().any(|f| f.is_strong && f.found == Some(false)) {
                this.refuted.insert(name.clone());
                continue;
            }
            if rechecked.iter().any(|f| f.found != Some(true)) {
                this.pending.insert(name.clone());
                // Some playbook ranks first even if none matches. Do not wait for that one.
                let is_observed = candidate.evidence.series + candidate.evidence.logs > 0;
                this.is_top_candidate_pending |= rank < TOP_CANDIDATES && is_observed;
            }
            if rank == 0
                && !candidate.evidence.is_refuted
                && rechecked.iter().any(|f| f.found == Some(true))
            {
                this.met = Some(name.clone());
            }
        }
        this
    }

    /// Adds the pending playbooks of another search for the same incident.
    pub(crate) fn add_pending(&mut self, other: Self) {
        self.pending.extend(other.pending);
        self.timed_out.extend(other.timed_out);
    }
}

/// The pending probes of one incident.
#[derive(Debug, PartialEq)]
pub(super) struct Recheck {
    first_probe: Instant,
    last_probe: Instant,
    pending: BTreeSet<PlaybookName>,
    /// Playbooks whose probes timed out in the last evaluation.
    timed_out: BTreeSet<PlaybookName>,
    /// Number of evaluations in which a probe timed out.
    timeouts: u32,
    /// Probes confirm the chosen playbook, and only unlikely ones are pending. Each interval is then
    /// as long as all before it.
    is_unpromising: bool,
}

impl Recheck {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            first_probe: now,
            last_probe: now,
            pending: BTreeSet::new(),
            timed_out: BTreeSet::new(),
            timeouts: 0,
            is_unpromising: false,
        }
    }

    /// Records an evaluation, and returns whether the chosen playbook was pending and now matches.
    pub(super) fn record(&mut self, now: Instant, probes: &RecheckState) -> bool {
        let is_met = probes.met.iter().any(|p| self.pending.contains(p));
        let has_responded = probes.confirmed.iter().any(|p| self.timed_out.contains(p));
        self.timeouts += u32::from(!probes.timed_out.is_empty());
        self.timed_out = match self.timeouts <= MAX_TIMEOUT_RETRIES {
            true => probes.timed_out.clone(),
            false => BTreeSet::new(),
        };
        self.is_unpromising = probes
            .confirmed
            .as_ref()
            .is_some_and(|chosen| !probes.pending.contains(chosen))
            && !probes.is_top_candidate_pending
            && self.timed_out.is_empty();
        self.last_probe = now;
        self.pending = &(&self.pending - &probes.refuted) | &probes.pending;
        is_met || has_responded
    }

    /// Stops waiting for a playbook, until an evaluation finds it pending again.
    pub(super) fn forget(&mut self, playbook: &PlaybookName) {
        self.pending.remove(playbook);
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.pending.is_empty() || !self.timed_out.is_empty()
    }

    /// Returns whether the probes are due, and starts the next interval if so.
    pub(super) fn take_turn(&mut self, now: Instant) -> bool {
        let divisor = if self.is_unpromising {
            1
        } else {
            BACKOFF_DIVISOR
        };
        let interval = (self.last_probe - self.first_probe) / divisor;
        let interval = interval.clamp(MIN_LOOK_INTERVAL, OBSERVATION_PERIOD);
        let is_due = now - self.last_probe >= interval;
        if is_due {
            self.last_probe = now;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_match_counts_only_after_the_probe_was_pending() {
        let name = PlaybookName::new("end_sessions").unwrap();
        let [mut pending, mut refuted, mut met] = [(); 3].map(|()| RecheckState::default());
        pending.pending.insert(name.clone());
        refuted.refuted.insert(name.clone());
        met.met = Some(name);
        let counts = |results: &[&RecheckState]| {
            let now = Instant::now();
            let mut recheck = Recheck::new(now);
            results.iter().any(|probes| recheck.record(now, probes))
        };
        assert!(counts(&[&pending, &pending, &met]));
        assert!(!counts(&[&met, &met]));
        assert!(!counts(&[&pending, &refuted, &met]));
    }

    #[test]
    fn probes_that_timed_out_are_retried_3_times() {
        let name = PlaybookName::new("clear_alarm").unwrap();
        let [mut timed_out, mut confirmed] = [(); 2].map(|()| RecheckState::default());
        timed_out.timed_out.insert(name.clone());
        confirmed.confirmed = Some(name);
        let counts_after = |timeouts: usize| {
            let now = Instant::now();
            let mut recheck = Recheck::new(now);
            for _ in 0..timeouts {
                assert!(!recheck.record(now, &timed_out));
            }
            let was_pending = recheck.is_pending();
            let counts = recheck.record(now, &confirmed);
            assert!(was_pending == counts && !recheck.is_pending());
            counts
        };
        assert_eq!([0, 1, 3, 4].map(counts_after), [false, true, true, false]);
    }

    #[test]
    fn only_unlikely_playbooks_beside_a_confirmed_one_are_rechecked_rarely() {
        let [chosen, other] = ["free_port", "end_sessions"].map(|n| PlaybookName::new(n).unwrap());
        let turns = |confirmed: Option<&PlaybookName>, is_top_candidate_pending| {
            let (start, pending) = (Instant::now(), [other.clone()].into());
            let mut recheck = Recheck::new(start);
            recheck.record(
                start,
                &RecheckState {
                    confirmed: confirmed.cloned(),
                    pending,
                    is_top_candidate_pending,
                    ..RecheckState::default()
                },
            );
            Vec::from_iter((0..100).filter(|s| recheck.take_turn(start + Duration::from_secs(*s))))
        };
        assert_eq!(turns(Some(&chosen), false), [2, 4, 8, 16, 32, 64]);
        let usual = turns(None, false);
        assert!(usual.len() > 12, "{usual:?}");
        assert_eq!(turns(Some(&chosen), true), usual);
        assert_eq!(turns(Some(&other), false), usual);
    }

    #[test]
    fn the_interval_grows_and_rechecks_never_stop() {
        let start = Instant::now();
        let mut recheck = Recheck::new(start);
        let turns: Vec<u64> = (0..7200)
            .filter(|s| recheck.take_turn(start + Duration::from_secs(*s)))
            .collect();
        assert_eq!(turns[..3], [2, 4, 6]);
        assert!(
            turns.len() < 60 && turns[turns.len() - 1] >= 6900,
            "{turns:?}"
        );
    }
}
