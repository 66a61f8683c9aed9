//! Encodes the ledger's state as rows. The store holds one row per item, and a snapshot holds all
//! rows in order with a version and a checksum.

mod delta;
mod loading;

pub(crate) use delta::{Delta, Effects};

use super::access_state::{AccessContent, AccessRow};
use super::audit::Cosigning;
use super::outbox::{OutboxContent, OutboxRow};
use super::publications::Published;
use super::record::{Outcomes, Sightings};
use super::signals::{SignalContent, SignalRow};
use super::{Earned, Head, Ledger, RULES, Recent, StoredApproval, StoredToken};
use hale_model::ledger::{Budget, Lease, Note, Receipt, SharedLease, Waiting, Window};
use hale_model::notify::{Receiver, Silence};
use hale_model::planted::{self, Mistake};
use hale_model::{
    ApprovalId, Digest, Fence, HostName, NodeId, PlaybookName, ServiceName, TokenId, wire,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key of a row. Variants are append-only.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Row {
    /// The audit log's head, the last fencing token and the pause state.
    Head,
    /// A node on the roster.
    Node(NodeId),
    /// An open grant.
    Grant(Fence),
    /// An approval.
    Approval(ApprovalId),
    /// The outcomes of a playbook on a service.
    History(PlaybookName, Option<ServiceName>),
    /// A recent record, by its audit log index.
    Recent(u64),
    /// A join token.
    Token(TokenId),
    /// A removed node.
    Removed(NodeId),
    /// A queued execution, by its position.
    Wait(u64),
    /// A budget, by its name.
    Budget(String),
    /// A grant's charge to an hourly budget.
    Mark(String, Fence),
    /// A node's services.
    Services(NodeId),
    /// The rules in force.
    Rules,
    /// The node that restored the state from a backup.
    Restored,
    /// The outcomes of incidents for which a playbook did not run.
    Sightings(PlaybookName, Option<ServiceName>),
    /// A playbook's tracked version.
    Edition(PlaybookName),
    /// A shared lease.
    Look(Fence),
    /// A node's environment.
    Environment(NodeId),
    /// A playbook's history and level for a service, per environment.
    Earned(PlaybookName, Option<ServiceName>),
    /// A root-cause note, by its incidents' signature.
    Note(Digest),
    /// An open grant whose outcome will not be counted.
    Uncounted(Fence),
    /// A maintenance window, by its ID.
    Window(String),
    /// The cosigners and their latest checkpoint.
    Cosigning,
    /// An archive's receipt, by its first entry.
    Receipt(String, u64),
    /// A row of the users and policies.
    Access(AccessRow),
    /// A part of the outbox of notifications.
    Outbox(OutboxRow),
    /// A silence, by its ID.
    Silence(String),
    /// The notifiers of a node.
    Receivers(NodeId),
    /// A version of the published playbooks.
    Publication(u64),
    /// A published file, by its SHA-256.
    PublishedText(Digest),
    /// The name of a playbook that was published.
    PublishedName(PlaybookName),
    /// An incident about the cluster.
    FleetIncident(hale_model::IncidentId),
    /// A node that was stopped on purpose.
    Stopped(NodeId),
    /// A part of the signals from outside systems.
    Signals(SignalRow),
    /// A run of a rollout.
    Trial(Fence),
    /// A node's voter preference and expiry.
    Participation(NodeId),
    /// The terms of a join token.
    TokenTerms(TokenId),
    /// A join token with host patterns that grants a vote.
    VotingToken(TokenId),
    /// A node whose token granted no vote.
    Reserve(NodeId),
    /// A standing approval.
    Standing(ApprovalId),
    /// What ended the outage of an incident.
    Learned(hale_model::IncidentId),
}

/// An error in encoding or decoding the ledger's state.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The data is truncated or not a ledger state.
    #[error("the data is not a ledger state")]
    NotAState,
    /// The format version is unsupported.
    #[error(
        "the ledger state has version {0}, but this binary supports {VERSION}; use a newer binary"
    )]
    Version(u8),
    /// The rules version is unsupported.
    #[error(
        "the ledger uses rules version {0}, but this binary supports {RULES}; use a newer binary"
    )]
    Rules(u32),
    /// The checksum does not match.
    #[error("the ledger state does not match its checksum")]
    Checksum,
    /// A row cannot be decoded.
    #[error("cannot decode a row of the ledger state")]
    Row(#[source] wire::WireError),
    /// A row cannot be encoded.
    #[error("cannot encode a row of the ledger state")]
    Encode(#[source] wire::WireError),
}

/// A row and its new content, or `None` if it was deleted.
pub type Change = (Row, Option<Vec<u8>>);

/// The version of the rows and of the snapshot around them.
const VERSION: u8 = 1;
const MAGIC: [u8; 4] = *b"HLED";
const HEADER_BYTES: usize = 4 + 1 + 32;

/// A row's content. It is self-describing, so the store needs no schema.
#[derive(Serialize, Deserialize)]
enum Content {
    Head(Head),
    Node(NodeId, HostName),
    Grant(Lease),
    Approval(StoredApproval),
    History(PlaybookName, Option<ServiceName>, Outcomes),
    Recent(Recent),
    Token(StoredToken),
    Removed(NodeId, u64),
    Wait(Waiting),
    Budget(Budget),
    Mark(String, Fence),
    Services(NodeId, Vec<ServiceName>),
    Rules(u32),
    Restored(NodeId, HostName),
    Sightings(PlaybookName, Option<ServiceName>, Sightings),
    Edition(PlaybookName, Digest),
    Look(SharedLease),
    Environment(NodeId, String),
    Earned(PlaybookName, Option<ServiceName>, BTreeMap<String, Earned>),
    Note(Note),
    Uncounted(Fence),
    Window(Window),
    Cosigning(Cosigning),
    Receipt(Receipt),
    Access(AccessContent),
    Outbox(OutboxContent),
    Silence(Silence),
    Receivers(NodeId, BTreeSet<Receiver>),
    Publication(hale_model::ledger::Publication),
    PublishedText(String),
    PublishedName(PlaybookName),
    FleetIncident(hale_model::ledger::FleetIncident),
    Stopped(NodeId),
    Signals(SignalContent),
    Trial(Fence, super::rollout::Trial),
    Participation(NodeId, hale_model::ledger::Participation),
    TokenTerms(TokenId, hale_model::ledger::TokenTerms),
    VotingToken(TokenId),
    Reserve(NodeId),
    Standing(super::standing::Stored),
    Learned(hale_model::learned::LearnedFix),
}

impl Content {
    fn decode(bytes: &[u8]) -> Result<Self, StateError> {
        match wire::decode(bytes).map_err(StateError::Row)? {
            Self::Rules(version) if version > RULES => Err(StateError::Rules(version)),
            content => Ok(content),
        }
    }
}

impl Ledger {
    /// Returns the rows that changed since the last call.
    ///
    /// # Errors
    /// Fails if a row exceeds the size limit. The changes then remain pending.
    pub fn take_touched(&mut self) -> Result<Vec<Change>, StateError> {
        let rows: Result<Vec<_>, _> = self
            .touched
            .iter()
            .map(|row| Ok((row.clone(), self.content(row)?)))
            .collect();
        let rows = rows?;
        self.touched.clear();
        Ok(rows)
    }

    /// Returns all rows in order.
    ///
    /// # Errors
    /// Fails if a row exceeds the size limit.
    pub fn rows(&self) -> Result<Vec<(Row, Vec<u8>)>, StateError> {
        let published = &self.published;
        let mut names = vec![Row::Head];
        names.extend(self.roster.keys().map(|n| Row::Node(*n)));
        let grants = self.grants.values();
        let grants = grants.filter(|l| l.live || !planted::is(Mistake::PartialSnapshot));
        names.extend(grants.map(|l| Row::Grant(l.fence)));
        names.extend(self.approvals.keys().map(|a| Row::Approval(a.clone())));
        let outcomes = self.outcomes.keys().cloned();
        names.extend(outcomes.map(|(p, s)| Row::History(p, s)));
        names.extend(self.recent.keys().map(|n| Row::Recent(*n)));
        names.extend(self.tokens.keys().map(|t| Row::Token(t.clone())));
        names.extend(self.removed.keys().map(|n| Row::Removed(*n)));
        names.extend(self.waiting.keys().map(|p| Row::Wait(*p)));
        names.extend(self.budgets.keys().map(|b| Row::Budget(b.clone())));
        names.extend(self.marks().map(|(b, f)| Row::Mark(b.to_owned(), f)));
        names.extend(self.services.keys().map(|n| Row::Services(*n)));
        names.push(Row::Rules);
        names.push(Row::Restored);
        let sightings = self.sightings.keys().cloned();
        names.extend(sightings.map(|(p, s)| Row::Sightings(p, s)));
        names.extend(self.editions.keys().map(|p| Row::Edition(p.clone())));
        names.extend(self.shared_leases.keys().map(|f| Row::Look(*f)));
        names.extend(self.environments.keys().map(|n| Row::Environment(*n)));
        names.extend(self.earned.keys().cloned().map(|(p, s)| Row::Earned(p, s)));
        names.extend(self.notes.keys().map(|d| Row::Note(*d)));
        names.extend(self.uncounted.iter().map(|f| Row::Uncounted(*f)));
        names.extend(self.windows.keys().cloned().map(Row::Window));
        names.push(Row::Cosigning);
        let receipts = self.receipts.values().flat_map(BTreeMap::values);
        names.extend(receipts.map(|r| Row::Receipt(r.destination.clone(), r.first)));
        names.extend(self.access.rows().map(Row::Access));
        names.extend(self.outbox.rows().map(Row::Outbox));
        names.extend(self.silences.keys().cloned().map(Row::Silence));
        names.extend(self.receivers.keys().map(|n| Row::Receivers(*n)));
        names.extend(published.versions.keys().copied().map(Row::Publication));
        names.extend(published.texts.keys().copied().map(Row::PublishedText));
        names.extend(published.names.iter().cloned().map(Row::PublishedName));
        let incidents = self.fleet_incidents.iter();
        names.extend(incidents.map(|i| Row::FleetIncident(i.id.clone())));
        names.extend(self.stopped.iter().map(|n| Row::Stopped(*n)));
        names.extend(self.signals.rows().map(Row::Signals));
        names.extend(self.trials.keys().copied().map(Row::Trial));
        names.extend(self.participations.keys().copied().map(Row::Participation));
        names.extend(self.token_terms.keys().cloned().map(Row::TokenTerms));
        names.extend(self.voting_tokens.iter().cloned().map(Row::VotingToken));
        names.extend(self.reserves.iter().copied().map(Row::Reserve));
        names.extend(self.standing.keys().cloned().map(Row::Standing));
        names.extend(self.learned.keys().cloned().map(Row::Learned));
        let with_content = |row: Row| {
            let content = self.content(&row);
            content
                .map(|bytes| bytes.map(|bytes| (row, bytes)))
                .transpose()
        };
        names.into_iter().filter_map(with_content).collect()
    }

    fn content(&self, row: &Row) -> Result<Option<Vec<u8>>, StateError> {
        let Published {
            versions,
            texts,
            names,
        } = &self.published;
        let content = match row {
            Row::Access(row) => self.access.content(row).map(Content::Access),
            Row::Head => Some(Content::Head(self.head.clone())),
            Row::Node(n) => self.roster.get(n).map(|h| Content::Node(*n, h.clone())),
            Row::Grant(f) => self.grants.get(f).cloned().map(Content::Grant),
            Row::Approval(a) => self.approvals.get(a).cloned().map(Content::Approval),
            Row::History(p, s) => {
                let outcomes = self.outcomes.get(&(p.clone(), s.clone()));
                outcomes.map(|o| Content::History(p.clone(), s.clone(), *o))
            }
            Row::Recent(n) => self.recent.get(n).cloned().map(Content::Recent),
            Row::Token(t) => self.tokens.get(t).cloned().map(Content::Token),
            Row::TokenTerms(t) => {
                let terms = self.token_terms.get(t).cloned();
                terms.map(|terms| Content::TokenTerms(t.clone(), terms))
            }
            Row::VotingToken(t) => self.voting_tokens.get(t).cloned().map(Content::VotingToken),
            Row::Reserve(n) => self.reserves.get(n).copied().map(Content::Reserve),
            Row::Removed(n) => self.removed.get(n).map(|at| Content::Removed(*n, *at)),
            Row::Wait(p) => self.waiting.get(p).cloned().map(Content::Wait),
            Row::Budget(b) => self.budgets.get(b).cloned().map(Content::Budget),
            Row::Mark(b, f) => {
                let is_marked = self.marks.get(b).is_some_and(|fences| fences.contains(f));
                is_marked.then(|| Content::Mark(b.clone(), *f))
            }
            Row::Services(n) => {
                let services = self.services.get(n);
                services.map(|s| Content::Services(*n, s.clone()))
            }
            // The row is absent until a version is set, as in the original format.
            Row::Rules => (self.rules > 0).then_some(Content::Rules(self.rules)),
            Row::Restored => {
                let restored = self.restored.clone();
                restored.map(|(node, host)| Content::Restored(node, host))
            }
            Row::Sightings(p, s) => {
                let seen = self.sightings.get(&(p.clone(), s.clone()));
                seen.map(|seen| Content::Sightings(p.clone(), s.clone(), *seen))
            }
            Row::Edition(p) => {
                let digest = self.editions.get(p);
                digest.map(|d| Content::Edition(p.clone(), *d))
            }
            Row::Look(f) => self.shared_leases.get(f).cloned().map(Content::Look),
            Row::Environment(n) => {
                let environment = self.environments.get(n);
                environment.map(|e| Content::Environment(*n, e.clone()))
            }
            Row::Earned(p, s) => {
                let earned = self.earned.get(&(p.clone(), s.clone()));
                earned.map(|e| Content::Earned(p.clone(), s.clone(), e.clone()))
            }
            Row::Standing(id) => self.standing.get(id).cloned().map(Content::Standing),
            Row::Learned(id) => self.learned.get(id).cloned().map(Content::Learned),
            Row::Note(d) => self.notes.get(d).cloned().map(Content::Note),
            Row::Uncounted(f) => self.uncounted.get(f).copied().map(Content::Uncounted),
            Row::Outbox(row) => self.outbox.content(row).map(Content::Outbox),
            Row::Silence(id) => self.silences.get(id).cloned().map(Content::Silence),
            Row::Receivers(n) => (self.receivers.get(n)).map(|r| Content::Receivers(*n, r.clone())),
            Row::Window(id) => self.windows.get(id).cloned().map(Content::Window),
            Row::Publication(v) => versions.get(v).cloned().map(Content::Publication),
            Row::PublishedText(d) => texts.get(d).cloned().map(Content::PublishedText),
            Row::PublishedName(n) => names.get(n).cloned().map(Content::PublishedName),
            Row::FleetIncident(id) => {
                (self.fleet_incidents.get(id).cloned()).map(Content::FleetIncident)
            }
            Row::Stopped(node) => self.is_stopped(node).then_some(Content::Stopped(*node)),
            Row::Trial(f) => self.trials.get(f).map(|t| Content::Trial(*f, t.clone())),
            Row::Participation(n) => {
                (self.participations.get(n)).map(|p| Content::Participation(*n, *p))
            }
            Row::Signals(row) => self.signals.content(row).map(Content::Signals),
            // Without this row, a binary with older rules can still read the state.
            Row::Cosigning => Some(self.cosigning.clone())
                .filter(|c| *c != Cosigning::default())
                .map(Content::Cosigning),
            Row::Receipt(destination, first) => {
                let receipt = self.receipts.get(destination).and_then(|r| r.get(first));
                receipt.cloned().map(Content::Receipt)
            }
        };
        content
            .map(|c| wire::encode(&c).map_err(StateError::Encode))
            .transpose()
    }

    /// Builds a ledger from rows in any order.
    ///
    /// # Errors
    /// Fails if a row cannot be decoded.
    pub fn from_rows<B: AsRef<[u8]>>(
        rows: impl IntoIterator<Item = B>,
    ) -> Result<Self, StateError> {
        let mut ledger = Self::default();
        for bytes in rows {
            ledger.load(Content::decode(bytes.as_ref())?);
        }
        Ok(ledger)
    }

    /// Encodes the state deterministically as `"HLED" version(1) sha256(32) { len(4) row }*`. Audit
    /// log entries are not included.
    ///
    /// # Errors
    /// Fails if a row exceeds the size limit.
    pub fn encode(&self) -> Result<Vec<u8>, StateError> {
        let mut rows = vec![];
        for (_, row) in self.rows()? {
            rows.extend_from_slice(&(row.len() as u32).to_be_bytes());
            rows.extend_from_slice(&row);
        }
        let mut out = Vec::with_capacity(HEADER_BYTES + rows.len());
        out.extend_from_slice(&MAGIC);
        out.push(VERSION);
        out.extend_from_slice(Digest::of(&rows).as_bytes());
        out.extend_from_slice(&rows);
        Ok(out)
    }

    /// Decodes the output of [`Ledger::encode`].
    ///
    /// # Errors
    /// Fails if the data is malformed, damaged or of another version.
    pub fn decode(bytes: &[u8]) -> Result<Self, StateError> {
        let (head, mut rows) = bytes
            .split_at_checked(HEADER_BYTES)
            .ok_or(StateError::NotAState)?;
        if head[..4] != MAGIC {
            return Err(StateError::NotAState);
        }
        if head[4] != VERSION {
            return Err(StateError::Version(head[4]));
        }
        if Digest::of(rows).as_bytes() != &head[5..] {
            return Err(StateError::Checksum);
        }
        let mut found = vec![];
        while !rows.is_empty() {
            let (len, rest) = rows.split_first_chunk::<4>().ok_or(StateError::NotAState)?;
            let len = u32::from_be_bytes(*len) as usize;
            let (row, rest) = rest.split_at_checked(len).ok_or(StateError::NotAState)?;
            found.push(row);
            rows = rest;
        }
        Self::from_rows(found)
    }

    /// Returns all rows and clears the pending changes, for rewriting the whole store.
    ///
    /// # Errors
    /// Fails if a row exceeds the size limit.
    pub fn take_all(&mut self) -> Result<Vec<(Row, Vec<u8>)>, StateError> {
        self.touched = BTreeSet::new();
        self.rows()
    }
}
