//! Reads a checkout's commit and index. Hale never runs `git`, which would execute the hooks and
//! filters that the tree's owner has configured.

use super::Tree;
use super::walk::Stat;
use crate::known_good::snapshot::changed_at;
use crate::known_good::{Goal, Store};
use hale_host::path::{self, Resolved};
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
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

impl Tree {
    /// Returns the commit that is checked out now, in place or behind the tree's link. This blocks.
    pub fn commit(&self, root: &Path) -> Option<String> {
        let current = path::resolve(
            self.links.first().map_or(root, |link| link),
            path::Last::Follow,
        )
        .ok()?;
        Some(Checkout::read(self, &current.path())?.commit)
    }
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

/// What the index records of a file.
#[derive(Debug, Clone, Copy)]
pub(in crate::known_good) struct Tracked<'a> {
    stat: &'a [u8],
    id: &'a [u8],
}

impl Tracked<'_> {
    /// Returns one of the 32-bit fields that precede the object ID.
    fn field(&self, number: usize) -> u32 {
        let bytes = self.stat.get(4 * number..).and_then(<[u8]>::first_chunk);
        bytes.map_or(0, |bytes| u32::from_be_bytes(*bytes))
    }

    /// Returns its content and its mode.
    fn version(&self) -> (&[u8], u32) {
        (self.id, self.field(6))
    }

    /// Returns whether a file is as Git has written it, by its modification time and size.
    fn matches(&self, stat: &Stat) -> bool {
        let millis = stat.modified_at.as_millis();
        let nanos = self.field(3);
        i64::from(self.field(2)) == millis / 1000
            && (nanos == 0 || i64::from(nanos / 1_000_000) == millis % 1000)
            && self.field(9) == stat.size as u32
    }
}

/// Returns the files in an index of version 2 or 3, unless it lists only a part of them.
pub(in crate::known_good) fn tracked(
    index: &[u8],
    id_bytes: usize,
) -> Option<BTreeMap<&[u8], Tracked<'_>>> {
    let ([b'D', b'I', b'R', b'C', 0, 0, 0, 2 | 3, count @ ..], mut rest) =
        index.split_first_chunk::<12>()?
    else {
        return None;
    };

    let mut all = BTreeMap::new();
    let flags_at = STAT_BYTES + id_bytes;
    for _ in 0..u32::from_be_bytes(*count) {
        let is_extended = rest.get(flags_at)? & 0x40 != 0;
        let name_at = flags_at + if is_extended { 4 } else { 2 };
        let name = rest.get(name_at..)?.split(|byte| *byte == 0).next()?;
        let (stat, id) = rest.get(..flags_at)?.split_at(STAT_BYTES);
        all.insert(name, Tracked { stat, id });
        rest = rest.get((name_at + name.len() + 1).next_multiple_of(8)..)?;
    }

    // The extensions of a split or sparse index begin with a lowercase letter, and are mandatory.
    while rest.len() > id_bytes {
        let ([first, _, _, _, length @ ..], data) = rest.split_first_chunk::<8>()?;
        first.is_ascii_uppercase().then_some(())?;
        rest = data.get(u32::from_be_bytes(*length) as usize..)?;
    }
    Some(all)
}

/// How a checkout's index differs from that of its known good commit.
#[derive(Default)]
pub(super) struct Move {
    /// The files whose content or mode differs between the two.
    pub(super) committed: BTreeSet<String>,
    pub(super) tracked: BTreeSet<String>,
    /// One of the committed files that also has changes which are in no commit.
    pub(super) edited: Option<String>,
}

impl Move {
    /// Compares the two indexes, if Hale can read both.
    pub(super) fn read(
        store: &Store,
        tree: &Tree,
        root: &Path,
        (was, files): (&Checkout, &BTreeMap<String, Stat>),
    ) -> Option<Self> {
        let old = was.files.get(INDEX)?.content()?;
        let old = store.objects().read(&old).ok()?;
        let new = read(tree, root, INDEX)?;
        let old = tracked(&old, was.commit.len() / 2)?;
        let new = tracked(&new, was.commit.len() / 2)?;

        let mut found = Self::default();
        for path in old.keys().chain(new.keys()) {
            let name = String::from_utf8_lossy(path).into_owned();
            let entry = new.get(path);
            if old.get(path).map(Tracked::version) != entry.map(Tracked::version) {
                let file = entry.zip(files.get(&name));
                if file.is_some_and(|(entry, stat)| !entry.matches(stat)) {
                    found.edited = Some(name.clone());
                }
                found.committed.insert(name.clone());
            }
            found.tracked.insert(name);
        }
        Some(found)
    }
}

/// A checkout above a path.
pub(super) struct Enclosing {
    pub(super) top: Resolved,
    /// Whether its index lists the path. Otherwise Hale cannot read the index.
    pub(super) is_certain: bool,
}

/// Returns the nearest checkout above a path, unless it is known to track nothing there.
pub(super) fn enclosing(found: &Resolved) -> Option<Enclosing> {
    let repository = |above: &Resolved| {
        let git = above.child(".git".as_ref()).ok()?;
        git.metadata().is_ok().then_some(git)
    };
    if repository(found).is_some() {
        return None;
    }
    let mut lineage = std::iter::successors(found.parent(), Resolved::parent);
    let (git, top) = lineage.find_map(|above| Some((repository(&above)?, above)))?;

    // The length of an object ID depends on the repository's hash function.
    let index = git.child("index".as_ref()).and_then(|index| index.open());
    let index = index.and_then(path::read_bounded).unwrap_or_default();
    let Some(all) = tracked(&index, 20).or_else(|| tracked(&index, 32)) else {
        let is_certain = false;
        return Some(Enclosing { top, is_certain });
    };

    let own = found.path();
    let below = own.strip_prefix(top.path()).ok()?;
    let is_certain = all
        .keys()
        .any(|name| Path::new(OsStr::from_bytes(name)).starts_with(below));
    is_certain.then_some(Enclosing { top, is_certain })
}
