//! Incidents whose playbook may fit later. A session is not forgotten after five seconds, and is after
//! five minutes, though nothing new was observed in between: where a probe that `ripens` has not found
//! what it is for, the host is looked at again, ever more seldom, for as long as the incident lasts.
//!
//! Such a look counts only if that kind of probe has found it. What merely has faded meanwhile, as a
//! complaint in a journal that spoke against a restart, starts nothing.
//!
//! So it is, a few times, where the host was too busy to answer the probes of the likeliest.

use crate::catalogue::Entry;
use crate::rank::Ranking;
use hale_model::{Finding, IncidentId, PlaybookName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two looks is this part of the time since the first, within these bounds: a remedy
/// comes a fifth later than it could at most.
const PART: u32 = 5;
const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(300);
/// Among so many of the likeliest, one that is unripe is likely to be the one.
const LIKELY: usize = 2;
/// For probes that ran out of time the host is looked at so often more: each look adds to its load.
const LOOKS_FOR_THE_LATE: u32 = 3;

/// What the probes that ripen said in one decision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ripeness {
    /// The chosen playbook, if one of them has found what it is for.
    ripe: Option<PlaybookName>,
    /// Those that lack nothing else.
    pub(super) unripe: BTreeSet<PlaybookName>,
    /// Those against which another probe speaks.
    refuted: BTreeSet<PlaybookName>,
    /// One that is unripe is among the likeliest even so.
    pub(super) is_likely: bool,
    /// Only log text shows the fault, and the health checks pass.
    pub(super) is_contradicted: bool,
    /// Those of the likeliest of which a strong probe ran out of time.
    late: BTreeSet<PlaybookName>,
    /// The chosen playbook, if its strong probes have all answered in time, and speak for it.
    shown: Option<PlaybookName>,
}

impl Ripeness {
    pub(super) fn of(ranking: &Ranking, entries: &[Entry]) -> Self {
        let mut this = Self::default();
        for (place, candidate) in ranking.playbooks.iter().enumerate() {
            let Entry { name, ripening, .. } = &entries[candidate.entry];
            let findings = &candidate.findings;
            let is_late = findings.iter().any(|f| f.is_strong && f.timed_out);
            if place < LIKELY && !candidate.evidence.is_refuted {
                if is_late {
                    this.late.insert(name.clone());
                } else if place == 0 && candidate.is_shown() {
                    this.shown = Some(name.clone());
                }
            }
            let (own, others): (Vec<&Finding>, Vec<_>) = candidate
                .findings
                .iter()
                .partition(|f| ripening.contains(&f.probe));
            if own.is_empty() {
                continue;
            }
            if others.iter().any(|f| f.is_strong && f.found == Some(false)) {
                this.refuted.insert(name.clone());
                continue;
            }
            if own.iter().any(|f| f.found != Some(true)) {
                this.unripe.insert(name.clone());
                // Where nothing fits, some are first all the same: nobody waits for those.
                let is_observed = candidate.evidence.series + candidate.evidence.logs > 0;
                this.is_likely |= place < LIKELY && is_observed;
            }
            if place == 0
                && !candidate.evidence.is_refuted
                && own.iter().any(|f| f.found == Some(true))
            {
                this.ripe = Some(name.clone());
            }
        }
        this
    }
}

/// The incidents that are looked at again.
#[derive(Debug, Default)]
pub(super) struct Ripening {
    watched: BTreeMap<IncidentId, Watch>,
    /// Those whose decision under way is such a look and no more.
    pub(super) looking: BTreeSet<IncidentId>,
}

#[derive(Debug)]
struct Watch {
    first_look: Instant,
    last_look: Instant,
    waiting: BTreeSet<PlaybookName>,
    /// Whose probes ran out of time at the last look, and at how many looks some did.
    late: BTreeSet<PlaybookName>,
    late_looks: u32,
}

impl Ripening {
    /// Has an incident looked at once, to see whether anything waits for time.
    pub(super) fn watch(&mut self, id: IncidentId, now: Instant) {
        self.watched.insert(id, Watch::since(now));
    }

