//! The part of the ledger's state that concerns people, and its rows.

use super::{Ledger, Row};
use hale_model::access::{Actor, Policy, User};
use hale_model::ledger::Answer;
use hale_model::{ApprovalId, Digest, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The setting that confines local tokens to their hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Confinement {
    /// The node that recovered the cluster since the setting was made.
    pub(super) except: Option<NodeId>,
}

/// Identifies a command that a token signed: the log size that it states, and its signature's hash.
pub(super) type ProofId = (u64, Digest);

#[derive(Debug, Clone, Default)]
pub(super) struct AccessState {
    /// Users and sessions, by token hash.
    pub(super) users: BTreeMap<Digest, User>,
    pub(super) policies: BTreeMap<String, Policy>,
    pub(super) confinement: Option<Confinement>,
    pub(super) tags: BTreeMap<NodeId, BTreeMap<String, String>>,
    /// The people who have approved each request.
    pub(super) votes: BTreeMap<ApprovalId, Vec<Actor>>,
    /// The responses to the latest commands that tokens signed, so that none is applied twice.
    pub(super) applied: BTreeMap<ProofId, Answer>,
}

/// The name of a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AccessRow {
    /// A user or session.
    User(Digest),
    /// An approval policy.
    Policy(String),
    /// The confinement of local tokens.
    Confinement,
    /// A node's tags.
    Tags(NodeId),
    /// The approvers of a request.
    Votes(ApprovalId),
    /// The response to a command that a token signed.
    Applied(u64, Digest),
}

#[derive(Serialize, Deserialize)]
pub(super) enum AccessContent {
    User(User),
    Policy(Policy),
    Confinement(Confinement),
    Tags(NodeId, BTreeMap<String, String>),
    Votes(ApprovalId, Vec<Actor>),
    Applied(ProofId, Answer),
}

impl AccessState {
    pub(super) fn rows(&self) -> impl Iterator<Item = AccessRow> {
        let users = self.users.keys().copied().map(AccessRow::User);
        users
            .chain(self.policies.keys().cloned().map(AccessRow::Policy))
            .chain([AccessRow::Confinement])
            .chain(self.tags.keys().copied().map(AccessRow::Tags))
            .chain(self.votes.keys().cloned().map(AccessRow::Votes))
            .chain(
                self.applied
                    .keys()
                    .map(|(size, hash)| AccessRow::Applied(*size, *hash)),
            )
    }

    pub(super) fn content(&self, row: &AccessRow) -> Option<AccessContent> {
        Some(match row {
            AccessRow::User(verifier) => AccessContent::User(self.users.get(verifier)?.clone()),
            AccessRow::Policy(name) => AccessContent::Policy(self.policies.get(name)?.clone()),
            AccessRow::Confinement => AccessContent::Confinement(self.confinement?),
            AccessRow::Tags(node) => AccessContent::Tags(*node, self.tags.get(node)?.clone()),
            AccessRow::Votes(id) => AccessContent::Votes(id.clone(), self.votes.get(id)?.clone()),
            AccessRow::Applied(size, hash) => {
                let id = (*size, *hash);
                AccessContent::Applied(id, self.applied.get(&id)?.clone())
            }
        })
    }

    pub(super) fn unload(&mut self, row: AccessRow) {
        match row {
            AccessRow::User(verifier) => _ = self.users.remove(&verifier),
            AccessRow::Policy(name) => _ = self.policies.remove(&name),
            AccessRow::Confinement => self.confinement = None,
            AccessRow::Tags(node) => _ = self.tags.remove(&node),
            AccessRow::Votes(id) => _ = self.votes.remove(&id),
            AccessRow::Applied(size, hash) => _ = self.applied.remove(&(size, hash)),
        }
    }

    pub(super) fn load(&mut self, content: AccessContent) {
        match content {
            AccessContent::User(user) => drop(self.users.insert(user.verifier, user)),
            AccessContent::Policy(policy) => {
                drop(self.policies.insert(policy.name.clone(), policy))
            }
            AccessContent::Confinement(confinement) => self.confinement = Some(confinement),
            AccessContent::Tags(node, tags) => drop(self.tags.insert(node, tags)),
            AccessContent::Votes(id, votes) => drop(self.votes.insert(id, votes)),
            AccessContent::Applied(id, answer) => drop(self.applied.insert(id, answer)),
        }
    }
}

impl Ledger {
    pub(super) fn touch(&mut self, row: AccessRow) {
        self.touched.insert(Row::Access(row));
    }
}
