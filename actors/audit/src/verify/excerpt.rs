//! Verifies proofs and extracts, whose entries are tied to a checkpoint by inclusion proofs
//! (rules 17 to 20).

use super::{Check, Leases, Members, Place, Prepared, Quorum, Report, Scope, Trust};
use crate::claims::Claims;
use crate::merkle::{self, Tree};
use crate::note::{FormatError, Note, malformed};
use crate::prove::{self, Proof, Proven, TlogProof};
use hale_model::Digest;
use hale_model::ledger::EntryKind;
use std::collections::BTreeSet;

/// Verifies some entries of a log against one checkpoint.
#[derive(Debug)]
pub(super) struct Excerpt {
    quorum: Quorum,
    members: Members,
    leases: Leases,
    /// The checkpoint's tree, if there is one.
    tree: Option<Tree>,
    last_index: Option<u64>,
    pub(super) report: Report,
}

/// Checks an entry of a proof by itself, and returns it with its checkpoint.
fn open(proven: &Proven) -> Result<(Prepared, TlogProof), FormatError> {
    let proof: TlogProof = proven.proof.parse()?;
    let prepared = Prepared::new(proven.entry.clone().into());
    let Tree { size, root } = proof.note.tree;
    if proven.entry.inclusion.is_some() || prepared.hash != proven.entry.hash {
        return malformed("the contents do not match the stated hash");
    }
    if let Err(e) = &prepared.signature {
        return malformed(e.to_string());
    }
    if proof.index != prepared.entry.index
        || !merkle::includes(prepared.leaf, proof.index, size, &proof.path, &root)
    {
        return malformed("it is not included in its checkpoint");
    }
    Ok((prepared, proof))
}

impl Excerpt {
    /// Follows the voter changes and verifies the checkpoint.
    pub(super) fn new(scope: Scope, trust: Trust, changes: &[Proven], note: Option<&str>) -> Self {
        let mut report = Report::new(scope);
        let mut this = Self {
            quorum: Quorum::for_excerpt(trust, &mut report),
            members: Members::default(),
            leases: Leases::default(),
            tree: None,
            last_index: None,
            report,
        };
        this.leases.forget();
        for change in changes {
            if let Err(e) = this.follow(change) {
                let place = Place::of_entry(change.entry.index);
                this.report
                    .fault(place, Check::Quorum, format!("voter change: {e}"));
            }
        }
        this.last_index = None;
        let endorsed = note.map(|text| {
            let note: Note = text.parse()?;
            this.tree = Some(note.tree);
            this.quorum.endorse(note, &mut this.report)
        });
        if let Some(Err(e)) = endorsed {
            let what = format!("cosigned checkpoint: {e}");
            this.report.fault(Place::default(), Check::Quorum, what);
        }
        this
    }

    fn follow(&mut self, change: &Proven) -> Result<(), FormatError> {
        let (Prepared { entry, .. }, proof) = open(change)?;
        let is_last = proof.note.tree.size - 1 == entry.index;
        if entry.kind != EntryKind::Voters || !is_last || !self.ascends(entry.index) {
            return malformed("it is not the next proposal with the checkpoint of its handover");
        }
        if self.quorum.is_after_pin(entry.index) == Some(false) {
            return Ok(());
        }
        self.quorum.propose(&entry.body, proof.note.tree)?;
        match self
            .quorum
            .hand_over(entry.index, &proof.note, &mut self.report)?
        {
            true => malformed("it starts a second origin"),
            false => Ok(()),
        }
    }

    fn ascends(&mut self, index: u64) -> bool {
        self.last_index
            .replace(index)
            .is_none_or(|last| last < index)
    }

    /// Verifies the next entry with its inclusion proof.
    pub(super) fn take(
        &mut self,
        prepared: &Prepared,
        stated_hash: Digest,
        path: Option<&[Digest]>,
        place: Place,
    ) {
        let index = prepared.entry.index;
        if !self.ascends(index) {
            self.report
                .fault(place, Check::Form, "the entry is out of order".into());
        }
        let report = &mut self.report;
        let claims = prepared.check(Some(stated_hash), &self.members, place, report);
        self.leases.take(&prepared.entry, claims, place, report);
        let includes = |(tree, path): (Tree, _)| {
            merkle::includes(prepared.leaf, index, tree.size, path, &tree.root)
        };
        if !self.tree.zip(path).is_some_and(includes) {
            let what = "the entry is not included in the cosigned checkpoint".into();
            report.fault(place, Check::Checkpoint, what);
        }
        report.count(prepared.entry.kind);
        report.tip = prepared.hash;
    }

