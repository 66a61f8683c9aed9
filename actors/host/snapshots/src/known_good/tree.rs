//! An application's code as a whole: a directory with all that is below it, or one program.
//! Everything here blocks.

mod classify;
mod delta;
mod describe;
mod extent;
pub(super) mod git;
mod history;
pub(super) mod linked;
mod outline;
pub(crate) mod roots;
mod versions;
mod walk;

pub use classify::is_dependency;
pub(crate) use classify::{dependency_directory, package_of};
pub use delta::{Delta, Step};
pub use extent::MAX_BURST_GAP;
pub use extent::MAX_DEPLOY_PERIOD;
pub(crate) use outline::written_at;
pub(crate) use roots::find as roots;

use super::store::objects::Need;
use super::{Attributes, Goal, Store, layout};
use crate::watch::Watch;
use delta::Place;
use hale_host::path::{self, Control, Last, Resolved};
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use walk::{Listing, Stat};

/// A larger file is compared by its metadata, and not stored.
const MAX_FILE_BYTES: u64 = 512 << 20;
/// The limit for the paths that a tree remembers as data.
const MAX_DATA_PATHS: usize = 512;

/// A tree in a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tree {
    /// The accounts that led Hale to it.
    pub named_by: Control,
    /// The path by which a server's configuration names it.
    pub named_as: Option<PathBuf>,
    /// The symbolic links on the way to it.
    pub links: Vec<PathBuf>,
    /// The account that runs its code.
    pub user: u32,
    /// Whether each request reads the code again, so that a change needs no restart.
    pub is_live: bool,
    /// What the service writes in it.
    pub data: BTreeSet<String>,
    /// The places outside it to which its links lead, as in `shared/`. Release 0.13 did not record them.
    pub(super) linked: Option<Vec<(PathBuf, Control)>>,
    /// The object that holds its [`Manifest`].
    pub manifest: Option<Digest>,
    /// Identifies the metadata of all of its files.
    listing: Option<Digest>,
    /// When its code last changed.
    pub deployed_at: Timestamp,
    /// The name and version of its package.
    pub package: Option<String>,
    /// Why some contents are not stored.
    pub gap: Option<String>,
    /// A client of an SQL database that is among its dependencies.
    pub(super) driver: Option<String>,
    /// The documents that the service rarely writes, each with the time of its content.
    pub(crate) documents: BTreeMap<String, Timestamp>,
    /// The paths that a deploy is most likely to touch.
    sentinels: Vec<String>,
}

/// The files of a tree, by their relative paths.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// Each file or link, with the [`Stat::stamp`] and the modification time that it had.
    files: BTreeMap<String, (Goal, u64, Timestamp)>,
    directories: BTreeMap<String, Attributes>,
    git: Option<git::Checkout>,
}

impl Manifest {
    pub(super) fn digests(&self) -> impl Iterator<Item = Digest> {
        let of_git = self.git.iter().flat_map(|git| git.files.values());
        self.files
            .values()
            .map(|(state, ..)| state)
            .chain(of_git)
            .filter_map(Goal::content)
    }
}

/// Returns the absolute path of an entry. A tree of one file has an entry without a name.
pub fn at(root: &Path, name: &str) -> PathBuf {
    if name.is_empty() {
        root.to_owned()
    } else {
        root.join(name)
    }
}

impl Tree {
    /// Resolves an entry with the rights of those who named the tree, and through no link.
    pub(crate) fn open(&self, root: &Path, name: &str) -> io::Result<Resolved> {
        let path = at(root, name);
        let found = path::resolve_for(&self.named_by, &path, Last::Keep)?;
        match found.path() == path {
            true => Ok(found),
            false => Err(io::Error::other(
                "a symbolic link has replaced one of its directories",
            )),
        }
    }

    /// Reads an entry. What Hale may not read is identified by its metadata, and has no copy.
    fn state(
        &self,
        root: &Path,
        name: &str,
        stat: &Stat,
    ) -> (Goal, io::Result<Option<std::fs::File>>) {
        let read = || {
            let found = self.open(root, name)?;
            if stat.is_link {
                return Ok((Goal::Link(found.link_target()?, stat.attributes), None));
            } else if stat.size > MAX_FILE_BYTES {
                return Err(io::Error::other("it is larger than 512 MiB"));
            }
            let mut file = found.open()?;
            let digest = Digest::of_copy(io::Read::take(&file, stat.size), io::sink())?;
            if walk::stamp(&file.metadata()?) != stat.stamp {
                return Err(io::Error::other("it changed while it was read"));
            }
            file.rewind()?;
            Ok((Goal::File(digest, stat.attributes), Some(file)))
        };
        match read() {
            Ok((state, file)) => (state, Ok(file)),
            Err(error) => (
                Goal::File(Digest::of(&stat.stamp.to_be_bytes()), stat.attributes),
                Err(error),
            ),
        }
    }

