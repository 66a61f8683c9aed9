//! Finds a share of failed or slow requests that is far above the usual one, for any clients.

use super::Reply;
use crate::evidence::{Evidence, Key, Spread};
use crate::failure::{Failure, FailureKind};
use crate::table::{MOMENT, PERSISTENCE, Source};
use hale_model::Timestamp;

/// A slice of the requests has at least this many, and lasts for at least a [`MOMENT`].
const MIN_SLICE_REQUESTS: u32 = 2;
/// A fault has ended once this many of its bad requests have failed to come.
const MISSED_FAILURES: f64 = 3.0;

/// The share of one kind of bad request.
#[derive(Debug, Clone, Default)]
pub(super) struct Rate {
    slice: Slice,
    /// The route and the time of the last bad request, until a good one has had that route.
    unserved: Option<(u32, Timestamp)>,
    /// The good requests since the last bad one.
    good_run: u32,
    /// The share of bad requests in the last slice.
    share: f64,
}

#[derive(Debug, Clone, Default)]
struct Slice {
    since: Option<Timestamp>,
    total: u32,
    bad: u32,
    /// The bad requests of a client that seems to provoke them.
    singled_out: u32,
    /// The latest status. It is 502 only if most bad requests have that.
    status: Option<u16>,
    unreached: u32,
    clients: Spread,
    routes: Spread,
}

impl Rate {
    pub(super) fn count(
        &mut self,
        now: Timestamp,
        reply: &Reply,
        is_bad: bool,
        is_singled_out: bool,
    ) {
        let slice = &mut self.slice;
        slice.since.get_or_insert(now);
        slice.total += 1;
        if !is_bad {
            self.good_run = self.good_run.saturating_add(1);
            self.unserved.take_if(|(route, _)| *route == reply.route);
            return;
        }

        self.good_run = 0;
        self.unserved = Some((reply.route, now));
        slice.bad += 1;
        slice.singled_out += u32::from(is_singled_out);
        slice.clients.add(Spread::One(reply.client));
        slice.routes.add(Spread::One(reply.route));
        match reply.status {
            Some(502) => slice.unreached += 1,
            status => slice.status = status,
        }
    }

    /// Ends the slice if it is complete, and reports it as bad if its share reaches `limit`.
    pub(super) fn judge(&mut self, now: Timestamp, key: Key, limit: f64, evidence: &mut Evidence) {
        let (source, subject) = key;
        let series = evidence.get(source, subject.clone());
        let has_lasted = series.is_some_and(|series| series.has_lasted(source));

        // Enough good requests in a row end a lasting fault, even before the slice is complete. A burst
        // on other routes, such as a page's images or Hale's own probes, fits between two failures.
        let may_be_burst = self
            .unserved
            .is_some_and(|(_, at)| now.since(at) < PERSISTENCE);
        let is_long_run = f64::from(self.good_run) * self.share >= MISSED_FAILURES;
        if has_lasted && is_long_run && !may_be_burst {
            evidence.end(source, subject);
            *self = Self::default();
            return;
        }

        let is_complete = self.slice.total >= MIN_SLICE_REQUESTS
            && self.slice.since.is_some_and(|at| now.since(at) >= MOMENT);
        if !is_complete {
            return;
        }

        let slice = std::mem::take(&mut self.slice);
        self.slice.since = Some(now);

        // Failures that one client provokes are no fault of the service.
        let is_provoked = slice.clients != Spread::Several && 2 * slice.singled_out > slice.bad;
        let share = f64::from(slice.bad) / f64::from(slice.total);
        if share < limit || is_provoked {
            // A slice of an outage may be too small to show it.
            let expected = self.share * f64::from(slice.total);
            if !has_lasted || share < limit / 2.0 && expected >= MISSED_FAILURES {
                evidence.end(source, subject);
            }
            return;
        }

        self.share = share;
        if let Some(series) = evidence.add(now, (source, subject), slice.failure(source, share)) {
            series.count = series.count.saturating_add(slice.bad - 1);
            series.clients.add(slice.clients);
            series.routes.add(slice.routes);
        }
    }

    /// Forgets the requests so far, because something else accounts for them.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

impl Slice {
    fn failure(&self, source: Source, share: f64) -> Failure {
        let percent = (100.0 * share).round();
        if source == Source::Latency {
            let message =
                format!("{percent} % of its requests take over 10 times as long as usual");
            return Failure::new(FailureKind::RequestsSlow, message);
        }

        let is_unreached = 2 * self.unreached > self.bad;
        let status = self.status.filter(|_| !is_unreached).unwrap_or(502);
        let is_broad = share >= 0.5 && [self.clients, self.routes] == [Spread::Several; 2];
        let kind = match is_broad {
            true => FailureKind::RequestsFail,
            false => FailureKind::SomeRequestsFail,
        };

        let message = format!("{percent} % of its requests end with HTTP status {status}");
        Failure {
            status: Some(status),
            ..Failure::new(kind, message)
        }
    }
}
