//! Reads and verifies a backup: its digest, every hash link and signature, and that the state
//! matches the audit log.

use super::{
    BackupError, END, END_BYTES, ENTRY, HEADER, Header, MAGIC, MAX_PAYLOAD_BYTES, MAX_STATE_BYTES,
    MAX_SUMMARY_BYTES, PRUNED, STATE, VERSION, signed_bytes,
};
use hale_audit::log::Summary;
use hale_audit::verify::{Report, Trust, Verifier};
use hale_consensus::{Copy, Ledger};
use hale_model::chain::Entry;
use hale_model::{Digest, Hasher, NodeId, Signature};
use std::collections::BTreeSet;
use std::io::Read;

/// The contents of a verified backup.
#[derive(Debug)]
pub struct Backup {
    /// The signed header.
    pub header: Header,
    /// The replicated state as it was stored.
    pub copy: Copy,
    /// The decoded state.
    pub ledger: Ledger,
    /// The result of verifying the audit log.
    pub report: Report,
    /// The digest of the file.
    pub digest: Digest,
    /// The size of the file.
    pub bytes: u64,
}

impl Backup {
    /// Returns the cluster ID.
    pub fn cluster(&self) -> Result<u64, BackupError> {
        u64::from_str_radix(&self.header.cluster, 16).map_err(|e| BackupError::Damaged {
            at: 0,
            what: format!("invalid cluster ID: {e}"),
        })
    }
}

/// A part of the audit log in a backup.
pub enum Item {
    /// An entry of the audit log.
    Entry(Entry),
    /// The summary that replaces pruned entries.
    Pruned(Summary),
}

/// Reads a backup and passes the audit log to `take`. The entries are trustworthy only after
/// this returns `Ok`, because the signature is at the end.
///
/// # Errors
/// Returns the first failed check, or the error from `take`.
pub fn read(
    input: impl Read,
    mut take: impl FnMut(Item) -> std::io::Result<()>,
) -> Result<Backup, BackupError> {
    let mut source = Source {
        input,
        hasher: Hasher::default(),
        at: 0,
    };
    let header = source.header()?;
    let mut state = vec![];
    let mut verifier = Verifier::new(Trust::default());
    let mut pruned = 0;
    loop {
        let (at, before) = (source.at, source.hasher.clone());
        let damaged = |what: &str| BackupError::Damaged {
            at,
            what: what.into(),
        };
        let (kind, payload) = source.frame()?;
        match kind {
            STATE if verifier.entries() == 0 => {
                state.extend_from_slice(&payload);
                if state.len() as u64 > header.state_bytes.min(MAX_STATE_BYTES) {
                    return Err(damaged("the ledger state is longer than declared"));
                }
            }
            ENTRY if verifier.entries() < header.entries => {
                let entry = Entry::from_bytes(&payload).map_err(|e| damaged(&e.to_string()))?;
                verifier.entry(&entry);
                if verifier.faults() > 0 {
                    break;
                }
                take(Item::Entry(entry)).map_err(BackupError::Write)?;
            }
            PRUNED if verifier.entries() == pruned => {
                let summary = Summary::from_bytes(&payload).map_err(|e| damaged(&e.to_string()))?;
                verifier.pruned(&summary);
                if verifier.faults() > 0 {
                    break;
                }
                pruned = verifier.entries();
                take(Item::Pruned(summary)).map_err(BackupError::Write)?;
            }
            END if payload.len() == END_BYTES => {
                let digest = before.finish();
                verify_signature(&header, &digest, &payload)?;
                source.expect_eof()?;
                return verify_contents(header, state, verifier.finish(), digest, source.at);
            }
            _ => return Err(damaged("unexpected frame")),
        }
    }
    let report = verifier.finish();
    Err(BackupError::Chain(first_fault(&report)))
}

fn first_fault(report: &Report) -> String {
    let fault = report.faults.first();
    fault.map(ToString::to_string).unwrap_or_default()
}

