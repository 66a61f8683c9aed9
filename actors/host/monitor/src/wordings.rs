//! Learns the wordings of the lines that a service logs while it works. A page quotes the others.

use crate::table::{MOMENT, PERSISTENCE};
use hale_model::{Digest, Timestamp, template};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// Beyond this, the half that was logged longest ago is forgotten.
const MAX_WORDINGS: usize = 1024;

/// Returns a hash that is mostly the same for the lines that one statement of a program writes.
pub fn wording(line: &str) -> u32 {
    let [a, b, c, d, ..] = *Digest::of(template::wording(line).as_bytes()).as_bytes();
    u32::from_le_bytes([a, b, c, d])
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Wordings {
    /// The usual ones, each with when it was last logged.
    usual: BTreeMap<u32, Timestamp>,
    /// Those that may yet turn out to be the beginning of an outage, each with when it was first logged.
    #[serde(skip)]
    pending: BTreeMap<u32, Timestamp>,
    /// Since when nothing has cast doubt on the service, and the latest period in which it surely worked.
    #[serde(skip)]
    working_since: Option<Timestamp>,
    #[serde(skip)]
    pub(crate) worked: Range<Timestamp>,
    /// Whether it has been given what the log held before Hale began to read.
    pub(crate) has_past: bool,
}

impl Wordings {
    pub(crate) fn take(&mut self, now: Timestamp, wordings: &[u32]) {
        for wording in wordings {
            if let Some(at) = self.usual.get_mut(wording) {
                *at = now;
            } else if self.pending.len() < MAX_WORDINGS {
                self.pending.entry(*wording).or_insert(now);
            }
        }
    }

    /// Learns the lines after which the service has kept working. `passed_at` is when all of its
    /// checks had last passed, if it has any.
    pub(crate) fn confirm(&mut self, now: Timestamp, passed_at: Option<Timestamp>) {
        let has_held = |_: &u32, at: &mut Timestamp| {
            now.since(*at) >= PERSISTENCE && passed_at.is_none_or(|passed| passed > *at)
        };
        self.usual.extend(self.pending.extract_if(.., has_held));

        let since = *self.working_since.get_or_insert(now);
        let until = now.minus(PERSISTENCE).min(passed_at.unwrap_or(now));
        if since < until {
            self.worked = since..until;
        }

        if self.usual.len() > MAX_WORDINGS {
            let mut all = Vec::from_iter(std::mem::take(&mut self.usual));
            all.sort_by_key(|(_, at)| std::cmp::Reverse(*at));
            self.usual = all.into_iter().take(MAX_WORDINGS / 2).collect();
        }
    }

    /// Discards the lines that came with a fault. Every start looks like one for a moment, so the
    /// lines of a start that may still succeed are kept.
    pub(crate) fn discard(&mut self, now: Timestamp, started_at: Option<Timestamp>) {
        self.working_since = None;
        let start = started_at.filter(|at| now.since(*at) < MOMENT);
        self.pending
            .retain(|_, at| start.is_some_and(|start| *at >= start));
    }

    /// Returns whether a wording is usual, or none before anything has been learned.
    pub(crate) fn is_usual(&self, wording: u32) -> Option<bool> {
        let has_learned = !self.usual.is_empty() || self.has_past && self.pending.is_empty();
        has_learned.then(|| self.usual.contains_key(&wording))
    }
}

#[cfg(test)]
mod tests {
    use super::wording;
    use crate::{Failure, FailureKind, Input, Monitor, Observation, Role, Source};
    use hale_model::Timestamp;

    const USUAL: &str = "WARN slow client 10.0.0.7 was dropped";
    const FAULT: &str = "WARN uplink 3 is offline";

    /// Plays seconds in which a check runs every `interval`, and a line is logged in each.
    fn play(
        monitor: &mut Monitor,
        seconds: std::ops::Range<i64>,
        (interval, passes): (i64, bool),
        line: &str,
    ) {
        for second in seconds {
            let failure = (!passes).then(|| Failure::new(FailureKind::Refused, "refused"));
            let check = Input::Observed(Observation::new(Source::Sensor, "login", failure));
            let lines = Input::Lines {
                is_past: false,
                wordings: vec![wording(line)],
            };
            let inputs = (second % interval == 0).then_some(check).into_iter();
            for input in inputs.chain([lines, Input::Polled(Role::default())]) {
                monitor.take(Timestamp::from_secs(second), "shop", input);
            }
        }
    }

    #[test]
    fn the_lines_of_an_outage_stay_unusual_for_the_next_one_and_across_a_restart() {
        let mut monitor = Monitor::default();
        assert_eq!(monitor.is_usual_line(USUAL), None);

        // The fault is logged before the check notices it.
        play(&mut monitor, 0..60, (10, true), USUAL);
        play(&mut monitor, 60..80, (10, true), FAULT);
        play(&mut monitor, 80..900, (10, false), FAULT);
        play(&mut monitor, 900..1200, (10, true), USUAL);

        let stored = serde_json::to_string(&monitor.memory()).unwrap();
        let mut next = Monitor::default();
        next.resume(serde_json::from_str(&stored).unwrap());
        let other_client = "WARN slow client 10.9.0.21 was dropped";
        assert_eq!(next.is_usual_line(other_client), Some(true));
        assert_eq!(next.is_usual_line(FAULT), Some(false));
    }

    #[test]
    fn a_line_is_not_usual_until_a_rare_check_has_passed_after_it() {
        let mut monitor = Monitor::default();
        play(&mut monitor, 0..310, (300, true), USUAL);
        play(&mut monitor, 310..700, (300, false), FAULT);
        assert_eq!(monitor.is_usual_line(FAULT), Some(false));
        assert!(monitor.worked_at(Timestamp::from_secs(200)));
        assert!(!monitor.worked_at(Timestamp::from_secs(310)));
    }

    #[test]
    fn a_flood_of_wordings_fits_the_limit_and_leaves_a_regular_one() {
        let mut all = super::Wordings::default();
        for second in 1..5000 {
            let now = Timestamp::from_secs(second);
            all.take(now, &[0, second as u32]);
            all.confirm(now, None);
        }
        assert!(all.usual.len() <= super::MAX_WORDINGS);
        assert_eq!(all.is_usual(0), Some(true));
    }
}
