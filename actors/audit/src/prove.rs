//! Proofs that entries are in the log, in the C2SP `tlog-proof` format. A proof reveals only hashes
//! of the other entries.

use crate::error::AuditError;
use crate::export::EntryLine;
use crate::merkle::{MAX_PATH, Subtrees};
use crate::note::{FormatError, Note, decode_hash, decode_number, encode_hash, malformed};
use crate::{enrolment, voters};
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::{Digest, IncidentId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The name of the file format.
pub const FORMAT: &str = "hale.audit.proof";
/// Its version.
pub const VERSION: u32 = 1;
/// The maximum number of entries in the proof of one incident.
pub const MAX_ENTRIES: usize = 1000;
/// The largest proof file that is read, in bytes.
pub const MAX_PROOF_BYTES: usize = 64 << 20;
const TLOG_PROOF_HEADER: &str = "c2sp.org/tlog-proof@v1";

/// The inclusion proof of one leaf, with its checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlogProof {
    /// The leaf's index.
    pub index: u64,
    /// The sibling hashes, from the leaf upwards.
    pub path: Vec<Digest>,
    /// The checkpoint.
    pub note: Note,
}

impl fmt::Display for TlogProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{TLOG_PROOF_HEADER}\nindex {}", self.index)?;
        for hash in &self.path {
            writeln!(f, "{}", encode_hash(hash))?;
        }
        write!(f, "\n{}", self.note)
    }
}

impl FromStr for TlogProof {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        let (head, note) = text.split_once("\n\n").unwrap_or_default();
        let mut lines = head.split('\n');
        let header = lines.next();
        let index = lines.next().and_then(|l| l.strip_prefix("index "));
        let (Some(TLOG_PROOF_HEADER), Some(index)) = (header, index) else {
            return malformed(format!("expected {TLOG_PROOF_HEADER} and an index"));
        };
        let path = lines.take(MAX_PATH + 1).map(decode_hash);
        Ok(Self {
            index: decode_number(index)?,
            path: path.collect::<Result<_, _>>()?,
            note: note.parse()?,
        })
    }
}

/// An entry with its `tlog-proof`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proven {
    /// The entry.
    pub entry: EntryLine,
    /// A [`TlogProof`] as text.
    pub proof: String,
}

impl Proven {
    fn new(entry: &Entry, note: &Note, tree: &mut impl Subtrees) -> Result<Self, AuditError> {
        let proof = TlogProof {
            index: entry.index,
            path: tree.inclusion(entry.index, note.tree.size)?,
            note: note.clone(),
        };
        Ok(Self {
            entry: entry.try_into()?,
            proof: proof.to_string(),
        })
    }
}

/// A file that proves some entries to an auditor who has a trust file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proof {
    /// Always [`FORMAT`].
    pub format: String,
    /// Always [`VERSION`].
    pub version: u32,
    /// The incident of the entries; `None` in a compliance report.
    pub incident_id: Option<IncidentId>,
    /// The entries.
    pub entries: Vec<Proven>,
    /// The entries that registered their signers.
    pub enrolments: Vec<Proven>,
    /// The voter changes of the checkpoint's origin.
    pub changes: Vec<Proven>,
}

impl Proof {
    /// Proves `entries`, which are in ascending order, against `note`. `membership` has the log's
    /// [membership entries](is_membership) in order.
    ///
    /// # Errors
    /// Fails if the checkpoint does not cover an entry, or the tree cannot be read.
    pub fn new(
        incident_id: Option<IncidentId>,
        entries: &[Entry],
        membership: &[Entry],
        note: &Note,
        tree: &mut impl Subtrees,
    ) -> Result<Self, AuditError> {
        let signers: BTreeSet<_> = entries.iter().map(|e| e.signer).collect();
        let mut enrolments = BTreeMap::new();
        for entry in membership {
            let enrols = matches!(entry.kind, EntryKind::Enrolment | EntryKind::Recovery);
            let node = enrolment::node_of(&entry.body).filter(|n| enrols && signers.contains(n));
            if let Some(node) = node {
                enrolments.entry(node).or_insert(entry);
            }
        }
        let mut enrolments: Vec<_> = enrolments.into_values().collect();
        enrolments.sort_by_key(|e| e.index);
        let mut prove = |entry| Proven::new(entry, note, tree);
        Ok(Self {
            format: FORMAT.into(),
            version: VERSION,
            incident_id,
            entries: entries.iter().map(&mut prove).collect::<Result<_, _>>()?,
            enrolments: enrolments
                .into_iter()
                .map(prove)
                .collect::<Result<_, _>>()?,
            changes: changes(membership, note, tree)?,
        })
    }
}

/// Returns whether entries of a kind determine who may sign or cosign. Pruning keeps them.
pub fn is_membership(kind: EntryKind) -> bool {
    use EntryKind::{Enrolment, Handover, Recovery, Removal, Voters};
    matches!(kind, Enrolment | Removal | Recovery | Voters | Handover)
}

/// Proves each completed voter change that precedes `note` in its origin.
///
/// # Errors
/// Fails if a handover is malformed, or the tree cannot be read.
pub fn changes(
    membership: &[Entry],
    note: &Note,
    tree: &mut impl Subtrees,
) -> Result<Vec<Proven>, AuditError> {
    let (mut changes, mut proposal) = (vec![], None);
    for entry in membership.iter().take_while(|e| e.index < note.tree.size) {
        match entry.kind {
            EntryKind::Voters => proposal = Some(entry),
            EntryKind::Handover => {
                let handover = voters::handover_note(&entry.body).ok();
                let (Some(handover), Some(proposal)) = (handover, proposal.take()) else {
                    return Err(AuditError::BadHandover(entry.index));
                };
                if handover.origin == note.origin {
                    changes.push(Proven::new(proposal, &handover, tree)?);
                }
            }
            _ => {}
        }
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::note::tests::{TORCHWOOD, seven_leaves};

    #[test]
    fn a_proof_has_the_bytes_that_torchwood_accepts() {
        let proof = TlogProof {
            index: 5,
            path: seven_leaves().inclusion(5, 7).unwrap(),
            note: TORCHWOOD.parse().unwrap(),
        };
        let expected = format!(
            "c2sp.org/tlog-proof@v1\nindex 5\nSFM123z+yWXxX/dF/GJcQdXqJkaTaTAWWCj3PdS2iFQ=\n\
             vhV4G2KKKEFMHIoRuG24Qi+hBBIV/g18RJbSPNoeQUI=\n\
             l5nzB1F+9RfCIF35tndivzR1ayAJn7ffzOdrzr0nOy4=\n\n{TORCHWOOD}"
        );
        assert_eq!(proof.to_string(), expected);
        assert_eq!(expected.parse(), Ok(proof));
    }
}
