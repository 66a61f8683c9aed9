//! Verifies a log without trusting its keeper, in memory that does not grow with it. The rule
//! numbers in this module are those of `docs/audit-format.md`.
//!
//! [`FileVerifier`] reads the bytes of any file that an auditor receives. [`Verifier`] takes the
//! entries of a whole log.

mod excerpt;
mod file;
mod leases;
mod members;
mod quorum;
mod report;

pub use file::FileVerifier;
pub use report::{
    Assurance, Basis, Check, Fault, MAX_FAULTS, OpenGrant, Place, RecoveryNote, Report, Scope,
};

use crate::checkpoint::Checkpoint;
use crate::claims::Claims;
use crate::log::Summary;
use crate::merkle::{self, Frontier, Tree};
use crate::trust::TrustFile;
use hale_model::chain::{Entry, signing_bytes};
use hale_model::crypto::CryptoError;
use hale_model::{Digest, NodeId, Timestamp};
use leases::Leases;
use members::Members;
use quorum::Quorum;
use rayon::prelude::*;
use std::collections::BTreeSet;

/// What the auditor trusts and requires. The default trusts the key that enrols itself in the first
/// entry, and accepts a log that only one signer vouches for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trust {
    /// The keys that are members before the first entry.
    pub keys: BTreeSet<NodeId>,
    /// The pinned voters.
    pub file: Option<TrustFile>,
    /// An earlier tree that the log must extend.
    pub since: Option<Tree>,
    /// Whether a majority of the voters must have cosigned every entry.
    pub require_quorum: bool,
    /// The earliest acceptable time of the last checkpoint.
    pub not_before: Option<Timestamp>,
}

impl Trust {
    /// Returns whether any option requires a quorum.
    pub fn needs_quorum(&self) -> bool {
        self.require_quorum || self.file.is_some() || self.not_before.is_some()
    }
}

/// An entry with the results of the checks that need no other entry, which run in parallel.
struct Prepared {
    entry: Entry,
    hash: Digest,
    leaf: Digest,
    signature: Result<(), CryptoError>,
    /// `None` for kinds that are not attributed to a host.
    claims: Option<Result<Claims, String>>,
}

impl Prepared {
    fn new(entry: Entry) -> Self {
        let bytes = entry.to_bytes();
        let signed = signing_bytes(entry.kind, &entry.body);
        Self {
            hash: Digest::of(&bytes),
            leaf: merkle::leaf(&bytes),
            signature: entry.signer.verify_as_openssl(&signed, &entry.signature),
            claims: Claims::apply_to(entry.kind).then(|| Claims::of(&entry.body)),
            entry,
        }
    }

    /// Checks rules 1 to 4, counts the entry, and returns its claims.
    fn check(
        &self,
        stated_hash: Option<Digest>,
        members: &Members,
        place: Place,
        report: &mut Report,
    ) -> Option<&Claims> {
        if let Some(stated) = stated_hash.filter(|stated| *stated != self.hash) {
            let hash = self.hash;
            let what = format!("the contents have hash {hash}, but the stated hash is {stated}");
            report.fault(place, Check::Chain, what);
        }
        match &self.signature {
            Ok(()) => report.signatures += 1,
            Err(e) => report.fault(place, Check::Signature, e.to_string()),
        }
        let claims = match self.claims.as_ref()? {
            Ok(claims) => claims,
            Err(what) => {
                report.fault(place, Check::Attribution, what.clone());
                return None;
            }
        };
        match members.attribute(&self.entry.signer, claims) {
            Ok(is_registered) => report.unregistered_hosts += u64::from(!is_registered),
            Err(what) => report.fault(place, Check::Attribution, what),
        }
        leases::check_fence(&self.entry, claims, place, report);
        Some(claims)
    }
}

/// Verifies the entries of a log in order, from the first.
#[derive(Debug)]
pub struct Verifier {
    members: Members,
    leases: Leases,
    quorum: Quorum,
    frontier: Frontier,
    report: Report,
}

impl Verifier {
    /// Creates a verifier that has read nothing.
    pub fn new(trust: Trust) -> Self {
        let mut this = Self {
            members: Members::new(&trust.keys),
            leases: Leases::default(),
            quorum: Quorum::new(trust),
            frontier: Frontier::default(),
            report: Report::new(Scope::Log),
        };
        let place = Place::default();
        this.quorum.reached(&this.frontier, place, &mut this.report);
        this
    }

