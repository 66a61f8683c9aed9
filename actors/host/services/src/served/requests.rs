//! Judges the requests of one service. No I/O; `docs/sources/clients.md` has the rules.

mod answers;
mod changes;

use super::line::{ABANDONED, Request};
use crate::health::{Failure, FailureKind};
use answers::Answers;
use changes::Changes;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};

/// A fault lasts if it shows in this many consecutive slices.
const SLICES: usize = 4;
/// A slice has at least this length and this many requests.
const SLICE_TIME: Duration = Duration::from_secs(10);
const SLICE_REQUESTS: u32 = 2;
/// Older requests only count towards the usual share of failures.
const HORIZON: Duration = Duration::from_secs(900);
/// A fault that begins this soon after a start is taken to come from it.
pub(super) const START_PERIOD: Duration = Duration::from_secs(60);
/// Changed answers may be intended, so they become the norm after this time.
const NORM_DELAY: Duration = Duration::from_secs(300);
/// The same time for a service that is known to fail its clients.
const FAILING_NORM_DELAY: Duration = Duration::from_secs(3600);
/// A route that usually takes longer may stream its response.
const MIN_STREAM_SECONDS: f32 = 0.5;
const MAX_ROUTES: usize = 4096;
const MIN_FAILURES: u32 = 6;
/// With fewer successes, a route that one client uses may be part of its crawl.
const ESTABLISHED_SUCCESSES: u8 = 20;
/// The other clients that must be served before one is taken for a crawler. A load balancer's
/// address and a monitor's would otherwise be enough.
const MIN_OTHER_CLIENTS: usize = 2;

/// The ways in which a request goes wrong, as indexes of [`Counts::bad`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Harm {
    Failed,
    Slow,
    /// It is denied, not found or nearly empty.
    Altered,
}

/// How a route behaves while it works.
#[derive(Debug)]
struct Route {
    seconds: Option<f32>,
    bytes: Option<f32>,
    answers: Answers,
    /// Its last success.
    served: (u64, Instant),
    /// When it last served another client than that.
    served_other_at: Option<Instant>,
    successes: u8,
}

impl Route {
    /// Returns whether a request is slow. A download or a stream of events lasts as long as it has
    /// something to send.
    fn is_slow(&self, request: &Request) -> bool {
        let Some((seconds, usual)) = request.seconds.zip(self.seconds) else {
            return false;
        };
        let growth = match request.bytes.zip(self.bytes) {
            Some((bytes, usual_bytes)) if usual >= MIN_STREAM_SECONDS => {
                bytes as f32 / usual_bytes.max(1.0)
            }
            _ => 1.0,
        };
        is_slow(seconds, usual * growth.max(1.0))
    }

    /// Moves the usual duration and size towards those of a request, by 1 in `parts`.
    fn learn(&mut self, request: &Request, parts: f32) {
        let towards = |usual: Option<f32>, new: Option<f32>| match usual.zip(new) {
            Some((usual, new)) => Some(usual + (new - usual) / parts),
            None => new.or(usual),
        };
        self.seconds = towards(self.seconds, request.seconds);
        self.bytes = towards(self.bytes, request.bytes.map(|bytes| bytes as f32));
    }

    /// Returns whether a failure depends on what one client asks, rather than on the service.
    fn singles_out(&self, client: u64, served: &[(u64, Instant)], now: Instant) -> bool {
        let is_recent = |at: Instant| now - at < SLICE_TIME;
        if self.served.0 != client {
            return is_recent(self.served.1);
        }

        // A crawler is also served itself, on routes that others may never use.
        let others = served
            .iter()
            .filter(|(other, at)| *other != client && is_recent(*at));
        let is_exploring = is_recent(self.served.1) || self.successes < ESTABLISHED_SUCCESSES;
        self.served_other_at.is_some_and(is_recent)
            || is_exploring && others.count() >= MIN_OTHER_CLIENTS
    }
}

#[derive(Debug, Clone, Default)]
struct Counts {
    total: u32,
    bad: [u32; 3],
    /// The failures of a client that seems to provoke them.
    singled_out: u32,
    /// The slow requests that a client abandoned on a route that serves others.
    impatient: u32,
    /// Up to 2 of the clients that did so.
    impatient_clients: BTreeSet<u64>,
    /// The altered answers with status 403.
    denied: u32,
    /// The failures with status 502.
    unreached: u32,
    status: u16,
    /// Up to 2 of the clients and routes that had failures.
    clients: BTreeSet<u64>,
    routes: BTreeSet<u64>,
}

