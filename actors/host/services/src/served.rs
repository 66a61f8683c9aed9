//! Measures whether the clients of a service are served, although its checks pass or it has none.
//!
//! A [`Watch`] reads the service's access logs, its [`Flow`] and, for a worker, its input and its
//! errors. What it finds fails like a check: the sensor reports it, and `facts.health` returns it. So
//! incidents, verification and snapshots rest on one verdict. It can never show that a service works.

mod backlog;
mod closings;
mod coverage;
mod echo;
mod exchanges;
mod flow;
mod formats;
mod habit;
mod line;
mod logs;
mod messages;
mod peers;
mod queues;
mod requests;
mod sessions;
mod signs;
pub mod traffic;
mod usual;
mod watch;
mod worker;

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;

pub use closings::Closings;
pub use coverage::Coverage;
pub use flow::{Flow, Learned};
pub use queues::RedisServer;
pub use requests::Rates;
pub use signs::telling_line;
pub(crate) use signs::{Evidence, note_deviation};
pub use watch::Watch;

use crate::health::{Failure, FailureKind, answers};
use hale_model::Digest;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The end of the name under which a finding is reported as a check.
pub const CHECK_SUFFIX: &str = ":clients";
/// How long a finding counts.
const TTL: Duration = Duration::from_secs(10);
/// A service that has served no client for this long has ceased to.
pub const CEASE_PERIOD: Duration = Duration::from_secs(20);
/// A poll counts the requests of up to this long before it.
const POLL_LAG: Duration = Duration::from_secs(2);
/// Requests that were counted this recently belong to the current poll.
const POLL_OVERLAP: Duration = Duration::from_secs(3);
/// Limit on the text of one log that a poll reads. Beyond it, the lines are a sample.
const MAX_POLL_BYTES: usize = 256 << 10;

/// What is known of each watched service.
static SERVICES: Mutex<BTreeMap<String, Shared>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Shared {
    /// Its lines in the journal or syslog since the last poll.
    lines: String,
    /// The output of its container since then.
    output: String,
    /// Whether a check fails. Its requests then add nothing.
    is_down: bool,
    finding: Option<Finding>,
    /// When a failure was last returned for it.
    failed_at: Option<Instant>,
    /// The last poll in which most of its clients were served.
    served_at: Option<Instant>,
    /// The served and the other requests of the latest polls.
    outcomes: Vec<(Instant, [f64; 2])>,
    /// The failed requests in its access log or, without one, the errors in its other logs.
    failures: echo::Failures,
    has_requests: bool,
    lack: Option<Lack>,
    /// Whether anyone but Hale has used it.
    has_clients: bool,
    traffic: traffic::Periods,
    /// The proxy in front of it, once that has logged a failure.
    proxy: Option<String>,
    /// Whether it is a proxy whose latest failures are not in the access log of its upstream.
    answers_itself: bool,
    coverage: Option<Coverage>,
}

struct Finding {
    at: Instant,
    /// The service at fault, which may be behind the watched one.
    service: String,
    /// It is `None` while the failures have not lasted long enough.
    failure: Option<Failure>,
}

/// What a process has lacked since its start.
#[derive(Debug, Clone)]
pub struct Lack {
    /// The process that started too early.
    pub process: hale_host::proc::Process,
    /// The address, if it may still open that.
    pub address: Option<std::net::SocketAddr>,
    /// What its clients get.
    pub failure: Failure,
}

/// Records what a service has started without.
pub fn set_lack(service: &str, lack: Lack) {
    lock(&SERVICES).entry(service.into()).or_default().lack = Some(lack);
}

/// Returns what a service lacks, for as long as that lasts. This blocks.
fn lack(service: &str) -> Option<Failure> {
    let Lack {
        process,
        address,
        failure,
    } = lock(&SERVICES).get(service)?.lack.clone()?;
    let is_same = hale_host::proc::of(process.pid)
        .stat()
        .is_ok_and(|now| now.is_running() && now.started_ticks == process.started_ticks);
    let is_open = |wanted| {
        hale_host::proc::net::listeners()
            .is_ok_and(|all| all.iter().any(|socket| socket.local_address == wanted))
    };
    if !is_same || address.is_some_and(is_open) {
        lock(&SERVICES).get_mut(service)?.lack = None;
        return None;
    }
    Some(failure)
}

/// Passes on a line that a service has written to the journal or syslog.
pub fn take_line(service: &str, line: &str) {
    if let Some(shared) = lock(&SERVICES).get_mut(service)
        && shared.lines.len() + line.len() < MAX_POLL_BYTES
    {
        shared.lines.extend([line, "\n"]);
    }
}

