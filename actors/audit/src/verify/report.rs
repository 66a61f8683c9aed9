//! The result of a verification: the faults, and who vouches for the rest.

use crate::checkpoint::Checkpoint;
use crate::recovery::Cause;
use hale_model::ledger::EntryKind;
use hale_model::{Digest, HostName, IncidentId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The maximum number of faults that are listed; the rest are counted.
pub const MAX_FAULTS: usize = 100;

/// The location of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Place {
    /// The line of the file, from 1.
    pub line: Option<u64>,
    /// The zero-based byte offset in the file.
    pub offset: Option<u64>,
    /// The entry's index.
    pub entry: Option<u64>,
}

impl Place {
    /// Returns the place of an entry that was not read from a file.
    pub fn of_entry(index: u64) -> Self {
        Self {
            entry: Some(index),
            ..Self::default()
        }
    }
}

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The location.
    #[serde(flatten)]
    pub place: Place,
    /// The check.
    pub check: Check,
    /// The cause.
    pub what: String,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = self.place;
        let parts = [
            ("line", place.line),
            ("entry", place.entry),
            ("byte", place.offset),
        ];
        let parts: Vec<_> = parts
            .into_iter()
            .filter_map(|(name, n)| Some(format!("{name} {}", n?)))
            .collect();
        match parts.is_empty() {
            true => f.write_str(&self.what),
            false => write!(f, "{}: {}", parts.join(", "), self.what),
        }
    }
}

/// A group of checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// The file is in its one valid form.
    Form,
    /// Each entry has the next index and the previous entry's hash.
    Chain,
    /// Each signature is valid.
    Signature,
    /// Each signer is a member.
    Roster,
    /// Each lease is closed at most once, after it was granted.
    Grants,
    /// The checkpoint matches the entries.
    Checkpoint,
    /// An entry about a host is signed by that host.
    Attribution,
    /// The voters cosigned the checkpoint and each of their changes.
    Quorum,
    /// The log extends an earlier checkpoint.
    Since,
    /// No archived object was overwritten, deleted or left unlocked.
    Archive,
}

/// The part of a log that a file contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// Every entry up to some point.
    Log,
    /// The same, as archive segments.
    Archive,
    /// Entries selected by a filter.
    Extract,
    /// The entries of one incident or report.
    Proof,
}

/// Who vouches that no entry was changed, removed or added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Basis {
    /// A single node, for at least the last entries.
    #[default]
    OneSigner,
    /// A majority of the voters that the file itself lists.
    ListedVoters,
    /// A majority of the trust file's voters, or of their successors.
    PinnedVoters,
}

/// The trust on which a verification rests.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Assurance {
    /// The basis of trust.
    pub basis: Basis,
    /// The origin of the last cosigned checkpoint.
    pub origin: Option<String>,
    /// The number of entries that it covers.
    pub cosigned_entries: u64,
    /// The voters that cosigned it.
    pub cosigners: Vec<HostName>,
    /// The size of their set.
    pub voters: usize,
    /// The trust file's outside witnesses that cosigned it.
    pub witnesses: Vec<String>,
    /// The time at which a majority attested it.
    pub at: Option<Timestamp>,
    /// The number of voter changes followed, after the pin if there is one.
    pub voter_changes: u64,
    /// The size of the smallest voter set from the pin on.
    pub fewest_voters: Option<usize>,
    /// The entries that start an origin after the first; at most [`MAX_FAULTS`].
    pub new_origins: Vec<u64>,
    /// The log's size when the trust file was written, if the file is older than that.
    pub pinned_later: Option<u64>,
}

/// A lease that no record closes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenGrant {
    /// Its fencing token.
    pub fence: u64,
    /// The index of its intent.
    pub entry: u64,
    /// Its holder.
    pub node: NodeId,
    /// The incident that the intent names.
    pub incident: Option<String>,
}

/// A point at which the log continued from one node's copy. Entries that only other nodes had are
/// lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryNote {
    /// The index of the recovery entry.
    pub entry: u64,
    /// The node whose copy was used.
    pub node: NodeId,
    /// Its host.
    pub host: HostName,
    /// The reason.
    pub cause: Cause,
    /// The number of keys removed.
    pub lost: u64,
    /// Whether the node was a member before.
    pub vouched: bool,
    /// The time, by that node's clock.
    pub at: Timestamp,
}

/// The result of a verification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The kind of file.
    pub scope: Scope,
    /// The incident of a proof.
    pub incident: Option<IncidentId>,
    /// The number of entries read.
    pub entries: u64,
    /// Their number by kind.
    pub kinds: BTreeMap<String, u64>,
    /// The number of valid signatures.
    pub signatures: u64,
    /// The Merkle root of the entries, or of the checkpoint that includes them.
    pub root: Digest,
    /// The last entry's hash.
    pub tip: Digest,
    /// The members at the end.
    pub roster: BTreeSet<NodeId>,
    /// The exporting node's statement.
    pub checkpoint: Option<Checkpoint>,
    /// Who vouches for the entries.
    pub assurance: Assurance,
    /// The number of entries about a host name that no member had.
    pub unregistered_hosts: u64,
    /// The leases that are still open.
    pub open_grants: Vec<OpenGrant>,
    /// The first [`MAX_FAULTS`] recoveries and restores.
    pub recoveries: Vec<RecoveryNote>,
    /// The number of faults.
    pub fault_count: u64,
    /// The checks that failed.
    pub failed: BTreeSet<Check>,
    /// The first [`MAX_FAULTS`] faults.
    pub faults: Vec<Fault>,
}

impl Report {
    pub(super) fn new(scope: Scope) -> Self {
        Self {
            scope,
            incident: None,
            entries: 0,
            kinds: BTreeMap::new(),
            signatures: 0,
            root: Digest::ZERO,
            tip: Digest::ZERO,
            roster: BTreeSet::new(),
            checkpoint: None,
            assurance: Assurance::default(),
            unregistered_hosts: 0,
            open_grants: vec![],
            recoveries: vec![],
            fault_count: 0,
            failed: BTreeSet::new(),
            faults: vec![],
        }
    }

    /// Returns whether every check passed.
    pub fn is_sound(&self) -> bool {
        self.fault_count == 0
    }

    /// Returns whether one check passed.
    pub fn passes(&self, check: Check) -> bool {
        !self.failed.contains(&check)
    }

    /// Records a fault.
    pub fn fault(&mut self, place: Place, check: Check, what: String) {
        self.fault_count += 1;
        self.failed.insert(check);
        if self.faults.len() < MAX_FAULTS {
            self.faults.push(Fault { place, check, what });
        }
    }

    pub(super) fn count(&mut self, kind: EntryKind) {
        self.entries += 1;
        match self.kinds.get_mut(kind.as_str()) {
            Some(count) => *count += 1,
            None => drop(self.kinds.insert(kind.as_str().to_owned(), 1)),
        }
    }
}
