//! Finds routes whose answers have changed for all clients. That is a deviation, and no outage
//! by itself.
//!
//! A fault takes the place of served requests. A crawler only adds to them, and clients that follow
//! a redirect to a login are served there. So a deviation needs the served requests to fall.

use super::answers::{Answer, Change};
use std::time::{Duration, Instant};

/// A deviation has lasted this long, and has this many changed answers.
const MIN_TIME: Duration = Duration::from_secs(15);
const MIN_CHANGED: u32 = 5;
/// It ends after this time without a changed answer, or once changed routes serve this many
/// requests in a row.
const MAX_GAP: Duration = Duration::from_secs(45);
const RECOVERY_REQUESTS: u32 = 3;
/// The changed routes may serve 1 in this many of their requests, as from a cache.
const MAX_EXCEPTIONS: u32 = 20;
/// The usual rate of served requests is an average over about this time.
const RATE_PERIOD: Duration = Duration::from_secs(120);
/// Served requests have ceased once this many are missing.
const MIN_MISSING: f64 = 8.0;
/// Changed answers come from the usual clients if their rate is within this factor of the usual one.
const MAX_RATE_FACTOR: f64 = 3.0;

#[derive(Debug, Default)]
pub(super) struct Changes {
    episode: Option<Episode>,
    /// The requests that were served since the last poll.
    served: f64,
    polled_at: Option<Instant>,
    /// The served requests and the seconds of the earlier polls, which count less with age.
    usual: (f64, f64),
}

/// The requests since a route's answer changed.
#[derive(Debug)]
struct Episode {
    since: Instant,
    changed_at: Instant,
    changed: [u32; Change::ALL.len()],
    /// All changed answers, including those that a sampled log has skipped.
    weight: f64,
    /// The served requests. In a sampled log, the second number includes those that were skipped.
    served: (u32, f64),
    /// Those on the changed routes: in all, and since the last changed answer.
    exceptions: (u32, u32),
    /// The served requests per second before it.
    usual_rate: f64,
}

impl Episode {
    fn changed(&self) -> u32 {
        let counts = self.changed.iter();
        counts.fold(0, |sum, count| sum.saturating_add(*count))
    }

    fn share(&self) -> f64 {
        let changed = f64::from(self.changed());
        changed / (changed + f64::from(self.served.0))
    }

    fn is_over(&self, now: Instant) -> bool {
        let is_mixed = self.exceptions.0 > self.changed() / MAX_EXCEPTIONS;
        let is_minor = self.served.0 > MIN_CHANGED && self.share() < 0.2;
        now - self.changed_at > MAX_GAP
            || self.exceptions.1 >= RECOVERY_REQUESTS
            || is_mixed
            || is_minor
    }

    /// Returns the most frequent change, if the episode has displaced enough served requests.
    fn harm(&self, now: Instant) -> Option<Change> {
        let changes = Change::ALL.into_iter();
        let change = changes.max_by_key(|change| self.changed[*change as usize])?;
        let (min_share, max_remaining) = match change.may_be_intended() {
            true => (0.9, 0.25),
            false => (0.25, 0.8),
        };

        let expected = self.usual_rate * (now - self.since).as_secs_f64();
        let has_fallen = self.served.1 <= max_remaining * expected;
        (self.share() >= min_share && has_fallen).then_some(change)
    }
}

impl Changes {
    /// Counts an answer that stands for `weight` of them.
    pub(super) fn record(&mut self, answer: Answer, weight: f64, now: Instant) {
        match answer {
            Answer::Changed(change) => {
                let episode = self.episode.get_or_insert(Episode {
                    since: now,
                    changed_at: now,
                    changed: Default::default(),
                    weight: 0.0,
                    served: (0, 0.0),
                    exceptions: (0, 0),
                    usual_rate: self.usual.0 / self.usual.1.max(1.0),
                });

                let count = &mut episode.changed[change as usize];
                *count = count.saturating_add(1);
                episode.weight += weight;
                episode.changed_at = now;
                episode.exceptions.1 = 0;
            }

            Answer::Served(changed_at) => {
                self.served += weight;
                let Some(episode) = &mut self.episode else {
                    return;
                };

                episode.served.0 = episode.served.0.saturating_add(1);
                episode.served.1 += weight;
                if changed_at.is_some_and(|at| at >= episode.since) {
                    episode.exceptions.0 += 1;
                    episode.exceptions.1 += 1;
                }
            }
            Answer::Neutral => {}
        }
    }

    /// Ends a poll.
    pub(super) fn judge(&mut self, now: Instant) {
        self.episode.take_if(|episode| episode.is_over(now));

        let served = std::mem::take(&mut self.served);
        if let Some(earlier) = self.polled_at.replace(now) {
            let seconds = (now - earlier).as_secs_f64();
            let kept = (-seconds / RATE_PERIOD.as_secs_f64()).exp();
            self.usual = (self.usual.0 * kept + served, self.usual.1 * kept + seconds);
        }
    }

    /// Forgets the changed answers.
    pub(super) fn reset(&mut self) {
        self.episode = None;
    }

    /// Returns whether the latest answers look like the beginning of a deviation.
    pub(super) fn is_in_doubt(&self, now: Instant) -> bool {
        let mut episodes = self.episode.iter();
        episodes.any(|episode| episode.changed() > 1 && episode.harm(now).is_some())
    }

    /// Returns whether changed answers have taken the place of the served requests, at their rate.
    /// A scanner that is left alone at night has a rate of its own.
    pub(super) fn have_replaced_usual(&self, now: Instant) -> bool {
        self.episode.as_ref().is_some_and(|episode| {
            let missing = episode.usual_rate * (now - episode.since).as_secs_f64();
            let similar = missing / MAX_RATE_FACTOR..=missing * MAX_RATE_FACTOR;
            missing >= MIN_MISSING && similar.contains(&episode.weight)
        })
    }

    /// Describes the deviation, if there is one.
    pub(super) fn deviation(&self, now: Instant) -> Option<String> {
        let episode = self.episode.as_ref()?;
        let has_lasted =
            episode.changed_at - episode.since >= MIN_TIME && episode.changed() >= MIN_CHANGED;
        let how = match episode.harm(now).filter(|_| has_lasted)? {
            Change::Abandoned => "get no response before the client gives up",
            Change::Refused => "end with a status from 400 on paths that used to work",
            Change::Empty => "get an empty response",
            Change::Resized => "get a response of another size than usual",
            Change::Diverted => "are redirected or asked to log in, and hardly any is served",
            Change::Shrunk => "get a far smaller response than usual",
        };
        let percent = (100.0 * episode.share()).round();
        Some(format!("{percent} % of its requests {how}"))
    }
}
