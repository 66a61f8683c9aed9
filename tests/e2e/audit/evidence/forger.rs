//! Forges exports with what root on one voter has: its node key and the log key.

use hale_audit::checkpoint::Checkpoint;
use hale_audit::export::{ExportEnd, Line};
use hale_audit::merkle::{self, Frontier};
use hale_audit::note::Note;
use hale_audit::voters::{self, VoterSet};
use hale_harness::Member;
use hale_model::chain::Entry;
use hale_model::ledger::{EntryKind, Signed};
use hale_model::{Digest, Keypair, Timestamp};
use std::fs;
use std::path::Path;

pub(crate) type Edit = fn(&mut Vec<Entry>, &Keypair);

pub(crate) const EDITS: [(Edit, &str); 4] = [
    (
        |entries, _| entries.truncate(entries.len() - 2),
        "cut the tail",
    ),
    (
        |entries, _| entries.retain(|e| !is_run_of(e, "host-3")),
        "remove a run",
    ),
    (
        |entries, _| entries.retain(|e| e.kind != EntryKind::Approval),
        "remove an approval",
    ),
    (
        |entries, key| rename_approver(entries, key),
        "rename an approver",
    ),
];

fn is_run_of(entry: &Entry, host: &str) -> bool {
    entry.fence.0 > 0
        && String::from_utf8_lossy(&entry.body).contains(&format!("\"host\":\"{host}\""))
}

fn rename_approver(entries: &mut [Entry], key: &Keypair) {
    let entry = entries
        .iter_mut()
        .rfind(|e| e.kind == EntryKind::Approval)
        .unwrap();
    let body = String::from_utf8_lossy(&entry.body).replace(super::APPROVER, "eve");
    assert_ne!(body.as_bytes(), entry.body);
    sign(entry, body.into_bytes(), key);
}

fn sign(entry: &mut Entry, body: Vec<u8>, key: &Keypair) {
    *entry = Entry::after(
        entry.index,
        entry.previous,
        entry.fence,
        Signed::new(entry.kind, body, key),
    );
}

/// Renumbers and links the entries, and returns their tree.
fn relink(entries: &mut [Entry]) -> Frontier {
    let (mut previous, mut tree) = (Digest::ZERO, Frontier::default());
    for (index, entry) in (0..).zip(entries) {
        (entry.index, entry.previous) = (index, previous);
        previous = entry.hash();
        tree.push(merkle::leaf(&entry.to_bytes()));
    }
    tree
}

fn read_key(path: &Path) -> Keypair {
    Keypair::from_seed(&fs::read(path).unwrap().try_into().unwrap())
}

pub(crate) struct Forger {
    pub(crate) key: Keypair,
    log_key: Keypair,
    set: VoterSet,
    entries: Vec<Entry>,
    honest_note: Option<String>,
}

impl Forger {
    pub(crate) fn new(voter: &Member, export: &str) -> Self {
        let (mut entries, mut honest_note) = (vec![], None);
        for line in export.lines() {
            match Line::read(line.as_bytes()).unwrap() {
                Line::Entry(entry) => entries.push(Entry::from(entry)),
                Line::ExportEnd(end) => honest_note = end.note,
                _ => {}
            }
        }
        let proposal = entries
            .iter()
            .rfind(|e| e.kind == EntryKind::Voters)
            .unwrap();
        let set = VoterSet::of(&proposal.body).unwrap();
        let log_key = read_key(
            &voter
                .data
                .join(format!("ledger/log-{}.key", set.log_key.short())),
        );
        let key = read_key(&voter.data.join("node.key"));
        Self {
            key,
            log_key,
            set,
            entries,
            honest_note,
        }
    }

    pub(crate) fn copy(&self) -> Vec<u8> {
        self.export(self.entries.clone(), self.honest_note.clone())
    }

    /// Returns the edited log, in every disguise that the keys allow.
    pub(crate) fn forge(&self, edit: Edit) -> [(&'static str, Vec<u8>); 5] {
        let mut entries = self.entries.clone();
        edit(&mut entries, &self.key);
        let own = self.cosign(&mut entries);
        let mut repeated = own.clone();
        repeated.signatures.push(own.signatures[1].clone());

        let (mut alone, mut usurped, at) =
            (self.set.clone(), entries.clone(), Timestamp::from_secs(0));
        alone
            .voters
            .retain(|voter| voter.node == self.key.node_id());
        let append = |entries: &mut Vec<Entry>, signed| {
            entries.push(Entry::after(0, Digest::ZERO, Default::default(), signed))
        };
        append(&mut usurped, alone.propose(None, at, &self.key));
        let handover = voters::handover(&self.cosign(&mut usurped), at, &self.key);
        append(&mut usurped, handover);
        let sole = self.cosign(&mut usurped);
        [
            ("without a checkpoint", self.export(entries.clone(), None)),
            (
                "with the honest checkpoint",
                self.export(entries.clone(), self.honest_note.clone()),
            ),
            (
                "with its own cosignature",
                self.export(entries.clone(), Some(own.to_string())),
            ),
            (
                "with its cosignature twice",
                self.export(entries, Some(repeated.to_string())),
            ),
            (
                "as the sole voter",
                self.export(usurped, Some(sole.to_string())),
            ),
        ]
    }

    /// Returns the log with another host's run signed by this one.
    pub(crate) fn sign_the_run_of(&self, host: &str) -> Vec<u8> {
        let mut entries = self.entries.clone();
        for entry in entries.iter_mut().filter(|e| is_run_of(e, host)) {
            let body = String::from_utf8_lossy(&entry.body);
            let body = body.replace(&entry.signer.to_string(), &self.key.node_id().to_string());
            sign(entry, body.into_bytes(), &self.key);
        }
        self.export(entries, None)
    }

    /// Returns a checkpoint of the log's size with another root.
    pub(crate) fn fork(&self) -> Note {
        let mut entries = self.entries.clone();
        entries.swap(0, 1);
        self.cosign(&mut entries)
    }

    fn cosign(&self, entries: &mut [Entry]) -> Note {
        let mut note = Note::new(&self.set.origin, relink(entries).tree());
        let cosigner = self
            .set
            .cosigner(self.set.voter(&self.key.node_id()).unwrap());
        note.signatures = vec![
            self.set.log_verifier().sign(&note, &self.log_key, 0),
            cosigner.sign(&note, &self.key, 1),
        ];
        note
    }

    fn export(&self, mut entries: Vec<Entry>, note: Option<String>) -> Vec<u8> {
        let (tree, mut file) = (relink(&mut entries).tree(), vec![]);
        Line::EXPORT_HEADER.write(&mut file);
        entries
            .iter()
            .for_each(|entry| Line::entry(entry).unwrap().write(&mut file));
        let checkpoint = Checkpoint::sign(tree, entries.last().unwrap().hash(), &self.key);
        Line::ExportEnd(ExportEnd {
            checkpoint,
            note,
            consistency: None,
        })
        .write(&mut file);
        file
    }
}