impl Counts {
    fn add(&mut self, other: &Self) {
        self.total += other.total;
        self.bad = [0, 1, 2].map(|n| self.bad[n] + other.bad[n]);
        self.singled_out += other.singled_out;
        self.impatient += other.impatient;
        let impatient_clients = self.impatient_clients.union(&other.impatient_clients);
        self.impatient_clients = impatient_clients.copied().take(2).collect();
        self.denied += other.denied;
        self.unreached += other.unreached;
        self.status = self.status.max(other.status);
        self.clients = self
            .clients
            .union(&other.clients)
            .copied()
            .take(2)
            .collect();
        self.routes = self.routes.union(&other.routes).copied().take(2).collect();
    }

    fn are_all_denied(&self) -> bool {
        self.denied == self.total
    }

    fn share(&self, harm: Harm) -> f64 {
        f64::from(self.bad[harm as usize]) / f64::from(self.total.max(1))
    }
}

/// The totals of a service's access logs, from which rates follow.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rates {
    /// The requests.
    pub requests: f64,
    /// Those with a status from 500.
    pub failures: f64,
    /// The sum of the durations that are logged.
    pub seconds: f64,
}

#[derive(Debug)]
struct Fault {
    harm: Harm,
    counts: Counts,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    routes: HashMap<u64, Route>,
    /// The last few clients that were served, the latest first.
    clients: Vec<(u64, Instant)>,
    current: Counts,
    /// The polls that had requests, newest first.
    polls: VecDeque<(Instant, Counts)>,
    /// The failures and the requests outside faults.
    usual: (f64, f64),
    fault: Option<Fault>,
    changes: Changes,
    /// Whether the service fails its clients, by any evidence.
    pub(super) is_failing: bool,
    pub(super) rates: Rates,
    pub(super) has_durations: bool,
    /// The requests that were served since the last poll, and the others.
    pub(super) outcomes: [f64; 2],
    /// The requests since then for routes that have worked.
    pub(super) tally: super::traffic::Tally,
}

impl Requests {
    /// Counts a request that stands for `weight` of them.
    pub(super) fn record(&mut self, request: Request, weight: f64, now: Instant) {
        let Request {
            status,
            client,
            seconds,
            ..
        } = request;
        self.rates.requests += weight;
        self.rates.failures += if status >= 500 { weight } else { 0.0 };
        self.rates.seconds += weight * f64::from(seconds.unwrap_or_default());
        self.outcomes[usize::from(status >= 400)] += weight;
        self.has_durations |= seconds.is_some();
        if status < 400 && !self.routes.contains_key(&request.route) {
            if self.routes.len() == MAX_ROUTES {
                self.forget_idle_routes();
            }
            self.routes.insert(
                request.route,
                Route {
                    seconds,
                    bytes: None,
                    answers: Answers::default(),
                    served: (client, now),
                    served_other_at: None,
                    successes: 0,
                },
            );
        }
        // What has never worked is a scanner's guess, and no regression.
        let Some(route) = self.routes.get_mut(&request.route) else {
            return;
        };

        let is_past = weight == 0.0;
        let norm_delay = match self.is_failing || self.fault.is_some() {
            true => FAILING_NORM_DELAY,
            false => NORM_DELAY,
        };
        route.answers.accept_after(norm_delay, now);
        let is_altered = route.answers.is_stub(&request)
            || matches!(status, 403 | 404) && !route.answers.is_gone;
        let answer = route.answers.take(&request, is_past, now);
        if !is_past {
            self.changes.record(answer, weight, now);
        }

        let is_provoked = status >= 500 && route.singles_out(client, &self.clients, now);
        self.tally.record(
            status >= 500,
            is_provoked.then_some(client),
            is_altered,
            seconds,
        );

        let counts = &mut self.current;
        counts.total += 1;
        if status >= 500 {
            counts.add(&Counts {
                bad: [1, 0, 0],
                singled_out: is_provoked.into(),
                unreached: (status == 502).into(),
                status,
                clients: [client].into(),
                routes: [request.route].into(),
                ..Counts::default()
            });
        } else if route.is_slow(&request) {
            counts.bad[Harm::Slow as usize] += 1;
            if status == ABANDONED && route.singles_out(client, &self.clients, now) {
                counts.add(&Counts {
                    impatient: 1,
                    impatient_clients: [client].into(),
                    ..Counts::default()
                });
            }
        } else if is_altered {
            counts.bad[Harm::Altered as usize] += 1;
            counts.denied += u32::from(status == 403);
        } else if status < 400 {
            if route.served.0 != client {
                route.served_other_at = Some(route.served.1);
            }
            route.served = (client, now);
            route.successes = route.successes.saturating_add(1);
            self.clients.retain(|(known, _)| *known != client);
            self.clients.truncate(MIN_OTHER_CLIENTS);
            self.clients.insert(0, (client, now));
            route.learn(&request, 50.0);
        }

        // What the log held before the watch began is usual by definition.
        if is_past && status < 400 {
            route.learn(&request, 10.0);
        }
    }

