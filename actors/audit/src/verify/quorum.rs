//! Follows the voters, and compares the log with its checkpoints and with the auditor's pins
//! (rules 10 and 12 to 16).

use super::{Basis, Check, MAX_FAULTS, Place, Report, Trust};
use crate::merkle::{self, Frontier, Tree};
use crate::note::{FormatError, Note, malformed};
use crate::voters::{self, HandedOver, Placed, Succession, VoterSet};
use hale_model::Digest;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;

const AFTER_RECOVERY: &str = "the pinned voters do not vouch for what follows. If this is \
    expected, obtain a new trust file and pass the old one as --since";

/// The state of the checks that concern cosignatures.
#[derive(Debug, Default)]
pub(super) struct Quorum {
    trust: Trust,
    succession: Succession,
    /// The tree that ends with the last proposal.
    proposal: Option<Tree>,
    /// Whether any origin has started.
    has_origin: bool,
    /// Whether one of the auditor's keys cosigned the start of the active origin.
    is_anchored: bool,
    /// The last checkpoint that its voters endorse.
    last: Option<Note>,
}

impl Quorum {
    pub(super) fn new(trust: Trust) -> Self {
        Self {
            trust,
            ..Self::default()
        }
    }

    /// Starts from the trust file's voters, for a file that lacks the entries before the pin.
    pub(super) fn for_excerpt(trust: Trust, report: &mut Report) -> Self {
        let mut this = Self::new(Trust {
            require_quorum: true,
            ..trust
        });
        let pinned = this.trust.file.as_ref().map(|file| file.set.clone());
        report.assurance.fewest_voters = pinned.as_ref().map(|set| set.voters.len());
        this.succession.active = pinned.map(|set| Placed { set, entry: 0 });
        if this.trust.since.take().is_some() {
            let what = "--since needs the whole log; verify an unfiltered export".into();
            report.fault(Place::default(), Check::Since, what);
        }
        this
    }

    /// Returns whether an entry was written after the trust file.
    pub(super) fn is_after_pin(&self, index: u64) -> Option<bool> {
        self.trust.file.as_ref().map(|file| index >= file.pin.size)
    }

