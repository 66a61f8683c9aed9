//! The voters that cosign checkpoints, and how one set hands over to the next. The ledger and the
//! verifier follow the same [`Succession`].

use crate::merkle::Tree;
use crate::note::{FormatError, KeyType, Note, VerifierKey, is_name, malformed};
use hale_model::ledger::{EntryKind, Signed};
use hale_model::{Digest, HostName, Keypair, NodeId, Timestamp, canonical};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;

/// The largest voter set.
pub const MAX_VOTERS: usize = 9;

/// A member that cosigns checkpoints with its node key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Voter {
    /// Its host.
    pub host: HostName,
    /// Its key.
    pub node: NodeId,
}

/// The keys that sign a log's checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterSet {
    /// The name of the log. A recovery starts a new one.
    pub origin: String,
    /// The key that all voters share. Third-party verifiers require it; it proves little alone.
    pub log_key: NodeId,
    /// The voters.
    pub voters: Vec<Voter>,
}

/// The voters that cosigned a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endorsement {
    /// A majority of the set, or more.
    pub cosigners: Vec<Voter>,
    /// The latest time that a majority reaches, so a minority cannot postdate it.
    pub at: Timestamp,
}

impl VoterSet {
    /// Returns the first set of a new origin, which is named after its log key.
    pub fn founding(cluster: u64, log_key: NodeId, voters: Vec<Voter>) -> Self {
        Self {
            origin: format!("hale/{cluster:016x}/{}", log_key.short()),
            log_key,
            voters,
        }
    }

    /// Returns the size of a majority.
    pub fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns the voter with this key.
    pub fn voter(&self, node: &NodeId) -> Option<&Voter> {
        self.voters.iter().find(|v| v.node == *node)
    }

    /// Returns the log key as signature lines name it.
    pub fn log_verifier(&self) -> VerifierKey {
        VerifierKey {
            name: self.origin.clone(),
            kind: KeyType::Log,
            key: self.log_key,
        }
    }

    /// Returns a voter's key as signature lines name it.
    pub fn cosigner(&self, voter: &Voter) -> VerifierKey {
        VerifierKey {
            name: format!("{}/{}", self.origin, voter.host),
            kind: KeyType::Cosigner,
            key: voter.node,
        }
    }

    /// Returns whether both sets have the same origin, log key and voters, in any order.
    pub fn is_same(&self, other: &Self) -> bool {
        self.log_verifier() == other.log_verifier()
            && BTreeSet::from_iter(&self.voters) == BTreeSet::from_iter(&other.voters)
    }

    pub(crate) fn check(&self) -> Result<(), FormatError> {
        let hosts: BTreeSet<_> = self.voters.iter().map(|v| &v.host).collect();
        let nodes: BTreeSet<_> = self.voters.iter().map(|v| v.node).collect();
        let count = self.voters.len();
        if !(1..=MAX_VOTERS).contains(&count) || hosts.len() != count || nodes.len() != count {
            return malformed(format!("expected 1 to {MAX_VOTERS} distinct voters"));
        }
        if !is_name(&self.origin) {
            return malformed("the origin is malformed");
        }
        if !nodes.iter().chain([&self.log_key]).all(NodeId::is_usable) {
            return malformed("a key of the voter set is invalid or weak");
        }
        Ok(())
    }

    /// Checks that the log key and a majority of the voters signed a checkpoint.
    ///
    /// # Errors
    /// Fails if the origin differs, or a signature is missing or invalid.
    pub fn endorses(&self, note: &Note) -> Result<Endorsement, FormatError> {
        if note.origin != self.origin {
            let (found, expected) = (&note.origin, &self.origin);
            return malformed(format!("its origin is {found}, not {expected}"));
        }
        if self.log_verifier().signed(note)?.is_none() {
            return malformed("the log key did not sign it");
        }
        let (mut cosigners, mut times) = (vec![], vec![]);
        for voter in &self.voters {
            if let Some(time) = self.cosigner(voter).signed(note)? {
                cosigners.push(voter.clone());
                times.push(time);
            }
        }
        times.sort_unstable_by(|a, b| b.cmp(a));
        let Some(time) = times.get(self.quorum() - 1) else {
            let (found, all, needed) = (times.len(), self.voters.len(), self.quorum());
            return malformed(format!(
                "{found} of {all} voters cosigned it, but {needed} must"
            ));
        };
        let at = i64::try_from(time.saturating_mul(1000)).unwrap_or(i64::MAX);
        let at = Timestamp::from_millis(at);
        Ok(Endorsement { cosigners, at })
    }

