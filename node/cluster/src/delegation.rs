//! Proves the caller of a forwarded request to the node that serves it, without the caller's token.

use super::Shared;
use super::remote::Request;
use hale_api::Problem;
use hale_model::access::{Caller, verifier_of};
use hale_model::wire::{self, WireError};
use hale_model::{Keypair, NodeId, Signature, Timestamp};
use hale_support::now;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The largest difference between the signer's clock and the server's.
const MAX_AGE: Duration = Duration::from_secs(300);

/// A request that the key of a user's token signed, for one sender and one receiver.
#[derive(Serialize, Deserialize)]
pub(super) struct Delegation {
    pub(super) request: Request,
    key: NodeId,
    at: Timestamp,
    signature: Signature,
}

fn signing_bytes(
    request: &Request,
    from: NodeId,
    to: NodeId,
    at: Timestamp,
) -> Result<Vec<u8>, WireError> {
    Ok([
        &b"hale-request-v1\0"[..],
        &wire::encode(&(request, from, to, at))?,
    ]
    .concat())
}

impl Delegation {
    pub(super) fn new(
        request: &Request,
        key: &Keypair,
        from: NodeId,
        to: NodeId,
    ) -> Result<Self, WireError> {
        let at = now();
        Ok(Self {
            signature: key.sign(&signing_bytes(request, from, to, at)?),
            request: request.clone(),
            key: key.node_id(),
            at,
        })
    }

    fn check(&self, from: NodeId, to: NodeId, now: Timestamp) -> Result<(), Problem> {
        let bytes = signing_bytes(&self.request, from, to, self.at);
        if !bytes.is_ok_and(|bytes| self.key.verify_strictly(&bytes, &self.signature).is_ok()) {
            return Err(Problem::forbidden(
                "the forwarded request has an invalid signature",
            ));
        }
        if now.since(self.at).max(self.at.since(now)) > MAX_AGE {
            return Err(Problem::refused(
                "cannot forward the request: the two nodes' clocks differ by more than 5 minutes",
                "correct the clocks, or send the request to that node directly",
            ));
        }
        Ok(())
    }

    /// Returns the caller, as the ledger knows them now.
    pub(super) async fn caller(&self, shared: &Shared, from: NodeId) -> Result<Caller, Problem> {
        self.check(from, shared.key.node_id(), now())?;
        let user = shared
            .consensus
            .read(|l| l.user(&verifier_of(&self.key)).cloned())
            .await?;
        let user = user.filter(|user| !user.is_expired(now()));
        let user =
            user.ok_or_else(|| Problem::forbidden("the token is unknown, revoked or expired"))?;
        Ok(Caller::user(&user, None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delegation_holds_only_for_its_request_nodes_and_time() {
        let [user, from, to, other] = [1, 2, 3, 4].map(|n| Keypair::from_seed(&[n; 32]));
        let [from, to, other] = [from, to, other].map(|key| key.node_id());
        let mut delegation = Delegation::new(&Request::get("/a"), &user, from, to).unwrap();
        let at = delegation.at;
        assert!(delegation.check(from, to, at).is_ok());
        assert!(
            delegation.check(other, to, at).is_err() && delegation.check(from, other, at).is_err()
        );
        assert!(delegation.check(from, to, at.plus(MAX_AGE * 2)).is_err());
        delegation.request = Request::get("/b");
        assert!(delegation.check(from, to, at).is_err());
    }
}