    fn forget_idle_routes(&mut self) {
        let mut times = Vec::from_iter(self.routes.values().map(|route| route.served.1));
        let median = *times.select_nth_unstable(MAX_ROUTES / 2).1;
        self.routes.retain(|_, route| route.served.1 > median);
    }

    /// Takes the requests since the last poll as the past.
    pub(super) fn learn(&mut self) {
        let counts = std::mem::take(&mut self.current);
        self.add_usual(&counts);
    }

    fn add_usual(&mut self, counts: &Counts) {
        let kept = if self.usual.1 > 1e5 { 0.5 } else { 1.0 };
        self.usual = (
            self.usual.0 * kept + f64::from(counts.bad[0]),
            self.usual.1 * kept + f64::from(counts.total),
        );
    }

    /// Forgets the recent requests, because a failing check accounts for them.
    pub(super) fn reset(&mut self) {
        (self.current, self.fault) = Default::default();
        self.polls.clear();
        self.changes.reset();
    }

    /// Describes how the answers deviate from the usual ones, if they do. Unlike a fault, that needs
    /// other evidence to count.
    pub(super) fn deviation(&self, now: Instant) -> Option<String> {
        self.changes.deviation(now)
    }

    /// Returns whether a route has served a client recently.
    pub(super) fn serves(&self, route: u64, now: Instant) -> bool {
        self.routes
            .get(&route)
            .is_some_and(|route| now - route.served.1 < SLICE_TIME)
    }

    fn threshold(&self, harm: Harm) -> f64 {
        match harm {
            Harm::Failed => 0.05 + 2.0 * (self.usual.0 / self.usual.1.max(1.0)).min(0.2),
            Harm::Slow => 0.5,
            Harm::Altered => 0.9,
        }
    }

    /// Divides the polls from the newest on, into parts of at least this length and size.
    fn slices(
        &self,
        now: Instant,
        time: Duration,
        requests: u32,
    ) -> impl Iterator<Item = (Instant, Counts)> {
        let (mut polls, mut end) = (self.polls.iter().peekable(), now);
        std::iter::from_fn(move || {
            let (mut sum, until) = (Counts::default(), polls.peek()?.0);
            while let Some((at, counts)) =
                polls.next_if(|(at, _)| until - *at < time || sum.total < requests)
            {
                sum.add(counts);
                end = *at;
            }
            (sum.total >= requests).then_some((end, sum))
        })
    }

    /// Ends a poll. `started_at` is the time at which the service was last seen to start.
    pub(super) fn judge(&mut self, now: Instant, started_at: Option<Instant>) {
        self.changes.judge(now);
        if self.current.total > 0 {
            self.polls
                .push_front((now, std::mem::take(&mut self.current)));
        }
        while self.polls.back().is_some_and(|(at, _)| now - *at > HORIZON) {
            if let Some((_, counts)) = self.polls.pop_back().filter(|_| self.fault.is_none()) {
                self.add_usual(&counts);
            }
        }
        match &self.fault {
            None => self.fault = self.lasting(now, started_at),
            Some(fault) => {
                // Enough requests that the fault would have shown in them.
                let needed = (5.0 / fault.counts.share(fault.harm)) as u32 - 2;
                let newest = self.slices(now, SLICE_TIME / 2, needed).next();
                if self.polls.is_empty()
                    || newest.is_some_and(|(_, c)| {
                        c.share(fault.harm) < self.threshold(fault.harm) / 2.0
                    })
                {
                    self.reset();
                }
            }
        }
    }

