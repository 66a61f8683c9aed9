//! Lists the files of a tree with their metadata. It follows no link, and enters no data directory.

use super::{Tree, classify, git};
use crate::known_good::places::is_writable;
use crate::known_good::snapshot::{changed_at, modified_at};
use crate::known_good::{Attributes, Store, layout};
use hale_host::path::{Account, Principal, Resolved};
use hale_model::{Digest, Timestamp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const MAX_ENTRIES: usize = 120_000;
const MAX_DEPTH: usize = 48;
/// How many entries of a directory show whether it holds code.
const SAMPLE_ENTRIES: usize = 200;
/// The limit for the paths that are tested between two listings.
const MAX_SENTINELS: usize = 200;
/// Directories whose content tools derive from the code, or keep for themselves.
const DERIVED: &str = ".git .hg .svn .cache .npm __pycache__";

#[derive(Debug, Clone, Copy)]
pub(super) struct Stat {
    pub(super) attributes: Attributes,
    pub(super) is_link: bool,
    pub(super) size: u64,
    /// Changes with each write.
    pub(super) stamp: u64,
    pub(super) changed_at: Timestamp,
    pub(super) modified_at: Timestamp,
    /// Whether its content is older than its inode, as after `rsync -a` or `tar`.
    pub(super) is_copy: bool,
    /// Whether the service's account can write to it.
    pub(super) is_writable: bool,
}

pub(super) fn stamp(of: &Metadata) -> u64 {
    let nanos = of
        .ctime()
        .wrapping_mul(1_000_000_000)
        .wrapping_add(of.ctime_nsec());
    nanos as u64 ^ of.ino().rotate_left(24) ^ of.len().rotate_left(44)
}

/// Returns a relative path and the directories above it, up to the root, which has no name.
pub(super) fn lineage(name: &str) -> impl Iterator<Item = &str> {
    Path::new(name).ancestors().filter_map(Path::to_str)
}

pub(super) struct Listing {
    pub(super) files: BTreeMap<String, Stat>,
    pub(super) directories: BTreeMap<String, Stat>,
    /// What is data by its kind or its permissions, and not yet known as such.
    pub(super) data: BTreeSet<String>,
    /// The checkouts that Hale cannot move to another commit: submodules and linked work trees.
    pub(super) nested: Vec<String>,
    pub(super) git: Option<git::Checkout>,
    pub(super) digest: Digest,
    account: Account,
}

impl Listing {
    pub(super) fn read(store: &Store, tree: &Tree, root: &Path) -> io::Result<Self> {
        let top = tree.open(root, "")?;
        let mut listing = Self {
            files: BTreeMap::new(),
            directories: BTreeMap::new(),
            data: BTreeSet::new(),
            nested: vec![],
            git: git::Checkout::read(tree, root),
            digest: Digest::ZERO,
            account: Account::of(Principal::User(tree.user)),
        };
        match top.metadata()? {
            found if found.is_dir() => listing.add(store, tree, &top, "")?,
            found => drop(listing.files.insert(String::new(), listing.stat(found))),
        }
        let mut bytes = format!(
            "{:?}{:?}",
            listing.git.as_ref().map(|git| &git.pointers),
            listing.data
        )
        .into_bytes();
        for (name, stat) in &listing.files {
            bytes.extend_from_slice(name.as_bytes());
            bytes.extend_from_slice(&stat.stamp.to_be_bytes());
        }
        listing.digest = Digest::of(&bytes);
        Ok(listing)
    }

    fn stat(&self, of: &Metadata) -> Stat {
        Stat {
            attributes: of.into(),
            is_link: of.is_symlink(),
            size: of.len(),
            stamp: stamp(of),
            changed_at: changed_at(of),
            modified_at: modified_at(of),
            is_copy: of.modified().ok() < of.created().ok(),
            is_writable: Some(of.uid()) == self.account.uid
                || !of.is_symlink() && is_writable(of.into(), &self.account),
        }
    }

    fn add(
        &mut self,
        store: &Store,
        tree: &Tree,
        directory: &Resolved,
        own: &str,
    ) -> io::Result<()> {
        self.directories
            .insert(own.into(), self.stat(directory.metadata()?));
        let is_dependency = classify::is_dependency(own);
        for entry in directory.entries()? {
            if self.files.len() + self.directories.len() + self.data.len() >= MAX_ENTRIES {
                return Err(io::Error::other("it has more than 120,000 files"));
            }
            let (Ok(last), Ok(found)) = (entry.file_name().into_string(), entry.metadata()) else {
                continue;
            };
            if last == ".git" && (!own.is_empty() || self.git.is_none()) {
                self.nested.push(own.into());
            }
            let name = if own.is_empty() {
                last.clone()
            } else {
                [own, &last].join("/")
            };
            if tree.data.contains(&name)
                || last.ends_with(".hale-tmp")
                || layout::is_private(&last)
                || found.is_dir() && layout::is_in(DERIVED, &last)
            {
                continue;
            }
            if found.is_dir() {
                let below = directory.child(last.as_ref())?;
                if store.is_at(&below.path()) {
                    continue;
                } else if lineage(&name).count() > MAX_DEPTH {
                    return Err(io::Error::other("it is too deeply nested"));
                } else if found.dev() != directory.metadata()?.dev()
                    || !classify::is_dependency(&name) && self.holds_data(&below, &last, &found)
                {
                    self.data.insert(name);
                } else if below.entries().is_ok() {
                    self.add(store, tree, &below, &name)?;
                }
            } else if found.is_file() && !is_dependency && classify::is_data_file(&last) {
                self.data.insert(name);
            } else if found.is_file() || found.is_symlink() {
                self.files.insert(name, self.stat(&found));
            }
        }
        Ok(())
    }

    /// Returns whether a directory was opened to the service on purpose, or is named for data, and
    /// does not consist of code.
    fn holds_data(&self, directory: &Resolved, name: &str, found: &Metadata) -> bool {
        let is_granted = self
            .directories
            .get("")
            .is_some_and(|root| !root.is_writable);
        if !self.stat(found).is_writable || !is_granted && !classify::is_data_directory(name) {
            return false;
        }
        let entries = directory
            .entries()
            .into_iter()
            .flatten()
            .take(SAMPLE_ENTRIES);
        let names = Vec::from_iter(entries.map(|entry| entry.file_name()));
        let code = names
            .iter()
            .filter(|name| layout::is_code(Path::new(name)))
            .count();
        let is_package = names
            .iter()
            .any(|name| name == "__init__.py" || name == "pyvenv.cfg");
        is_granted && classify::is_data_directory(name)
            || !is_package && (code < 2 || 2 * code <= names.len())
    }

    pub(super) fn newest_code(&self) -> Timestamp {
        let code = self
            .files
            .iter()
            .filter(|(name, stat)| classify::is_program(name, stat.attributes));
        code.map(|(_, stat)| stat.changed_at)
            .max()
            .unwrap_or_default()
    }

    /// Returns the paths that a deploy is most likely to touch, and the service is not.
    pub(super) fn sentinels(&self) -> Vec<String> {
        let files = self
            .files
            .iter()
            .filter(|(name, stat)| classify::is_program(name, stat.attributes));
        let directories = self
            .directories
            .iter()
            .filter(|(name, stat)| !stat.is_writable || classify::is_dependency(name));
        let mut all = Vec::from_iter(directories.chain(files));
        all.sort_by_cached_key(|(name, stat)| {
            (
                lineage(name).nth(1).is_some_and(classify::is_dependency),
                Reverse(stat.changed_at),
            )
        });
        let of_git = self.git.iter().flat_map(|git| git.pointers.keys());
        of_git
            .chain(all.into_iter().map(|(name, _)| name))
            .take(MAX_SENTINELS)
            .cloned()
            .collect()
    }
}
