//! Reads a checkout's commit and index. Hale never runs `git`, which would execute the hooks and
//! filters that the tree's owner has configured.

use super::Tree;
use crate::known_good::snapshot::changed_at;
use crate::known_good::{Goal, Store};
use crate::path;
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

const HEAD: &str = ".git/HEAD";
pub(super) const INDEX: &str = ".git/index";
/// The length of an index entry's times, IDs, mode and size (gitformat-index(5)).
const STAT_BYTES: usize = 40;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Checkout {
    pub(super) commit: String,
    /// The texts of `HEAD` and of its branch.
    pub(super) pointers: BTreeMap<String, String>,
    pub(super) changed_at: Timestamp,
    /// The stored copies of the pointers and of the index.
    pub(super) files: BTreeMap<String, Goal>,
}

pub(super) fn read(tree: &Tree, root: &Path, name: &str) -> Option<Vec<u8>> {
    path::read_bounded(tree.open(root, name).ok()?.open().ok()?).ok()
}

impl Checkout {
    pub(super) fn read(tree: &Tree, root: &Path) -> Option<Self> {
        let text = |name: &str| String::from_utf8(read(tree, root, name)?).ok();
        let mut commit = text(HEAD)?;
        let mut pointers = BTreeMap::from([(HEAD.to_owned(), commit.clone())]);
        if let Some(branch) = commit
            .trim()
            .strip_prefix("ref: ")
            .filter(|name| name.starts_with("refs/heads/") && !name.contains(".."))
        {
            let file = format!(".git/{branch}");
            let packed = || {
                text(".git/packed-refs")?.lines().find_map(|line| {
                    Some(format!(
                        "{}\n",
                        line.strip_suffix(branch)?.strip_suffix(' ')?
                    ))
                })
            };
            commit = text(&file).or_else(packed)?;
            pointers.insert(file, commit.clone());
        }
        let commit = commit.trim().to_owned();
        let time = |name: &String| tree.open(root, name).ok()?.metadata().ok().map(changed_at);
        let changed_at = pointers.keys().filter_map(time).max()?;
        ([40, 64].contains(&commit.len()) && commit.bytes().all(|byte| byte.is_ascii_hexdigit()))
            .then(|| Self {
                commit,
                pointers,
                changed_at,
                files: BTreeMap::new(),
            })
    }

    pub(super) fn stored(mut self, store: &Store, tree: &Tree, root: &Path) -> io::Result<Self> {
        let pointers = self
            .pointers
            .iter()
            .map(|(name, text)| (name.as_str(), text.clone().into_bytes()));
        for (name, bytes) in pointers.chain(read(tree, root, INDEX).map(|bytes| (INDEX, bytes))) {
            // A packed branch has no file.
            let found = tree
                .open(root, name)?
                .metadata()
                .cloned()
                .or_else(|_| tree.open(root, HEAD)?.metadata().cloned())?;
            self.files.insert(
                name.into(),
                Goal::File(store.objects().put_bytes(&bytes)?, (&found).into()),
            );
        }
        Ok(self)
    }
}

/// Returns the object ID of each file in an index of version 2 or 3.
pub(in crate::known_good) fn tracked(
    index: &[u8],
    id_bytes: usize,
) -> Option<BTreeMap<&[u8], &[u8]>> {
    let ([b'D', b'I', b'R', b'C', 0, 0, 0, 2 | 3, count @ ..], mut rest) =
        index.split_first_chunk::<12>()?
    else {
        return None;
    };
    let (mut all, flags_at) = (BTreeMap::new(), STAT_BYTES + id_bytes);
    for _ in 0..u32::from_be_bytes(*count) {
        let name_at = flags_at
            + if rest.get(flags_at)? & 0x40 == 0 {
                2
            } else {
                4
            };
        let name = rest.get(name_at..)?.split(|byte| *byte == 0).next()?;
        all.insert(name, rest.get(STAT_BYTES..flags_at)?);
        rest = rest.get((name_at + name.len() + 1).next_multiple_of(8)..)?;
    }
    Some(all)
}
