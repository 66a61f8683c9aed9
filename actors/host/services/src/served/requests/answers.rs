//! Learns the answers of one route, and recognizes an answer that departs from them.

use crate::served::line::{ABANDONED, MIN_WAIT_SECONDS, Request};
use std::time::{Duration, Instant};

/// A route has usual answers once it has served this many requests.
const MIN_SERVED: u16 = 5;
/// At this count, all counts are halved.
const MAX_SERVED: u16 = 1000;
/// A change is usual for a route if it interrupts more than 1 in this many successes.
const USUAL_INTERRUPTIONS: u16 = 5;
/// A larger response is a page, and not a message in its place.
const MAX_STUB_BYTES: u32 = 2048;

/// The ways in which an answer below status 500 differs from a success.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Abandoned,
    /// A status from 400, except 401 and 429.
    Refused,
    Empty,
    /// The reply to a write has left its narrow range of sizes, as an error with status 200 does.
    Resized,
    /// A redirect, or status 401.
    Diverted,
    Shrunk,
}

impl Change {
    pub(super) const ALL: [Self; 6] = [
        Self::Abandoned,
        Self::Refused,
        Self::Empty,
        Self::Resized,
        Self::Diverted,
        Self::Shrunk,
    ];

    /// Returns whether a deploy often does this to one route, with a login or a new front page.
    pub(super) fn may_be_intended(self) -> bool {
        matches!(self, Self::Diverted | Self::Shrunk)
    }
}

/// What one answer says about its route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// With the time of the route's last changed answer, if it has had one.
    Served(Option<Instant>),
    Changed(Change),
    /// It is usual for the route without being a success, or other rules judge it.
    Neutral,
}

#[derive(Debug, Default)]
pub(super) struct Answers {
    served: u16,
    /// For each change, how many successes came right after one.
    interruptions: [u16; Change::ALL.len()],
    /// The smallest and the largest of the usual responses with status 200.
    sizes: Option<(u32, u32)>,
    streak: Option<Streak>,
    changed_at: Option<Instant>,
    /// Whether it has refused every request for so long that this is its norm.
    pub(super) is_gone: bool,
}

/// The answers since the last success.
#[derive(Debug, Clone, Copy)]
struct Streak {
    latest: Change,
    since: Instant,
    count: u16,
}

impl Answers {
    /// Returns whether a response is far smaller than any usual one.
    pub(super) fn is_stub(&self, request: &Request) -> bool {
        let sizes = request.bytes.zip(self.sizes);
        request.status == 200
            && sizes.is_some_and(|(bytes, (min, _))| bytes < MAX_STUB_BYTES && bytes < min / 4)
    }

    fn is_resized(&self, request: &Request) -> bool {
        let Some((bytes, (min, max))) = request.bytes.zip(self.sizes) else {
            return false;
        };
        let is_steady = self.served >= 2 * MIN_SERVED && max - min <= max / 10;
        let is_outside = bytes < min - min / 4 || bytes > max.saturating_add(max / 4);
        request.is_write && request.status == 200 && is_steady && is_outside
    }

    /// Takes the present answers as the norm if the route has given no other for this long.
    pub(super) fn accept_after(&mut self, delay: Duration, now: Instant) {
        if let Some(streak) = self.streak
            && streak.count >= MIN_SERVED
            && now - streak.since >= delay
        {
            *self = Self {
                is_gone: streak.latest == Change::Refused,
                ..Self::default()
            };
        }
    }

    /// Learns from an answer, and judges it. What a log held before the watch began, `is_past`, has
    /// usual sizes by definition.
    pub(super) fn take(&mut self, request: &Request, is_past: bool, now: Instant) -> Answer {
        let is_impatient = request.seconds.is_some_and(|s| s < MIN_WAIT_SECONDS);
        let change = match request.status {
            ABANDONED if is_impatient => return Answer::Neutral,
            ABANDONED => Change::Abandoned,
            429 | 500.. => return Answer::Neutral,
            300..=303 | 305..=399 | 401 => Change::Diverted,
            400.. => Change::Refused,
            _ if is_past => return self.serve(request),
            _ if self.is_stub(request) && request.bytes == Some(0) => Change::Empty,
            _ if self.is_resized(request) => Change::Resized,
            _ if self.is_stub(request) => Change::Shrunk,
            _ => return self.serve(request),
        };

        // A route that only ever redirects has no success that could end its streak.
        let earlier = self
            .streak
            .filter(|streak| self.served > 0 || streak.latest == change);
        self.streak = Some(Streak {
            latest: change,
            since: earlier.map_or(now, |streak| streak.since),
            count: earlier.map_or(1, |streak| streak.count.saturating_add(1)),
        });

        let interruptions = self.interruptions[change as usize];
        if self.served < MIN_SERVED || interruptions > self.served / USUAL_INTERRUPTIONS {
            return Answer::Neutral;
        }
        self.changed_at = Some(now);
        Answer::Changed(change)
    }

    fn serve(&mut self, request: &Request) -> Answer {
        if let Some(streak) = self.streak.take() {
            self.interruptions[streak.latest as usize] += 1;
        }
        self.is_gone = false;
        self.served += 1;
        if self.served == MAX_SERVED {
            self.served /= 2;
            self.interruptions = self.interruptions.map(|count| count / 2);
        }

        if let Some(bytes) = request.bytes.filter(|_| request.status == 200) {
            let (min, max) = self.sizes.unwrap_or((bytes, bytes));
            self.sizes = Some((min.min(bytes), max.max(bytes)));
        }
        Answer::Served(self.changed_at)
    }
}