    /// The host was looked at. Says whether the chosen playbook had waited, and has what it waited for.
    pub(super) fn has_ripened(&mut self, id: &IncidentId, seen: &Ripeness, now: Instant) -> bool {
        let mut watch = self.watched.remove(id).unwrap_or_else(|| Watch::since(now));
        let has_ripened = seen
            .ripe
            .as_ref()
            .is_some_and(|p| watch.waiting.contains(p));
        let has_answered = seen.shown.as_ref().is_some_and(|p| watch.late.contains(p));
        watch.late_looks += u32::from(!seen.late.is_empty());
        watch.late = match watch.late_looks <= LOOKS_FOR_THE_LATE {
            true => seen.late.clone(),
            false => BTreeSet::new(),
        };
        watch.last_look = now;
        watch.waiting = &(&watch.waiting - &seen.refuted) | &seen.unripe;
        if !watch.waiting.is_empty() || !watch.late.is_empty() {
            self.watched.insert(id.clone(), watch);
        }
        has_ripened || has_answered
    }

    /// Those whose turn it is. Who is not `wanted` any more is forgotten.
    pub(super) fn due(
        &mut self,
        now: Instant,
        wanted: impl Fn(&IncidentId) -> bool,
    ) -> Vec<IncidentId> {
        self.watched.retain(|id, _| wanted(id));
        let mut due = vec![];
        for (id, watch) in &mut self.watched {
            let pause = (watch.last_look - watch.first_look) / PART;
            if now - watch.last_look >= pause.clamp(SHORTEST, LONGEST) {
                watch.last_look = now;
                due.push(id.clone());
            }
        }
        due
    }
}

impl Watch {
    fn since(now: Instant) -> Self {
        Self {
            first_look: now,
            last_look: now,
            waiting: BTreeSet::new(),
            late: BTreeSet::new(),
            late_looks: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_waited_for_time_alone_ripens() {
        let name = PlaybookName::new("end_sessions").unwrap();
        let [mut unripe, mut refuted, mut ripe] = [(); 3].map(|()| Ripeness::default());
        unripe.unripe.insert(name.clone());
        refuted.refuted.insert(name.clone());
        ripe.ripe = Some(name);
        let ripens = |looks: &[&Ripeness]| {
            let (mut ripening, id) = (
                Ripening::default(),
                IncidentId::at(hale_model::Timestamp::from_secs(1), 1),
            );
            looks
                .iter()
                .any(|seen| ripening.has_ripened(&id, seen, Instant::now()))
        };
        assert!(ripens(&[&unripe, &unripe, &ripe]));
        assert!(!ripens(&[&ripe, &ripe]));
        assert!(!ripens(&[&unripe, &refuted, &ripe]));
    }

    #[test]
    fn probes_that_ran_out_of_time_look_again_three_times() {
        let name = PlaybookName::new("clear_alarm").unwrap();
        let [mut late, mut shown] = [(); 2].map(|()| Ripeness::default());
        late.late.insert(name.clone());
        shown.shown = Some(name);
        let id = IncidentId::at(hale_model::Timestamp::from_secs(1), 1);
        let counts_after = |looks: usize| {
            let mut ripening = Ripening::default();
            for _ in 0..looks {
                assert!(!ripening.has_ripened(&id, &late, Instant::now()));
            }
            let is_watched = !ripening.watched.is_empty();
            let counts = ripening.has_ripened(&id, &shown, Instant::now());
            assert!(is_watched == counts && ripening.watched.is_empty());
            counts
        };
        assert_eq!([0, 1, 3, 4].map(counts_after), [false, true, true, false]);
    }

    #[test]
    fn looks_get_rare_and_never_end_while_the_incident_lasts() {
        let (mut ripening, begun) = (Ripening::default(), Instant::now());
        ripening.watch(
            IncidentId::at(hale_model::Timestamp::from_secs(1), 1),
            begun,
        );
        let at = |second| begun + Duration::from_secs(second);
        let looks: Vec<u64> = (0..7200)
            .filter(|s| !ripening.due(at(*s), |_| true).is_empty())
            .collect();
        assert_eq!(looks[..3], [2, 4, 6]);
        assert!(
            looks.len() < 60 && looks[looks.len() - 1] >= 6900,
            "{looks:?}"
        );
        assert!(ripening.due(at(9000), |_| false).is_empty() && ripening.watched.is_empty());
    }
}