/// Passes on a line that a service's container has written to its engine's log.
pub fn take_output(service: &str, line: &str) {
    if let Some(shared) = lock(&SERVICES).get_mut(service)
        && shared.output.len() + line.len() < MAX_POLL_BYTES
    {
        shared.output.extend([line.trim_end(), "\n"]);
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
    let shared = services.entry(service.into()).or_default();
    let [served, others] = outcomes;
    if served > others {
        shared.served_at = Some(at);
    }

    let all = &mut shared.outcomes;
    all.retain(|(earlier, _)| at - *earlier < TTL);
    all.push((at, outcomes));
}

/// Returns the percentage of a service's latest requests that were served, if a log shows any.
pub fn recent(service: &str) -> Option<u8> {
    let services = lock(&SERVICES);
    let polls = &services.get(service)?.outcomes;
    let [served, others] =
        [0, 1].map(|side| polls.iter().map(|(_, counts)| counts[side]).sum::<f64>());
    (served + others > 0.0).then(|| (100.0 * served / (served + others)).ceil() as u8)
}

/// Returns whether a service has served clients within a period that ends now, or `None` if it has
/// never been seen to serve any.
pub fn has_served_within(service: &str, period: Duration) -> Option<bool> {
    let served_at = lock(&SERVICES).get(service)?.served_at?;
    Some(served_at.elapsed() + POLL_LAG < period)
}

/// Returns whether 2 kinds of evidence agree on a failure, and no client has had a usual exchange lately.
pub fn has_ceased(service: &str) -> bool {
    signs::failure(service).is_some() && has_served_within(service, CEASE_PERIOD) != Some(true)
}

/// Records that its connections show a client that was served.
fn set_served(service: &str) {
    let mut services = lock(&SERVICES);
    let shared = services.entry(service.into()).or_default();
    (shared.served_at, shared.has_clients) = (Some(Instant::now()), true);
}

/// Returns whether anyone but Hale has used a service since the node started.
pub fn has_clients(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .is_some_and(|shared| shared.has_clients)
}

/// Returns whether its access log, or that of its proxy, had requests at the latest poll.
fn has_new_requests(service: &str) -> bool {
    lock(&SERVICES).get(service).is_some_and(|shared| {
        let mut polls = shared.outcomes.iter();
        polls.any(|(at, counts)| at.elapsed() < POLL_OVERLAP && *counts != [0.0; 2])
    })
}

/// Returns a hash that stays the same in every release, so that it can be stored.
fn stable_hash(bytes: &[u8]) -> u32 {
    let [a, b, c, d, ..] = *Digest::of(bytes).as_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// Returns whether the service is known to be down.
pub fn is_down(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .is_some_and(|shared| shared.is_down)
}

/// Returns whether a proxy's latest errors are its own pages.
pub fn answers_itself(service: &str) -> bool {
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

/// Returns whether a check or one kind of evidence shows a failure by itself.
pub fn is_explained(service: &str) -> bool {
    is_down(service)
        || findings(service).iter().any(Option::is_some)
        || answers::failure(service).is_some()
}

/// Returns how a service fails its clients, if it does.
pub fn failure(service: &str) -> Option<Failure> {
    failure_beside(service, None)
}

/// Returns the same, given the failure of a probe that has just run.
pub fn failure_beside(service: &str, probed: Option<Failure>) -> Option<Failure> {
    // An access log says more than a probe about the requests that get a response.
    let probed = probed.or_else(|| answers::failure(service));
    let is_silent =
        |failure: &Failure| failure.status.is_none() && failure.kind != FailureKind::WrongAnswer;
    let logged = findings(service).into_iter().flatten().next();
    let found = probed.clone().filter(is_silent).or(logged).or(probed);
    let failure = found.or_else(|| signs::failure(service).filter(|_| !is_down(service)))?;
    lock(&SERVICES).entry(service.into()).or_default().failed_at = Some(Instant::now());
    Some(failure)
}

/// Returns whether it has failed them until a moment ago. A verification must see that end.
pub fn has_recovered(service: &str) -> bool {
    lock(&SERVICES)
        .get(service)
        .and_then(|shared| shared.failed_at)
        .is_some_and(|at| at.elapsed() < 3 * TTL)
}

/// Returns whether it has begun to, so that its state must not be recorded as good. Failures in a
/// proxy's log cast doubt on its upstream too.
pub fn is_in_doubt(service: &str) -> bool {
    shows_trouble(service) || !findings(service).is_empty() || fails_behind_proxy(service)
}

/// Returns whether its proxy logs status 500. A FastCGI server's errors are in no other log.
fn fails_behind_proxy(service: &str) -> bool {
    let services = lock(&SERVICES);
    let proxy = services.get(service).and_then(|own| own.proxy.as_ref());
    let finding = proxy.and_then(|proxy| services.get(proxy)?.finding.as_ref());
    finding
        .filter(|finding| finding.at.elapsed() < TTL)
        .is_some_and(|finding| finding.failure.as_ref().and_then(|f| f.status) == Some(500))
}

/// Returns whether a service's own evidence shows trouble, as opposed to its proxy's suspicion.
pub(crate) fn shows_trouble(service: &str) -> bool {
    let is_current = |finding: &Finding| finding.at.elapsed() < TTL;
    let has_logged = lock(&SERVICES)
        .get(service)
        .is_some_and(|shared| shared.finding.as_ref().is_some_and(is_current));

    has_logged
        || findings(service).iter().any(Option::is_some)
        || signs::has_deviation(service)
        || answers::is_in_doubt(service)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_in_a_proxys_log_cast_doubt_on_both_but_do_not_blame_the_upstream() {
        let finding = Finding {
            at: Instant::now(),
            service: "doubted-app".into(),
            failure: None,
        };
        let proxy = Shared {
            finding: Some(finding),
            ..Shared::default()
        };
        lock(&SERVICES).insert("doubted-proxy".into(), proxy);

        assert!(is_in_doubt("doubted-proxy") && is_in_doubt("doubted-app"));
        assert!(shows_trouble("doubted-proxy") && !shows_trouble("doubted-app"));
    }
}
