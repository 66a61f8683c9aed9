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
const WITHIN: Duration = Duration::from_secs(2);
/// Delay between two requests. Each request is a Raft log entry.
const AGAIN: Duration = Duration::from_millis(500);
/// Bounds the wait for the release, which lets the following run acquire its lease immediately.
const GIVEN_BACK_WITHIN: Duration = Duration::from_millis(500);

/// The outcome of a request for the shared lease.
pub(super) struct Looking {
    share: Share,
    id: ExecutionId,
    /// When the last request was sent. The leader starts the TTL later than this.
    asked: Instant,
}

/// Requests the shared lease.
pub(super) async fn begin(shared: &Arc<Shared>, incident: &Incident, id: &ExecutionId) -> Looking {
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
    let until = Instant::now() + WITHIN;
    loop {
        let asked = Instant::now();
        let left = until.saturating_duration_since(asked);
        let answer = shared
            .ledger_within(left, Command::Look(look.clone()))
            .await;
        let share = match answer {
            Ok(Answer::Granted { fence, .. }) => Share::Held(fence),
            Ok(Answer::Refused(why @ (Refusal::Held { .. } | Refusal::Queued { .. }))) => {
                if until.saturating_duration_since(Instant::now()) > AGAIN {
                    tracing::debug!(incident = %incident.id, "waiting for a shared lease: {why}");
                    tokio::time::sleep(AGAIN).await;
                    continue;
                }
                Share::Without(why.to_string())
            }
            Ok(Answer::Refused(why)) => Share::Without(why.to_string()),
            Ok(other) => Share::Without(format!("unexpected response from the ledger: {other:?}")),
            Err(why) => {
                // The lease may still be granted, and would then be left without an owner.
                give_back(shared, id);
                Share::Without(why.to_string())
            }
        };
        if let Share::Without(why) = &share {
            tracing::debug!(incident = %incident.id, "probing without a shared lease: {why}");
        }
        return Looking {
            share,
            id: id.clone(),
            asked,
        };
    }
}

/// Releases the lease, and returns whether it was held for the whole diagnosis.
pub(super) async fn end(shared: &Arc<Shared>, looking: Looking) -> Share {
    if let Share::Without(_) = looking.share {
        return looking.share;
    }
    let lasted = looking.asked.elapsed() < TTL;
    let given_back = give_back(shared, &looking.id);
    let _ = tokio::time::timeout(GIVEN_BACK_WITHIN, given_back).await;
    match lasted {
        true => looking.share,
        false => Share::Without("the shared lease expired during the probes".into()),
    }
}

/// Releases the lease in the background, ordered after the request for it. Retries until the ledger
/// responds or the lease has expired.
fn give_back(shared: &Arc<Shared>, id: &ExecutionId) -> tokio::task::JoinHandle<()> {
    let (shared, id) = (Arc::clone(shared), id.clone());
    tokio::spawn(async move {
        let (node, begun) = (shared.node(), Instant::now());
        while begun.elapsed() < TTL {
            let id = id.clone();
            match shared.ledger(Command::EndLook { node, id }).await {
                Ok(Answer::Done { .. }) => return,
                Ok(answer) => {
                    return tracing::debug!(
                        "shared lease not released; it will expire: {answer:?}"
                    );
                }
                Err(e) => tracing::debug!("failed to release the shared lease; retrying: {e}"),
            }
            tokio::time::sleep(AGAIN).await;
        }
    })
}