    /// Applies the entry with which `frontier` ends.
    pub(super) fn take(
        &mut self,
        entry: &Entry,
        frontier: &Frontier,
        place: Place,
        report: &mut Report,
    ) {
        let index = frontier.size() - 1;
        let result = match entry.kind {
            EntryKind::Voters => self.propose(&entry.body, frontier.tree()),
            EntryKind::Handover => voters::handover_note(&entry.body)
                .and_then(|note| self.hand_over(index, &note, report).map(drop)),
            EntryKind::Recovery => {
                self.succession = Succession::default();
                match self.is_after_pin(index) {
                    Some(true) => malformed(format!(
                        "the log was recovered or restored; {AFTER_RECOVERY}"
                    )),
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        };
        if let Err(e) = result {
            report.fault(
                place,
                Check::Quorum,
                format!("{} entry: {e}", entry.kind.as_str()),
            );
        }
        self.reached(frontier, place, report);
    }

    /// Applies the body of a `voters` entry with which `tree` ends.
    pub(super) fn propose(&mut self, body: &[u8], tree: Tree) -> Result<(), FormatError> {
        let index = tree.size.saturating_sub(1);
        self.succession.propose(index, VoterSet::of(body)?)?;
        self.proposal = Some(tree);
        Ok(())
    }

    /// Applies a handover at `index`, and returns whether it replaced an earlier origin.
    pub(super) fn hand_over(
        &mut self,
        index: u64,
        note: &Note,
        report: &mut Report,
    ) -> Result<bool, FormatError> {
        if self.proposal != Some(note.tree) {
            return malformed("its checkpoint does not match the entries up to the proposal");
        }
        let HandedOver {
            starts_origin,
            cosigners,
        } = self.succession.hand_over(index, note)?;
        let (assurance, after_pin) = (&mut report.assurance, self.is_after_pin(index));
        if after_pin == Some(true) {
            let size = self.succession.active.as_ref().map(|a| a.set.voters.len());
            assurance.fewest_voters = assurance.fewest_voters.min(size);
        }
        if !starts_origin {
            assurance.voter_changes += u64::from(after_pin != Some(false));
            return Ok(false);
        }
        self.is_anchored = cosigners.iter().any(|v| self.trust.keys.contains(&v.node));
        let replaces = std::mem::replace(&mut self.has_origin, true);
        if replaces && assurance.new_origins.len() < MAX_FAULTS {
            assurance.new_origins.push(index);
        }
        match after_pin {
            Some(true) => malformed(format!(
                "it starts the origin {}; {AFTER_RECOVERY}",
                note.origin
            )),
            _ => Ok(replaces),
        }
    }

    /// Compares the log with the auditor's pins once it has their size.
    pub(super) fn reached(&mut self, frontier: &Frontier, place: Place, report: &mut Report) {
        let size = frontier.size();
        if self
            .trust
            .since
            .is_some_and(|s| s.size == size && s.root != frontier.root())
        {
            let what =
                format!("the first {size} entries differ from those of the --since checkpoint");
            report.fault(place, Check::Since, what);
        }
        let Some(file) = self.trust.file.as_ref().filter(|f| f.pin.size == size) else {
            return;
        };
        report.assurance.fewest_voters = Some(file.set.voters.len());
        let active = self.succession.active.as_ref();
        if file.pin.root != frontier.root() {
            let what = format!(
                "the first {size} entries differ from those that the trust file pins; this is \
                 another cluster's log, or it was rewritten"
            );
            report.fault(place, Check::Quorum, what);
        } else if !active.is_some_and(|a| a.set.is_same(&file.set)) {
            let what = "the trust file's voters are not those of the log at its pin".into();
            report.fault(place, Check::Quorum, what);
        }
    }

    /// Verifies a checkpoint against `tree`, the entries read so far.
    pub(super) fn note(
        &mut self,
        text: &str,
        consistency: Option<&[Digest]>,
        tree: Tree,
        place: Place,
        report: &mut Report,
    ) {
        let result = text.parse().and_then(|note: Note| {
            let is_partial = note.tree.size < tree.size;
            let path = consistency.unwrap_or_default();
            if is_partial != consistency.is_some() || !merkle::extends(note.tree, tree, path) {
                let (covered, read) = (note.tree.size, tree.size);
                return malformed(format!(
                    "it covers {covered} entries and does not match these {read}"
                ));
            }
            self.endorse(note, report)
        });
        if let Err(e) = result {
            report.fault(place, Check::Quorum, format!("cosigned checkpoint: {e}"));
        }
    }

    /// Checks that the active voters endorse a checkpoint, which becomes the last one.
    pub(super) fn endorse(&mut self, note: Note, report: &mut Report) -> Result<(), FormatError> {
        let active = self.succession.active.as_ref();
        let Some(active) = active.filter(|a| note.tree.size > a.entry) else {
            return malformed("no voter set that it covers is active");
        };
        let endorsement = active.set.endorses(&note)?;
        let assurance = &mut report.assurance;
        assurance.origin = Some(note.origin.clone());
        assurance.cosigned_entries = note.tree.size;
        assurance.cosigners = endorsement.cosigners.into_iter().map(|v| v.host).collect();
        assurance.voters = active.set.voters.len();
        assurance.at = Some(endorsement.at);
        self.last = Some(note);
        Ok(())
    }

    /// Makes the final checks for a log of `size` entries.
    pub(super) fn finish(&self, size: u64, report: &mut Report) {
        if let Some(since) = self.trust.since.filter(|since| since.size > size) {
            let expected = since.size;
            let what = format!(
                "the log is truncated: it has {size} entries, but had {expected} at the --since checkpoint"
            );
            report.fault(Place::default(), Check::Since, what);
        }
        let basis = self.basis(size, report);
        match basis {
            Ok(basis) if report.passes(Check::Quorum) => report.assurance.basis = basis,
            Err(e) if self.trust.needs_quorum() && report.passes(Check::Quorum) => {
                report.fault(Place::default(), Check::Quorum, e.to_string());
            }
            _ => {}
        }
    }

    fn basis(&self, size: u64, report: &mut Report) -> Result<Basis, FormatError> {
        let Some(last) = &self.last else {
            return malformed(
                "there is no cosigned checkpoint, so a single node could have written this file",
            );
        };
        if last.tree.size < size {
            let first = last.tree.size;
            return malformed(format!(
                "the voters did not cosign the entries from {first} on"
            ));
        }
        let assurance = &mut report.assurance;
        if let (Some(at), Some(limit)) = (assurance.at, self.trust.not_before)
            && at < limit
        {
            return malformed(format!(
                "the last checkpoint is from {at}, older than --max-age allows"
            ));
        }
        let Some(file) = &self.trust.file else {
            if self.trust.needs_quorum() && !self.trust.keys.is_empty() && !self.is_anchored {
                return malformed(
                    "none of the keys given with --key cosigned the first voter set of this origin; \
                     use --trust",
                );
            }
            return Ok(Basis::ListedVoters);
        };
        if last.tree.size == file.pin.size && last.tree != file.pin {
            return malformed("the checkpoint contradicts the one in the trust file");
        }
        if size < file.pin.size {
            let older = |e| {
                FormatError(format!(
                    "the file is older than the trust file, whose voters do not endorse it: {e}"
                ))
            };
            file.set.endorses(last).map_err(older)?;
            assurance.pinned_later = Some(file.pin.size);
        }
        let unwitnessed = |e| FormatError(format!("cosigned checkpoint: {e}"));
        assurance.witnesses = file.witnessed(last).map_err(unwitnessed)?;
        Ok(Basis::PinnedVoters)
    }
}
