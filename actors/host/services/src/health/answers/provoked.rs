//! Recognizes the errors that a service logs because it has refused a probe, such as for a front page
//! that it does not have. They come right after that probe, and at no other time.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// What a probe provokes may reach the logs and the closed connections this much later.
pub(crate) const PROBE_LAG: Duration = Duration::from_secs(5);
const MAX_WORDINGS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Provoked {
    /// When a probe was last refused, and whether it was the first at a service without a fault.
    refusal: Option<(Instant, bool)>,
    wordings: BTreeSet<String>,
}

impl Provoked {
    pub(super) fn note_refusal(&mut self, now: Instant, is_first: bool) {
        let is_learning = self.recent_refusal(now) == Some(true);
        self.refusal = Some((now, is_first || is_learning));
    }

    fn recent_refusal(&self, now: Instant) -> Option<bool> {
        let recent = self
            .refusal
            .filter(|(at, _)| now.duration_since(*at) < PROBE_LAG);
        recent.map(|(_, is_first)| is_first)
    }

    /// Takes the wording of an error, and returns whether a probe has provoked it.
    pub(super) fn take(&mut self, wording: &str, now: Instant) -> bool {
        match self.recent_refusal(now) {
            None => _ = self.wordings.remove(wording),
            // Later probes are sent because of a change or a doubt, whose errors must not be taken for theirs.
            Some(true) if self.wordings.len() < MAX_WORDINGS => {
                _ = self.wordings.insert(wording.into())
            }
            Some(_) => {}
        }
        self.wordings.contains(wording)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_that_never_comes_without_the_probe_is_provoked() {
        let (mut provoked, start) = (Provoked::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        provoked.note_refusal(at(0), true);
        assert!(provoked.take("no index", at(1)) && provoked.take("slow query", at(2)));
        assert!(!provoked.take("slow query", at(30)));

        provoked.note_refusal(at(600), false);
        assert!(provoked.take("no index", at(601)));
        assert!(!provoked.take("slow query", at(601)) && !provoked.take("no database", at(601)));
    }
}