    pub(super) fn finish(mut self) -> Report {
        let size = self.tree.map_or(0, |tree| tree.size);
        self.quorum.finish(size, &mut self.report);
        self.report.root = self.tree.map_or(Digest::ZERO, |tree| tree.root);
        self.report.roster = self.members.keys();
        if self.report.scope == Scope::Extract {
            // An extract has no enrolments to compare host names with.
            self.report.unregistered_hosts = 0;
        }
        self.report
    }
}

/// Verifies the bytes of a proof file.
pub(super) fn verify_proof(bytes: &[u8], trust: Trust) -> Report {
    let read = serde_json::from_slice::<Proof>(bytes).map_err(|e| e.to_string());
    let read = read.and_then(|proof| match &proof.entries[..] {
        _ if proof.format != prove::FORMAT || proof.version != prove::VERSION => {
            Err("its format or version is unknown".into())
        }
        [] => Err("it has no entries".into()),
        [first, ..] => {
            let note = first.proof.parse::<TlogProof>().map_err(|e| e.0)?.note;
            Ok((proof, note))
        }
    });
    let (proof, note) = match read {
        Ok(read) => read,
        Err(cause) => {
            let mut report = Report::new(Scope::Proof);
            let what = format!("the file is not an export, an extract or a proof: {cause}");
            report.fault(Place::default(), Check::Form, what);
            return report;
        }
    };
    let mut excerpt = Excerpt::new(Scope::Proof, trust, &proof.changes, Some(&note.to_string()));
    for enrolment in &proof.enrolments {
        if let Err(e) = enrol(&mut excerpt, enrolment, &note) {
            let place = Place::of_entry(enrolment.entry.index);
            excerpt
                .report
                .fault(place, Check::Roster, format!("enrolment: {e}"));
        }
    }
    excerpt.last_index = None;
    let mut subject = proof.incident_id.as_ref().map(|id| Subject {
        incident: id.to_string(),
        ..Subject::default()
    });
    for proven in &proof.entries {
        take_proven(&mut excerpt, proven, &note, subject.as_mut());
    }
    excerpt.report.incident = proof.incident_id;
    excerpt.finish()
}

fn enrol(excerpt: &mut Excerpt, proven: &Proven, note: &Note) -> Result<(), FormatError> {
    let (Prepared { entry, .. }, proof) = open(proven)?;
    let enrols = matches!(entry.kind, EntryKind::Enrolment | EntryKind::Recovery);
    if !enrols || proof.note != *note || !excerpt.ascends(entry.index) {
        return malformed("it is not the next enrolment under the proof's checkpoint");
    }
    excerpt.members.enrol(&entry.body).map_err(FormatError)
}

fn take_proven(excerpt: &mut Excerpt, proven: &Proven, note: &Note, subject: Option<&mut Subject>) {
    let place = Place::of_entry(proven.entry.index);
    let prepared = Prepared::new(proven.entry.clone().into());
    let proof = proven.proof.parse::<TlogProof>().ok();
    let is_own = |p: &TlogProof| p.index == proven.entry.index && p.note == *note;
    let path = proof
        .filter(|p| is_own(p) && proven.entry.inclusion.is_none())
        .map(|p| p.path);
    excerpt.take(&prepared, proven.entry.hash, path.as_deref(), place);
    if let Err(who) = excerpt.members.check(&prepared.entry.signer) {
        excerpt
            .report
            .fault(place, Check::Roster, format!("signed by {who}"));
    }
    if subject.is_some_and(|subject| !subject.includes(&prepared)) {
        let what = "the entry does not belong to the proof's incident".into();
        excerpt.report.fault(place, Check::Attribution, what);
    }
}

/// An incident with the leases and approval requests that its entries have named so far.
#[derive(Default)]
struct Subject {
    incident: String,
    fences: BTreeSet<u64>,
    approvals: BTreeSet<String>,
}

impl Subject {
    fn includes(&mut self, Prepared { entry, .. }: &Prepared) -> bool {
        let claims = Claims::of(&entry.body).unwrap_or_default();
        let (fence, approval) = (Some(entry.fence.0).filter(|f| *f != 0), claims.approval());
        let Some(named) = claims.incident() else {
            return fence.is_some_and(|f| self.fences.contains(&f))
                || approval.is_some_and(|a| self.approvals.contains(a));
        };
        self.fences.extend(fence);
        self.approvals.extend(approval.map(str::to_owned));
        named == self.incident
    }
}