    fn lasting(&self, now: Instant, started_at: Option<Instant>) -> Option<Fault> {
        let slices = Vec::from_iter(self.slices(now, SLICE_TIME, SLICE_REQUESTS).take(SLICES));
        let (since, mut counts) = (slices.get(SLICES - 1)?.0, Counts::default());
        // The oldest slice may have begun before the fault.
        slices[..SLICES - 1]
            .iter()
            .for_each(|(_, slice)| counts.add(slice));

        // No probe can confirm a rule about the clients' addresses, and it needs no start to apply.
        let is_lockout = counts.are_all_denied() && self.changes.have_replaced_usual(now);
        let harm = [Harm::Failed, Harm::Slow, Harm::Altered]
            .into_iter()
            .find(|harm| {
                counts.bad[*harm as usize] >= MIN_FAILURES
                    && slices
                        .iter()
                        .all(|(_, slice)| slice.share(*harm) >= self.threshold(*harm))
                    && (is_lockout || is_of_service(*harm, &counts, since, started_at))
            })?;
        Some(Fault { harm, counts })
    }

    /// Returns whether the newest requests look like the beginning of a fault.
    pub(super) fn is_in_doubt(&self, now: Instant, started_at: Option<Instant>) -> bool {
        let newest = self
            .slices(now, SLICE_TIME / 2, 1)
            .next()
            .filter(|(at, _)| now - *at < 2 * SLICE_TIME);
        let may_fail = newest.is_some_and(|(at, counts)| {
            [Harm::Failed, Harm::Altered].into_iter().any(|harm| {
                counts.share(harm) >= self.threshold(harm)
                    && is_of_service(harm, &counts, at, started_at)
            })
        });
        may_fail || self.changes.is_in_doubt(now)
    }

    /// Returns whether there is a fault in which all failed requests come from one address.
    pub(super) fn fails_one_client(&self) -> bool {
        let mut faults = self.fault.iter();
        faults.any(|fault| fault.harm == Harm::Failed && fault.counts.clients.len() == 1)
    }

    /// Returns the fault. Its status is 502 only if most failures have that.
    pub(super) fn failure(&self) -> Option<Failure> {
        let Fault { harm, counts } = self.fault.as_ref()?;
        let percent = (100.0 * counts.share(*harm)).round();
        let is_broad = counts.clients.len() > 1 && counts.routes.len() > 1 && percent >= 50.0;
        let status = match counts.status {
            _ if 2 * counts.unreached > counts.bad[0] => 502,
            502 => 500,
            status => status,
        };
        let (kind, how) = match harm {
            Harm::Failed if is_broad => (
                FailureKind::RequestsFail,
                format!("end with HTTP status {status}"),
            ),
            Harm::Failed => (
                FailureKind::SomeRequestsFail,
                format!("end with HTTP status {status}"),
            ),
            Harm::Slow => (
                FailureKind::RequestsSlow,
                "take over 10 times as long as usual".into(),
            ),
            Harm::Altered if counts.are_all_denied() => (
                FailureKind::SomeRequestsFail,
                "are denied with HTTP status 403".into(),
            ),
            Harm::Altered => (
                FailureKind::SomeRequestsFail,
                "have been denied, not found or nearly empty since it started".into(),
            ),
        };
        Some(Failure {
            status: (*harm == Harm::Failed).then_some(status),
            ..Failure::new(kind, format!("{percent} % of its requests {how}"))
        })
    }
}

pub(super) fn is_slow(seconds: f32, usual: f32) -> bool {
    seconds > (10.0 * usual).max(1.0)
}

/// Returns whether the service is to blame, and not a client.
fn is_of_service(harm: Harm, counts: &Counts, since: Instant, started_at: Option<Instant>) -> bool {
    match harm {
        Harm::Failed => counts.clients.len() > 1 || 2 * counts.singled_out <= counts.bad[0],
        Harm::Slow => {
            counts.impatient_clients.len() > 1
                || 2 * counts.impatient <= counts.bad[Harm::Slow as usize]
        }
        Harm::Altered => {
            started_at.is_some_and(|at| since.saturating_duration_since(at) < START_PERIOD)
        }
    }
}

#[cfg(test)]
mod tests;