    /// Returns the number of entries read.
    pub fn entries(&self) -> u64 {
        self.frontier.size()
    }

    /// Returns the number of faults found.
    pub fn faults(&self) -> u64 {
        self.report.fault_count
    }

    /// Verifies the next entry.
    pub fn entry(&mut self, entry: &Entry) {
        let place = Place::of_entry(entry.index);
        self.take(&Prepared::new(entry.clone()), None, place);
    }

    /// Verifies the next entries on all cores.
    pub fn batch(&mut self, entries: Vec<Entry>) {
        let prepared: Vec<_> = entries.into_par_iter().map(Prepared::new).collect();
        for one in &prepared {
            self.take(one, None, Place::of_entry(one.entry.index));
        }
    }

    /// Continues over pruned entries, of which only the membership entries can be verified.
    pub fn pruned(&mut self, summary: &Summary) {
        if summary.start != self.frontier {
            let what = "a summary of pruned entries does not continue the log".into();
            let place = Place::of_entry(summary.range().start);
            self.report.fault(place, Check::Chain, what);
        }
        let mut kept = summary.kept.iter().peekable();
        for (index, row) in summary.range().zip(&summary.rows) {
            match kept.next_if(|e| e.index == index) {
                Some(entry) => {
                    self.report.tip = entry.previous;
                    self.entry(entry);
                }
                None => {
                    self.frontier.push(row.leaf);
                    self.report.count(row.kind);
                }
            }
        }
        self.report.tip = summary.tip;
        self.leases.forget();
    }

    fn take(&mut self, prepared: &Prepared, stated_hash: Option<Digest>, place: Place) {
        let (entry, report) = (&prepared.entry, &mut self.report);
        let expected = self.frontier.size();
        if entry.index != expected {
            let what = format!("expected entry {expected}, found entry {}", entry.index);
            report.fault(place, Check::Chain, what);
        }
        if entry.previous != report.tip {
            let what = format!(
                "the previous hash is {}, but the previous entry has hash {}",
                entry.previous, report.tip
            );
            report.fault(place, Check::Chain, what);
        }
        let claims = prepared.check(stated_hash, &self.members, place, report);
        if prepared.signature.is_ok() {
            self.members.take(entry, expected == 0, place, report);
        }
        self.leases.take(entry, claims, place, report);
        report.tip = prepared.hash;
        report.count(entry.kind);
        self.frontier.push(prepared.leaf);
        self.quorum.take(entry, &self.frontier, place, report);
    }

    /// Verifies the exporting node's statement against the entries read (rule 11).
    pub fn checkpoint(&mut self, checkpoint: &Checkpoint) {
        self.checkpoint_at(checkpoint, Place::default());
    }

    fn checkpoint_at(&mut self, c: &Checkpoint, place: Place) {
        let report = &mut self.report;
        if let Err(e) = c.verify() {
            report.fault(place, Check::Checkpoint, format!("invalid checkpoint: {e}"));
        }
        if let Err(signer) = self.members.check(&c.signer) {
            let what = format!("the checkpoint is signed by {signer}");
            report.fault(place, Check::Roster, what);
        }
        let (size, read) = (c.size, self.frontier.size());
        if size != read {
            let what = format!("the checkpoint covers {size} entries, but {read} are present");
            report.fault(place, Check::Checkpoint, what);
        } else if c.root != self.frontier.root() || c.tip != report.tip {
            let what = "the checkpoint does not match these entries".to_owned();
            report.fault(place, Check::Checkpoint, what);
        }
        report.checkpoint = Some(c.clone());
    }

    /// Verifies a cosigned checkpoint that ends with the last entry read.
    pub fn note(&mut self, text: &str) {
        self.note_at(text, None, Place::default());
    }

    fn note_at(&mut self, text: &str, consistency: Option<&[Digest]>, place: Place) {
        let tree = self.frontier.tree();
        self.quorum
            .note(text, consistency, tree, place, &mut self.report);
    }

    /// Makes the checks that need the whole log, and returns the result.
    pub fn finish(mut self) -> Report {
        self.quorum.finish(self.frontier.size(), &mut self.report);
        self.report.root = self.frontier.root();
        self.report.roster = self.members.keys();
        self.report.open_grants = self.leases.into_open();
        self.report
    }
}

#[cfg(test)]
mod forgery_tests;
#[cfg(test)]
mod tests;
