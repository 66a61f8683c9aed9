//! Measures whether the clients of a service are served, although its checks pass or it has none.
//!
//! A [`Watch`] reads the service's access logs and, for a worker, its input and its errors. What it
//! finds fails like a check: the sensor reports it, and `facts.health` returns it. So incidents,
//! verification and snapshots rest on one verdict. It can never show that a service works.

mod coverage;
mod echo;
mod formats;
mod line;
mod logs;
mod requests;
mod watch;
mod worker;

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;

pub use requests::Rates;
pub use watch::Watch;

use crate::health::Failure;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The end of the name under which a finding is reported as a check.
pub const CHECK_SUFFIX: &str = ":clients";
/// How long a finding counts.
const TTL: Duration = Duration::from_secs(10);
/// Limit on the text of one log that a poll reads. Beyond it, the lines are a sample.
const MAX_POLL_BYTES: usize = 256 << 10;

/// What is known of each watched service.
static SERVICES: Mutex<BTreeMap<String, Shared>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Shared {
    /// Its lines in the journal or syslog since the last poll.
    lines: String,
    /// Whether a check fails. Its requests then add nothing.
    is_down: bool,
    finding: Option<Finding>,
    /// When a failure was last returned for it.
    failed_at: Option<Instant>,
    /// The served and the other requests of the latest polls.
    outcomes: Vec<(Instant, [f64; 2])>,
    /// The failed requests in its access log or, without one, the errors in its other logs.
    failures: echo::Failures,
    has_requests: bool,
    /// The proxy in front of it, once that has logged a failure.
    proxy: Option<String>,
    /// Whether it is a proxy whose latest failures are not in the access log of its upstream.
    answers_itself: bool,
}

struct Finding {
    at: Instant,
    /// The service at fault, which may be behind the watched one.
    service: String,
    /// It is `None` while the failures have not lasted long enough.
    failure: Option<Failure>,
}

/// Passes on a line that a service has written to the journal or syslog.
pub fn take_line(service: &str, line: &str) {
    if let Some(shared) = lock(&SERVICES).get_mut(service)
        && shared.lines.len() + line.len() < MAX_POLL_BYTES
    {
        shared.lines.extend([line, "\n"]);
    }
}

/// Records whether one of a service's checks fails.
pub fn set_down(service: &str, is_down: bool) {
    if let Some(shared) = lock(&SERVICES).get_mut(service) {
        shared.is_down = is_down;
    }
}

fn count(service: &str, at: Instant, outcomes: [f64; 2]) {
    let mut services = lock(&SERVICES);
    let all = &mut services.entry(service.into()).or_default().outcomes;
    all.retain(|(earlier, _)| at - *earlier < TTL);
    all.push((at, outcomes));
}

/// Returns the percentage of a service's latest requests that were served, if a log shows any.
pub(crate) fn recent(service: &str) -> Option<u8> {
    let services = lock(&SERVICES);
    let polls = &services.get(service)?.outcomes;
    let [served, others] =
        [0, 1].map(|side| polls.iter().map(|(_, counts)| counts[side]).sum::<f64>());
    (served + others > 0.0).then(|| (100.0 * served / (served + others)).ceil() as u8)
}

fn is_down(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .is_some_and(|shared| shared.is_down)
}

/// Returns whether a proxy's latest errors are its own pages.
pub(crate) fn answers_itself(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .is_some_and(|shared| shared.answers_itself)
}

fn findings(service: &str) -> Vec<Option<Failure>> {
    let all = lock(&SERVICES);
    let current = all.values().filter_map(|shared| shared.finding.as_ref());
    current
        .filter(|f| f.service == service && f.at.elapsed() < TTL)
        .map(|f| f.failure.clone())
        .collect()
}

/// Returns how a service fails its clients, if it does.
pub fn failure(service: &str) -> Option<Failure> {
    let failure = findings(service).into_iter().flatten().next()?;
    lock(&SERVICES).entry(service.into()).or_default().failed_at = Some(Instant::now());
    Some(failure)
}

/// Returns whether it has failed them until a moment ago. A verification must see that end.
pub(crate) fn has_recovered(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .and_then(|shared| shared.failed_at)
        .is_some_and(|at| at.elapsed() < 3 * TTL)
}

/// Returns whether it has begun to, so that its state must not be recorded as good.
pub fn is_in_doubt(service: &str) -> bool {
    !findings(service).is_empty()
}
