//! Recognizes the errors that a service logs because of a probe, such as for a front page that it does
//! not have. They came with the first probe, while the service worked, and do not keep coming without one.

use super::protocols::Address;
use hale_model::template::wording;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What a probe provokes may reach the logs and the closed connections this much later.
pub(crate) const PROBE_LAG: Duration = Duration::from_secs(5);
/// The first visit to an address may try several protocols and names.
const MAX_VISIT: Duration = Duration::from_secs(20);
/// A line that comes twice within this time without a probe is the service's own.
const STRAY_PERIOD: Duration = Duration::from_mins(15);
const MAX_WORDINGS: usize = 32;
const MAX_ADDRESSES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Provoked {
    /// When a request was last sent or ended.
    pub(super) sent_at: Option<Instant>,
    /// The same for the first visit to an address of a service without a fault.
    first_sent_at: Option<Instant>,
    /// When each address had its first request.
    visited_at: BTreeMap<Address, Instant>,
    /// Each with the time at which it last came without a probe.
    wordings: BTreeMap<String, Option<Instant>>,
}

impl Provoked {
    /// Notes that a request begins or has ended.
    pub(super) fn note_request(&mut self, address: &Address, works: bool, now: Instant) {
        self.sent_at = Some(now);
        if self.visited_at.len() < MAX_ADDRESSES {
            self.visited_at.entry(address.clone()).or_insert(now);
        }

        let visited_at = self.visited_at.get(address);
        if works && visited_at.is_some_and(|at| now.duration_since(*at) < MAX_VISIT) {
            self.first_sent_at = Some(now);
        }
    }

    /// Notes that the service may be failing. If that follows a first visit, its lines may be the cause.
    pub(super) fn note_fault(&mut self, now: Instant) {
        if self
            .first_sent_at
            .is_some_and(|at| now.duration_since(at) < MAX_VISIT)
        {
            self.wordings.clear();
            self.first_sent_at = None;
        }
    }

    /// Takes an error that has just been logged, and returns whether a probe has provoked it.
    pub(super) fn take(&mut self, line: &str, now: Instant) -> bool {
        let is_recent =
            |at: Option<Instant>| at.is_some_and(|at| now.duration_since(at) < PROBE_LAG);

        // Later probes are sent because of a change or a doubt, whose errors must not be taken for theirs.
        if is_recent(self.first_sent_at) && self.wordings.len() < MAX_WORDINGS {
            let words = Some(wording(line)).filter(|words| !words.is_empty());
            self.wordings.extend(words.map(|words| (words, None)));
        } else if !is_recent(self.sent_at) && !self.wordings.is_empty() {
            self.note_stray(&wording(line), now);
        }
        self.includes(line)
    }

    /// Forgets a wording that keeps coming without a probe. Once says little, because `hale discover`
    /// probes too, and several readers report the same line.
    fn note_stray(&mut self, words: &str, now: Instant) {
        let Some(stray_at) = self.wordings.get_mut(words) else {
            return;
        };
        match stray_at.map(|at| now.duration_since(at)) {
            Some(pause) if pause < PROBE_LAG => {}
            Some(pause) if pause < STRAY_PERIOD => _ = self.wordings.remove(words),
            _ => *stray_at = Some(now),
        }
    }

    /// Returns whether only probes have caused lines like this one.
    pub(super) fn includes(&self, line: &str) -> bool {
        !self.wordings.is_empty() && self.wordings.contains_key(&wording(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_a_fault_follows_may_be_its_cause() {
        let is_hidden = |fault_after| {
            let (mut provoked, start) = (Provoked::default(), Instant::now());
            provoked.note_request(&Address::Tcp(([127, 0, 0, 1], 80).into()), true, start);
            provoked.take("no database", start);
            provoked.note_fault(start + Duration::from_secs(fault_after));
            provoked.includes("no database")
        };
        assert_eq!([5, 60].map(is_hidden), [false, true]);
    }

    #[test]
    fn an_error_that_keeps_coming_without_the_probe_is_not_provoked() {
        let (mut provoked, start) = (Provoked::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let address = |port| Address::Tcp(([127, 0, 0, 1], port).into());
        provoked.note_request(&address(80), true, at(0));
        assert!(
            provoked.take("no index for 10.0.0.1", at(1)) && provoked.take("slow query", at(2))
        );
        assert!(provoked.take("no index for 10.0.0.2", at(20)));
        assert!(provoked.take("slow query", at(30)) && provoked.take("slow query", at(31)));
        assert!(!provoked.take("slow query", at(40)));
        assert!(provoked.includes("no index for 10.0.0.7") && !provoked.includes("slow query"));

        provoked.note_request(&address(80), true, at(600));
        provoked.note_request(&address(81), false, at(600));
        assert!(provoked.take("no index for 10.0.0.1", at(601)));
        assert!(!provoked.take("slow query", at(601)) && !provoked.take("no database", at(601)));
    }
}
