//! Observes the files of a directory archive, independently of what the nodes report about it.

use crate::event::What;
use hale_audit::export::Line;
use hale_model::Digest;
use hale_model::chain::Entry;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns an entry's Merkle leaf.
pub(crate) fn leaf(entry: &Entry) -> Digest {
    Digest::of_parts(&[&[0], &entry.to_bytes()])
}

/// Returns the leaves of the entries in an export or a segment.
pub(crate) fn leaves_in(file: &[u8]) -> Vec<Digest> {
    let lines = file.split(|byte| *byte == b'\n').map(Line::read);
    let leaves = lines.filter_map(|line| match line {
        Ok(Line::Entry(entry)) => Some(leaf(&entry.into())),
        _ => None,
    });
    leaves.collect()
}

/// The segment files seen so far.
#[derive(Debug, Default)]
pub(crate) struct ArchiveWatch(BTreeSet<PathBuf>);

impl ArchiveWatch {
    /// Returns the entries of the segments that appeared since the last call.
    pub(crate) fn scan(&mut self, archive: &Path) -> Option<What> {
        let list = |dir: PathBuf| {
            fs::read_dir(dir)
                .into_iter()
                .flatten()
                .flatten()
                .map(|e| e.path())
        };
        let files: BTreeSet<PathBuf> = list(archive.join("segments")).flat_map(list).collect();
        let mut leaves = vec![];
        for file in files {
            if file.extension().is_some_and(|e| e == "jsonl") && self.0.insert(file.clone()) {
                leaves.extend(leaves_in(&fs::read(file).unwrap_or_default()));
            }
        }
        (!leaves.is_empty()).then_some(What::Archived { leaves })
    }
}