fn verify_signature(header: &Header, digest: &Digest, end: &[u8]) -> Result<(), BackupError> {
    let (claimed, signature) = end.split_at(32);
    if claimed != digest.as_bytes() {
        return Err(BackupError::Digest);
    }
    let signature = <[u8; 64]>::try_from(signature).map_err(|_| BackupError::Signature)?;
    let signature = Signature::from_bytes(signature);
    let verified = header.node.verify(&signed_bytes(digest), &signature);
    verified.map_err(|_| BackupError::Signature)
}

fn verify_contents(
    header: Header,
    state: Vec<u8>,
    report: Report,
    digest: Digest,
    bytes: u64,
) -> Result<Backup, BackupError> {
    let mismatch = |what: &str| Err(BackupError::Mismatch(what.into()));
    if !report.is_sound() {
        return Err(BackupError::Chain(first_fault(&report)));
    }
    if state.len() as u64 != header.state_bytes {
        return mismatch("the state's length differs from the header");
    }
    if (report.entries, report.tip) != (header.entries, header.tip) {
        return mismatch("the audit log's head differs from the header");
    }
    let ledger = Ledger::decode(&state).map_err(BackupError::State)?;
    let tip = ledger.tip();
    if (report.entries, report.tip) != (tip.entries, tip.hash) {
        return mismatch("the audit log's head differs from the state");
    }
    let roster: BTreeSet<NodeId> = ledger.roster().map(|(n, _)| *n).collect();
    if roster != report.roster {
        return mismatch("the member lists differ");
    }
    if !roster.contains(&header.node) {
        return Err(BackupError::Signature);
    }
    let copy = Copy {
        applied: header.applied,
        state,
        group: header.group.clone(),
    };
    Ok(Backup {
        header,
        copy,
        ledger,
        report,
        digest,
        bytes,
    })
}

struct Source<R> {
    input: R,
    hasher: Hasher,
    at: u64,
}

impl<R: Read> Source<R> {
    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), BackupError> {
        let read = self.input.read_exact(bytes);
        read.map_err(|e| match e.kind() {
            std::io::ErrorKind::UnexpectedEof => BackupError::Truncated(self.at),
            _ => BackupError::Io(e),
        })?;
        self.hasher.update(bytes);
        self.at += bytes.len() as u64;
        Ok(())
    }

    fn header(&mut self) -> Result<Header, BackupError> {
        let mut magic = [0; MAGIC.len()];
        match self.fill(&mut magic) {
            Ok(()) if magic == MAGIC => {}
            Ok(()) | Err(BackupError::Truncated(_)) => return Err(BackupError::NotABackup),
            Err(e) => return Err(e),
        }
        let mut version = [0];
        self.fill(&mut version)?;
        if version[0] != VERSION {
            return Err(BackupError::Newer(version[0]));
        }
        let at = self.at;
        let damaged = |what: String| BackupError::Damaged { at, what };
        let (kind, payload) = self.frame()?;
        if kind != HEADER {
            return Err(damaged("the header is missing".into()));
        }
        serde_json::from_slice(&payload).map_err(|e| damaged(format!("invalid header: {e}")))
    }

    fn frame(&mut self) -> Result<(u8, Vec<u8>), BackupError> {
        let at = self.at;
        let mut head = [0; 5];
        self.fill(&mut head)?;
        let [kind, len @ ..] = head;
        let len = u32::from_be_bytes(len) as usize;
        let limit = match kind {
            PRUNED => MAX_SUMMARY_BYTES,
            _ => MAX_PAYLOAD_BYTES,
        };
        if len > limit {
            let what = format!("a frame of {len} bytes exceeds the limit");
            return Err(BackupError::Damaged { at, what });
        }
        let mut payload = vec![0; len];
        self.fill(&mut payload)?;
        Ok((kind, payload))
    }

    fn expect_eof(&mut self) -> Result<(), BackupError> {
        let at = self.at;
        match self.fill(&mut [0]) {
            Err(BackupError::Truncated(_)) => Ok(()),
            Ok(()) => Err(BackupError::Damaged {
                at,
                what: "unexpected data after the end marker".into(),
            }),
            Err(e) => Err(e),
        }
    }
}
