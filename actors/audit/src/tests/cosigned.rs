//! Builds logs with voters and cosigned checkpoints. Node `n` has `key(n)` and the host `db-n`.

use super::{at, extend, key};
use crate::checkpoint::Checkpoint;
use crate::enrolment;
use crate::export::{ExportEnd, Line};
use crate::merkle::{self, Leaves};
use crate::note::Note;
use crate::prove::{self, Proof};
use crate::recovery::{Cause, Recovery};
use crate::trust::TrustFile;
use crate::voters::{self, Voter, VoterSet};
use hale_model::chain::Entry;
use hale_model::ledger::{EntryKind, Signed};
use hale_model::{Digest, HostName, Keypair};
use serde_json::{Value, json};

pub(crate) fn host(n: u8) -> HostName {
    HostName::new(format!("db-{n}")).unwrap()
}

pub(crate) fn voters(nodes: &[u8]) -> Vec<Voter> {
    let voter = |n: &u8| Voter {
        host: host(*n),
        node: key(*n).node_id(),
    };
    nodes.iter().map(voter).collect()
}

#[derive(Clone)]
pub(crate) struct CosignedLog {
    pub(crate) entries: Vec<Entry>,
    pub(crate) set: VoterSet,
    log_key: Keypair,
    /// The keys that sign whatever is requested. A forger has only some.
    pub(crate) signers: Vec<u8>,
}

impl CosignedLog {
    /// Node 1 founds the log, enrols the others and hands over to all `count` nodes.
    pub(crate) fn new(count: u8) -> Self {
        let mut log = Self {
            entries: vec![],
            set: VoterSet::founding(7, key(100).node_id(), vec![]),
            log_key: key(100),
            signers: vec![1],
        };
        log.enrol(1);
        log.change(&[1]);
        if count > 1 {
            (2..=count).for_each(|n| log.enrol(n));
            log.change(&Vec::from_iter(1..=count));
        }
        log
    }

    pub(crate) fn size(&self) -> u64 {
        self.entries.len() as u64
    }

    pub(crate) fn push(&mut self, fence: u64, signed: Signed) {
        extend(&mut self.entries, fence, signed);
    }

    pub(crate) fn write(&mut self, by: u8, kind: EntryKind, fence: u64, body: &Value) {
        self.push(
            fence,
            Signed::new(kind, body.to_string().into_bytes(), &key(by)),
        );
    }

    pub(crate) fn enrol(&mut self, n: u8) {
        self.push(
            0,
            enrolment::sign(key(n).node_id(), &host(n), &key(self.signers[0])),
        );
        if !self.signers.contains(&n) {
            self.signers.push(n);
        }
    }

    /// Proposes other voters and hands over to them, with the cosignatures of `signers`.
    pub(crate) fn change(&mut self, nodes: &[u8]) {
        let (by, old) = (key(self.signers[0]), self.set.clone());
        self.set.voters = voters(nodes);
        self.push(0, self.set.propose(None, at(0), &by));
        let mut both = self.set.clone();
        both.voters.extend(
            old.voters
                .into_iter()
                .filter(|v| !self.set.voters.contains(v)),
        );
        self.push(0, voters::handover(&self.note_of(&both), at(0), &by));
    }

    /// Continues from node `n` alone, under a new origin.
    pub(crate) fn recover(&mut self, n: u8) {
        let recovery = Recovery {
            node: key(n).node_id(),
            host: host(n),
            cluster: format!("{:016x}", 7),
            cause: Cause::QuorumLost,
            lost: self
                .set
                .voters
                .iter()
                .map(|v| v.node)
                .filter(|node| *node != key(n).node_id())
                .collect(),
            term: 1,
            index: 1,
            unconfirmed: 0,
            backup: None,
            at: at(0),
        };
        self.push(0, recovery.sign(&key(n)));
        self.start_origin(n);
    }

    pub(crate) fn start_origin(&mut self, n: u8) {
        self.log_key = key(100 + self.size() as u8);
        self.set = VoterSet::founding(7, self.log_key.node_id(), vec![]);
        self.signers = vec![n];
        self.change(&[n]);
    }

