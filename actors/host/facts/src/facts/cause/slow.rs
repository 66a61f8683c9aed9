//! Finds out how the requests end that outlast a health check. An overloaded service completes them
//! late, and a broken one fails them late; its connections look the same in both cases.
//!
//! The answer takes longer than a fact may, so a later reading gets it.

use crate::facts::Facts;
use crate::facts::service::Service;
use futures_util::future::join_all;
use hale_host::traffic::HANG_TIMEOUT;
use hale_model::sync::lock;
use hale_services::health::configured::Check;
use hale_services::health::{Attempt, Probe};
use std::collections::BTreeMap;
use std::sync::Mutex;
use tokio::time::Instant;

/// All of these must fail, because overload fails some requests too.
const REQUESTS: usize = 3;

/// The last round for each service, by its first process.
static ROUNDS: Mutex<BTreeMap<i32, Round>> = Mutex::new(BTreeMap::new());

struct Round {
    began_at: Instant,
    /// The result, or that of the previous round until this one ends.
    has_failed: bool,
}

/// Returns whether the last round of requests ended in status 500, and starts another if it is due.
pub(super) fn fails(facts: &Facts, service: &Service) -> bool {
    let checks = Check::all(facts.target());
    let probe = checks
        .iter()
        .filter_map(|check| check.as_monitored(&facts.resources.clients, facts.target()))
        .find(|probe| matches!(probe, Probe::Http(_)));
    let pid = service
        .pids
        .iter()
        .min()
        .filter(|_| !service.is_proxy && !service.is_backend);
    let Some((probe, &pid)) = probe.zip(pid) else {
        return false;
    };
    let mut rounds = lock(&ROUNDS);
    rounds.retain(|_, round| round.began_at.elapsed() < 3 * HANG_TIMEOUT);
    let last = rounds.get(&pid);
    let has_failed = last.is_some_and(|round| round.has_failed);
    if last.is_none_or(|round| round.began_at.elapsed() > HANG_TIMEOUT) {
        rounds.insert(
            pid,
            Round {
                began_at: Instant::now(),
                has_failed,
            },
        );
        tokio::spawn(request(probe, pid));
    }
    has_failed
}

async fn request(probe: Probe, pid: i32) {
    let attempt = Attempt {
        timeout: HANG_TIMEOUT,
        reads_body: false,
    };
    let results = join_all((0..REQUESTS).map(|_| probe.run(attempt))).await;
    // The statuses from 502 on report overload or the fault of another server.
    let has_failed = results.iter().all(|result| {
        result
            .as_ref()
            .is_err_and(|failure| failure.status == Some(500))
    });
    if let Some(round) = lock(&ROUNDS).get_mut(&pid) {
        round.has_failed = has_failed;
    }
}