    /// Returns the paths that a deploy is most likely to touch.
    pub fn sentinels(&self, root: &Path) -> impl Iterator<Item = PathBuf> {
        self.sentinels.iter().map(move |name| at(root, name))
    }

    /// Adds the paths whose change suggests a deploy to a watch.
    pub fn watch(&self, root: &Path, watch: &mut Watch) {
        self.sentinels(root).for_each(|path| watch.add(&path));
    }

    /// Records the current files, unless code has changed after `worked_at`, the time up to which
    /// the service is known to work with it.
    pub fn record(&mut self, store: &Store, root: &Path, worked_at: Timestamp) -> io::Result<()> {
        let is_complete = self.gap.is_none() && self.linked.is_some();
        if is_complete && store.was_listed_since(self.listing, worked_at) {
            return Ok(());
        }
        let mut listing = Listing::read(store, self, root)?;
        self.linked = Some(linked::find(self, root, &listing));
        if self.listing == Some(listing.digest) && self.gap.is_none() {
            return Ok(());
        }
        let known = self
            .manifest
            .and_then(|digest| store.objects().json::<Manifest>(&digest).ok());
        let delta = known
            .as_ref()
            .map(|known| Delta::between(store, self, root, (known, &listing), Place::Same));
        let deployed_at = match &delta {
            Some(delta) => delta.last_at.max(self.deployed_at),
            None => listing.newest_code(),
        };
        if deployed_at > worked_at {
            return Err(io::Error::other(
                "Hale has not seen the version that the service loaded",
            ));
        }
        let written = delta.into_iter().flat_map(|delta| delta.written);
        let room = MAX_DATA_PATHS.saturating_sub(self.data.len());
        self.data
            .extend(written.chain(listing.data.iter().cloned()).take(room));
        listing.files.retain(|name, _| !self.is_data(name));
        let (known, mut manifest, mut gap) = (known.unwrap_or_default(), Manifest::default(), None);
        for (name, stat) in &listing.files {
            let is_stored = |state: &Goal| {
                self.gap.is_none() || state.content().is_none_or(|d| store.objects().has(&d))
            };
            let state = match known
                .files
                .get(name)
                .filter(|(_, stamp, _)| *stamp == stat.stamp)
            {
                Some((state, ..)) if gap.is_some() || is_stored(state) => state.clone(),
                _ => {
                    let (state, file) = self.state(root, name, stat);
                    let is_personal = !is_dependency(name) && layout::is_personal(&at(root, name));
                    let stored = file.and_then(|file| match state.content().zip(file) {
                        Some((digest, file)) if !is_personal => {
                            store.objects().put(&digest, file, stat.size, Need::Copy)
                        }
                        _ => Ok(()),
                    });
                    gap = gap.or(stored.err().map(|why| {
                        format!(
                            "some files have only a digest, such as {}: {why}",
                            layout::name(&at(root, name))
                        )
                    }));
                    state
                }
            };
            manifest
                .files
                .insert(name.clone(), (state, stat.stamp, stat.modified_at));
        }
        manifest.directories = listing
            .directories
            .iter()
            .map(|(name, stat)| (name.clone(), stat.attributes))
            .collect();
        manifest.git = listing
            .git
            .clone()
            .map(|git| git.stored(store, self, root))
            .transpose()?;
        self.manifest = Some(store.objects().put_json(&manifest)?);
        self.driver = listing
            .directories
            .keys()
            .find(|name| is_dependency(name) && super::data::is_driver(name))
            .cloned();
        (self.listing, self.sentinels) = (Some(listing.digest), listing.sentinels());
        (self.deployed_at, self.gap) = (deployed_at, gap);
        Ok(())
    }

    pub(crate) fn is_data(&self, name: &str) -> bool {
        !self.data.is_empty() && walk::lineage(name).any(|above| self.data.contains(above))
    }
}
