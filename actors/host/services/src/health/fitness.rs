//! Tells a check that cannot work as configured from an outage.
//!
//! An HTTP check is *unfit* if its credentials are unreadable, or if it has never passed and the
//! server's response shows that it needs other settings. Only its port is then checked, so that a
//! crash is still found. The sensor, the facts and the steps share this record, so they agree.

use super::{Attempt, Failure, FailureKind, Probe, mismatch};
use hale_host::http::Request;
use hale_host::linger;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// A server may log an error for each request of an unfit check, so the delay between them is this
/// many times as long as the check has been failing.
const BACKOFF_FACTOR: u32 = 3;
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The configured checks, by [`Request::id`].
static RECORDS: Mutex<BTreeMap<String, Record>> = Mutex::new(BTreeMap::new());

/// Why a check cannot work as configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfit {
    /// What is wrong, and what to change.
    pub problem: String,
    /// The status with which the server responded.
    pub status: Option<u16>,
}

#[derive(Debug, Clone)]
enum Record {
    Passed,
    /// The server accepts connections, and the check has never passed.
    Unproven {
        since: Instant,
        /// When the server may be examined again.
        retry_at: Instant,
        unfit: Option<Unfit>,
    },
}

/// Records the checks that passed before this process started, as snapshots name them.
pub fn restore_passed(ids: impl IntoIterator<Item = String>) {
    lock(&RECORDS).extend(ids.into_iter().map(|id| (id, Record::Passed)));
}

/// Returns whether the server's last response showed that the check cannot work.
pub fn is_unfit(request: &Request) -> bool {
    matches!(
        lock(&RECORDS).get(&request.id()),
        Some(Record::Unproven { unfit: Some(_), .. })
    )
}

/// Returns whether the check is known to be unfit, or its credentials are unreadable. It sends nothing.
pub async fn cannot_work(request: &Request) -> bool {
    is_unfit(request) || request.access().await.is_err()
}

pub(super) async fn check(request: &Request, attempt: Attempt) -> Result<Option<Unfit>, Failure> {
    let access = match request.access().await {
        Ok(access) => access,
        Err(error) => {
            let (problem, status) = (error.to_string(), None);
            return port_only(request, attempt, Unfit { problem, status }).await;
        }
    };
    let (id, now) = (request.id(), Instant::now());
    let record = lock(&RECORDS).get(&id).cloned();
    let has_passed = matches!(record, Some(Record::Passed));
    let (since, is_due, known) = match record {
        Some(Record::Unproven {
            since,
            retry_at,
            unfit,
        }) => (since, now >= retry_at, unfit),
        _ => (now, true, None),
    };
    if let Some(unfit) = known.clone().filter(|_| !is_due) {
        let result = port_only(request, attempt, unfit).await;
        return result.inspect_err(|_| update(id, None));
    }
    // A plain server with one worker waits for more of a TLS greeting, and blocks other clients.
    let handshake_timeout = attempt.timeout + linger::TIMEOUT * u32::from(has_passed);
    let seen = Arc::default();
    let sent = super::send(
        request,
        access,
        attempt,
        handshake_timeout,
        Arc::clone(&seen),
    );
    let Err(failure) = sent.await else {
        update(id, Some(Record::Passed));
        return Ok(None);
    };
    let seen = lock(&seen).clone();
    if !seen.has_connected {
        update(id, None);
        return Err(failure);
    }
    // A status is judged at once, because it needs no further connection.
    let is_examined = is_due || failure.status.is_some();
    if has_passed || !is_examined {
        return Err(failure);
    }
    let problem = Box::pin(mismatch::find(request, &failure, &seen, attempt.timeout)).await;
    let status = failure.status;
    // A timeout does not disprove what an earlier attempt or trial found. The record stays due.
    if problem.is_none() && known.is_some() && failure.kind == FailureKind::Timeout {
        return Err(failure);
    }
    let is_cut = matches!(failure.kind, FailureKind::Reset | FailureKind::NotHttp);
    let unfit = problem.map(|problem| Unfit { problem, status });
    let unfit = unfit.or(known.filter(|known| is_cut && known.status.is_none()));
    let delay = (now - since).saturating_mul(BACKOFF_FACTOR);
    let record = Record::Unproven {
        since,
        retry_at: now + delay.clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY),
        unfit: unfit.clone(),
    };
    update(id, Some(record));
    unfit.map(Some).ok_or(failure)
}

async fn port_only(
    request: &Request,
    attempt: Attempt,
    unfit: Unfit,
) -> Result<Option<Unfit>, Failure> {
    let (host, port) = (
        request.url().host_str().unwrap_or_default(),
        request.endpoint().1,
    );
    let probe = Probe::Tcp(format!("{host}:{port}"), None);
    Box::pin(probe.run(attempt)).await.map(|()| Some(unfit))
}

/// Replaces or removes a record, unless the check has passed.
fn update(id: String, record: Option<Record>) {
    let mut all = lock(&RECORDS);
    if !matches!(all.get(&id), Some(Record::Passed)) {
        match record {
            Some(record) => all.insert(id, record),
            None => all.remove(&id),
        };
    }
}
