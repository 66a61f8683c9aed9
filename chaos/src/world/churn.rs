//! Hosts that are terminated in the middle of their runs, and new nodes that take their names.
//!
//! The ledger's replacement and the leader's closing of orphaned grants are the real ones. The new
//! node inherits the Raft log, like a learner that has caught up; `seats` simulates voter changes.

use super::{Due, World};
use crate::event::What;
use hale_audit::{abandoned, enrolment, removal};
use hale_model::ledger::{Command, Disposition, EntryKind, Replacement, Signed};
use hale_model::{Digest, Fence, HostName, Keypair, OutcomeStatus, TokenId, canonical};
use serde_json::json;

const TOKEN: &str = "tok_image";
const TOKEN_TTL_MS: u64 = 365 * 86_400_000;
const JOIN_RETRY_MS: u64 = 2_000;

impl World {
    /// Returns the command that creates a lasting join token.
    pub(super) fn create_token(&self) -> Option<Command> {
        let terms = json!({"hosts": ["host-*"], "may_replace": true});
        let body = canonical::to_bytes(&terms).ok()?;
        Some(Command::CreateToken {
            id: TokenId::new(TOKEN).ok()?,
            verifier: Digest::ZERO,
            uses: 100_000,
            ttl_ms: TOKEN_TTL_MS,
            by: "operator".into(),
            expires_at_ms: self.wall(0).as_millis() + TOKEN_TTL_MS as i64,
            entry: Signed::new(EntryKind::Token, body, &self.hosts[0].key),
        })
    }

    /// Destroys a host's node, unless a replacement would then lack a quorum.
    pub(super) fn terminate(&mut self, host: usize) {
        let remaining = self.hosts.iter().filter(|h| h.successor.is_none()).count();
        if remaining <= self.majority() || self.hosts[host].successor.is_some() {
            return;
        }
        self.crash(host);
        // Its shared leases may end with its removal, before their TTL.
        let node = self.hosts[host].key.node_id();
        self.emit(What::Terminated { node });
        let mut secret = [1; 32];
        secret[..8].copy_from_slice(&self.rng.bits().to_be_bytes());
        let at = &mut self.hosts[host];
        at.successor = Some(Keypair::from_seed(&secret));
        at.journal.clear();
        at.outbox.clear();
    }

    /// Proposes that a host's next node take its name, until that has happened.
    pub(super) fn join(&mut self, host: usize) {
        if self.hosts[host].successor.is_none() {
            return;
        }
        self.after(JOIN_RETRY_MS, Due::Join(host));
        if let Some(leader) = self.working_leader()
            && let Some(replacement) = self.replacement(host, leader)
        {
            self.write(leader, Some(Command::Replace(Box::new(replacement))));
        }
    }

    fn replacement(&self, host: usize, via: usize) -> Option<Replacement> {
        let (at, signer) = (&self.hosts[host], &self.hosts[via].key);
        let (node, old) = (at.successor.as_ref()?.node_id(), at.key.node_id());
        Some(Replacement {
            token: TokenId::new(TOKEN).ok()?,
            node,
            host: at.name.clone(),
            entry: enrolment::sign(node, &at.name, signer),
            old,
            removal: removal::sign(old, &at.name, TOKEN, "replaced", self.wall(via), signer),
        })
    }

    /// Starts the node to which the ledger has given a name.
    pub(super) fn replaced(&mut self, name: &HostName) {
        let Some(host) = self.hosts.iter().position(|h| h.name == *name) else {
            return;
        };
        let Some(key) = self.hosts[host].successor.take() else {
            let error = format!("the ledger removed {name}, which was not terminated");
            return self.emit(What::Failed { error });
        };
        self.hosts[host].key = key;
        let fault = format!("a new node has replaced host {host}");
        self.emit(What::Fault { fault });
        self.restart(host);
    }

    /// Returns the command with which a leader closes the grant of a removed node.
    pub(super) fn abandon(&self, leader: usize, fence: Fence) -> Option<Command> {
        let at = &self.hosts[leader];
        let lease = at.replica.ledger.lease(fence)?;
        Some(Command::Close {
            fence,
            holder: lease.holder,
            disposition: Disposition::Abandoned,
            outcome: OutcomeStatus::Abandoned,
            entry: abandoned::sign(lease, "replaced", self.wall(leader), &at.key),
        })
    }
}
