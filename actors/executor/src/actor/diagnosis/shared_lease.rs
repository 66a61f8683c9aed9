//! The shared lease under which probes run. It admits other probes and excludes remediation in the
//! same scope. It is short and expires by itself. If it is not granted in time, the probes run
//! without it, so a node without quorum can still diagnose, although it cannot act.

use super::super::shared::Shared;
use hale_model::ledger::{Answer, Command, Look, Refusal, Scope};
use hale_model::{ExecutionId, Incident, Share};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longer than all probes together may take.
const TTL: Duration = Duration::from_secs(15);
/// Bounds the wait for the lease when the ledger does not respond or a run holds the scope. Probe
/// results obtained during another run are unreliable.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between two requests. Each request is a Raft log entry.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Bounds the wait for the release, which lets the following run acquire its lease immediately.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

/// The outcome of a request for the shared lease.
pub(super) struct SharedLease {
    share: Share,
    id: ExecutionId,
    /// When the last request was sent. The leader starts the TTL later than this.
    requested_at: Instant,
}

/// Requests the shared lease.
pub(super) async fn acquire(
    shared: &Arc<Shared>,
    incident: &Incident,
    id: &ExecutionId,
) -> SharedLease {
    let host = incident.host.clone();
    let look = Look {
        scope: match &incident.service {
            Some(service) => Scope::Service(host, service.clone()),
            None => Scope::Host(host),
        },
        node: shared.node(),
        ttl_ms: TTL.as_millis() as u64,
        id: id.clone(),
    };
    let until = Instant::now() + ACQUIRE_TIMEOUT;
    loop {
        let requested_at = Instant::now();
        let left = until.saturating_duration_since(requested_at);
        let response = shared
            .ledger_within(left, Command::Look(look.clone()))
            .await;
        let share = match response {
            Ok(Answer::Granted { fence, .. }) => Share::Held(fence),
            Ok(Answer::Refused(why @ (Refusal::Held { .. } | Refusal::Queued { .. }))) => {
                if until.saturating_duration_since(Instant::now()) > RETRY_DELAY {
                    tracing::debug!(incident = %incident.id, "waiting for a shared lease: {why}");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                Share::Without(why.to_string())
            }
            Ok(Answer::Refused(why)) => Share::Without(why.to_string()),
            Ok(other) => Share::Without(format!("unexpected response from the ledger: {other:?}")),
            Err(why) => {
                // The lease may still be granted, and would then be left without an owner.
                spawn_release(shared, id);
                Share::Without(why.to_string())
            }
        };
        if let Share::Without(why) = &share {
            tracing::debug!(incident = %incident.id, "probing without a shared lease: {why}");
        }
        return SharedLease {
            share,
            id: id.clone(),
            requested_at,
        };
    }
}

/// Releases the lease, and returns whether it was held for the whole diagnosis.
pub(super) async fn release(shared: &Arc<Shared>, lease: SharedLease) -> Share {
    if let Share::Without(_) = lease.share {
        return lease.share;
    }
    let lasted = lease.requested_at.elapsed() < TTL;
    let released = spawn_release(shared, &lease.id);
    let _ = tokio::time::timeout(RELEASE_TIMEOUT, released).await;
    match lasted {
        true => lease.share,
        false => Share::Without("the shared lease expired during the probes".into()),
    }
}

/// Releases the lease in the background, ordered after the request for it. Retries until the ledger
/// responds or the lease has expired.
fn spawn_release(shared: &Arc<Shared>, id: &ExecutionId) -> tokio::task::JoinHandle<()> {
    let (shared, id) = (Arc::clone(shared), id.clone());
    tokio::spawn(async move {
        let (node, started) = (shared.node(), Instant::now());
        while started.elapsed() < TTL {
            let id = id.clone();
            match shared.ledger(Command::EndLook { node, id }).await {
                Ok(Answer::Done { .. }) => return,
                Ok(response) => {
                    return tracing::debug!(
                        "shared lease not released; it will expire: {response:?}"
                    );
                }
                Err(e) => tracing::debug!("failed to release the shared lease; retrying: {e}"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    })
}
