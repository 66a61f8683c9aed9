//! The record of a grant that its node can no longer close, built from the lease alone.

use hale_model::ledger::{EntryKind, Lease, Signed};
use hale_model::{Keypair, Timestamp, canonical};
use serde_json::json;

/// The schema of the entry's body.
pub const ABANDONED_SCHEMA: &str = "hale.abandoned.v1";

/// Signs the closing record of another node's grant.
pub fn sign(lease: &Lease, reason: &str, at: Timestamp, key: &Keypair) -> Signed {
    let body = json!({
        "schema": ABANDONED_SCHEMA,
        "execution": lease.execution,
        "fence": lease.fence,
        "node": lease.holder,
        "playbook": lease.playbook,
        "reason": reason,
        "at": at,
        "audit_metadata": { "fence": lease.fence },
    });
    // Serializing strings and an integer cannot fail.
    let body = canonical::to_bytes(&body).unwrap_or_default();
    Signed::new(EntryKind::Record, body, key)
}