    /// Writes an intent, and returns its fence.
    pub(crate) fn begin(&mut self, n: u8, incident: &str) -> u64 {
        let fence = 1000 + self.size();
        let plan = json!({ "host": host(n), "incident": incident, "playbook": "restart" });
        self.write(
            n,
            EntryKind::Intent,
            fence,
            &json!({ "at": at(1), "plan": plan }),
        );
        fence
    }

    pub(crate) fn run(&mut self, n: u8, incident: &str) {
        let fence = self.begin(n, incident);
        let body = json!({
            "audit_metadata": { "fence": fence, "node_id": key(n).node_id() },
            "incident_context": { "host": host(n) },
            "incident_id": incident,
            "timestamp_end": at(2),
        });
        self.write(n, EntryKind::Record, fence, &body);
    }

    /// Writes a request of node `n`, its approval through node 1, and the run.
    pub(crate) fn approved_run(&mut self, n: u8, incident: &str, by: &str) {
        let (id, plan) = (
            format!("apr_{incident}"),
            json!({ "host": host(n), "incident": incident }),
        );
        self.write(
            n,
            EntryKind::Approval,
            0,
            &json!({ "approval": id, "at": at(0), "plan": plan }),
        );
        let answer = json!({ "approval": id, "approve": true, "at": at(0), "by": by, "incident_id": incident });
        self.write(1, EntryKind::Approval, 0, &answer);
        self.run(n, incident);
    }

    /// Renumbers and links the entries after an edit.
    pub(crate) fn relink(&mut self) {
        let mut previous = Digest::ZERO;
        for (index, entry) in (0..).zip(&mut self.entries) {
            (entry.index, entry.previous) = (index, previous);
            previous = entry.hash();
        }
    }

    pub(crate) fn leaves(&self) -> Leaves {
        let mut leaves = Leaves::default();
        self.entries
            .iter()
            .for_each(|e| leaves.push(merkle::leaf(&e.to_bytes())));
        leaves
    }

    pub(crate) fn note(&self) -> Note {
        self.note_of(&self.set)
    }

    fn note_of(&self, set: &VoterSet) -> Note {
        let mut note = Note::new(&set.origin, self.leaves().frontier().tree());
        note.signatures
            .push(set.log_verifier().sign(&note, &self.log_key, 0));
        for signer in self.signers.iter().map(|n| key(*n)) {
            let time = at(60).as_millis() as u64 / 1000;
            let line = set
                .voter(&signer.node_id())
                .map(|v| set.cosigner(v).sign(&note, &signer, time));
            note.signatures.extend(line);
        }
        note
    }

    pub(crate) fn trust(&self) -> TrustFile {
        TrustFile {
            set: self.set.clone(),
            pin: self.leaves().frontier().tree(),
            witnesses: vec![],
            required_witnesses: 0,
        }
    }

    pub(crate) fn export(&self) -> Vec<u8> {
        self.export_with(Some(&self.note()), None)
    }

    pub(crate) fn export_with(
        &self,
        note: Option<&Note>,
        consistency: Option<Vec<Digest>>,
    ) -> Vec<u8> {
        export(&self.entries, self.signers[0], note, consistency)
    }

    pub(crate) fn prove(&self, incident: Option<&str>, entries: &[Entry]) -> Proof {
        let mut membership = self.entries.clone();
        membership.retain(|e| prove::is_membership(e.kind));
        let incident = incident.map(|id| id.parse().unwrap());
        Proof::new(
            incident,
            entries,
            &membership,
            &self.note(),
            &mut self.leaves(),
        )
        .unwrap()
    }
}

/// Writes an export whose last line node `by` signs.
pub(crate) fn export(
    entries: &[Entry],
    by: u8,
    note: Option<&Note>,
    consistency: Option<Vec<Digest>>,
) -> Vec<u8> {
    let (mut file, mut leaves) = (vec![], Leaves::default());
    Line::EXPORT_HEADER.write(&mut file);
    for entry in entries {
        Line::entry(entry).unwrap().write(&mut file);
        leaves.push(merkle::leaf(&entry.to_bytes()));
    }
    let tip = entries.last().map_or(Digest::ZERO, Entry::hash);
    Line::ExportEnd(ExportEnd {
        checkpoint: Checkpoint::sign(leaves.frontier().tree(), tip, &key(by)),
        note: note.map(Note::to_string),
        consistency,
    })
    .write(&mut file);
    file
}