    /// Signs the `voters` entry that proposes this set. `previous` is the last checkpoint of the
    /// origin that it replaces.
    pub fn propose(&self, previous: Option<&Ending>, at: Timestamp, key: &Keypair) -> Signed {
        let body = json!({
            "schema": "hale.voters.v1",
            "origin": self.origin,
            "log_key": self.log_key,
            "voters": self.voters,
            "previous": previous,
            "at": at,
        });
        signed(EntryKind::Voters, &body, key)
    }

    /// Reads the body of a `voters` entry.
    ///
    /// # Errors
    /// Fails if it is not a valid set.
    pub fn of(body: &[u8]) -> Result<Self, FormatError> {
        let set: Self = serde_json::from_slice(body).map_err(|e| FormatError(e.to_string()))?;
        set.check().map(|()| set)
    }
}

/// The last known checkpoint of an origin that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// The origin.
    pub origin: String,
    /// The number of entries.
    pub size: u64,
    /// Their root.
    pub root: Digest,
}

impl From<&Note> for Ending {
    fn from(note: &Note) -> Self {
        let Tree { size, root } = note.tree;
        let origin = note.origin.clone();
        Self { origin, size, root }
    }
}

/// Signs the `handover` entry for a checkpoint that ends with a proposal.
pub fn handover(note: &Note, at: Timestamp, key: &Keypair) -> Signed {
    let body = json!({ "schema": "hale.handover.v1", "checkpoint": note.to_string(), "at": at });
    signed(EntryKind::Handover, &body, key)
}

/// Reads the checkpoint in the body of a `handover` entry.
///
/// # Errors
/// Fails if there is none, or it is malformed.
pub fn handover_note(body: &[u8]) -> Result<Note, FormatError> {
    #[derive(Deserialize)]
    struct Body {
        checkpoint: String,
    }
    let body: Body = serde_json::from_slice(body).map_err(|e| FormatError(e.to_string()))?;
    body.checkpoint.parse()
}

fn signed(kind: EntryKind, body: &serde_json::Value, key: &Keypair) -> Signed {
    // Strings and integers always have a canonical form.
    Signed::new(kind, canonical::to_bytes(body).unwrap_or_default(), key)
}

/// A voter set with the index of the entry that proposed or activated it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placed {
    /// The set.
    pub set: VoterSet,
    /// The entry's index.
    pub entry: u64,
}

/// The active and the proposed voter set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// The set that endorses checkpoints.
    pub active: Option<Placed>,
    /// The set that waits for its handover.
    pub proposed: Option<Placed>,
}

/// The result of a handover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandedOver {
    /// Whether the new set starts an origin, so that no earlier voter vouches for it.
    pub starts_origin: bool,
    /// The new voters that cosigned.
    pub cosigners: Vec<Voter>,
}

impl Succession {
    /// Returns the active set if it has the same origin as `set`.
    pub fn predecessor(&self, set: &VoterSet) -> Option<&VoterSet> {
        let active = self.active.as_ref().map(|a| &a.set);
        active.filter(|a| a.origin == set.origin)
    }

    /// Applies the `voters` entry at `entry`.
    ///
    /// # Errors
    /// Fails if the set changes the log key of its origin.
    pub fn propose(&mut self, entry: u64, set: VoterSet) -> Result<(), FormatError> {
        if self
            .predecessor(&set)
            .is_some_and(|a| a.log_key != set.log_key)
        {
            return malformed("it changes the log key within one origin");
        }
        self.proposed = Some(Placed { set, entry });
        Ok(())
    }

    /// Applies the `handover` entry at `entry`. The caller checks the checkpoint's root.
    ///
    /// # Errors
    /// Fails unless the checkpoint ends with the proposal, and the old and the new set endorse it.
    pub fn hand_over(&mut self, entry: u64, note: &Note) -> Result<HandedOver, FormatError> {
        let Some(proposed) = &self.proposed else {
            return malformed("no voter set was proposed");
        };
        if note.tree.size.checked_sub(1) != Some(proposed.entry) {
            return malformed("its checkpoint does not end with the proposal");
        }
        let by = |who: &str, set: &VoterSet| {
            let refused = |e| FormatError(format!("the {who} voters do not endorse it: {e}"));
            set.endorses(note).map_err(refused)
        };
        let old = self.predecessor(&proposed.set);
        old.map(|old| by("previous", old)).transpose()?;
        let handed_over = HandedOver {
            starts_origin: old.is_none(),
            cosigners: by("proposed", &proposed.set)?.cosigners,
        };
        self.active = self.proposed.take().map(|p| Placed { entry, ..p });
        Ok(handed_over)
    }
}
