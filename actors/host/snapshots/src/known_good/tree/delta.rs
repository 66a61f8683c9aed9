//! How a tree differs from its manifest.

use super::classify::{self, Author};
use super::extent::{self, Written};
use super::versions::{Versions, with_code};
use super::walk::{Listing, lineage};
use super::{Manifest, Tree, describe, git};
use crate::known_good::store::objects::Need;
use crate::known_good::{Attributes, Goal, Store, data, layout};
use hale_host::path::Access;
use hale_model::sync::lock;
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// How many comparisons are kept. An incident repeats one every few seconds.
const MAX_CACHED: usize = 8;

/// One path in its two versions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// The path within the tree.
    pub name: String,
    /// The known good and the current state.
    pub states: [Goal; 2],
    /// Their modification times, by which `rsync` and compiled caches recognize them.
    pub modified_at: [Option<Timestamp>; 2],
}

impl Step {
    /// Returns whether one version is executable and the other is not, which Git records.
    pub fn changes_execution(&self) -> bool {
        matches!(&self.states, [Goal::File(_, old), Goal::File(_, new)] if (old.mode ^ new.mode) & 0o100 != 0)
    }
}

/// Where the current version of a tree is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Same,
    /// In another directory, to which a link was switched.
    Other,
}

/// What a deploy has changed in a tree.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Delta {
    /// The files and links.
    pub steps: Vec<Step>,
    /// The directories above them that only the known good, and only the current version has.
    pub directories: [BTreeMap<String, Attributes>; 2],
    /// The deploy in its author's terms.
    pub(crate) summary: String,
    /// When the deploy began.
    pub first_at: Timestamp,
    /// When code last changed, in the deploy or outside it.
    pub last_at: Timestamp,
    /// The other files that differ, which a restore leaves as they are.
    pub left: Vec<String>,
    /// One of those that the deploy may have changed.
    pub unclear: Option<String>,
    /// The files and directories that this comparison shows to be data.
    pub(in crate::known_good) written: BTreeSet<String>,
    /// Why a restore would leave a checkout inconsistent.
    pub obstacle: Option<String>,
    /// What matters only before a restore.
    #[serde(skip)]
    pub context: Context,
}

/// How a deploy relates to the other work in its tree.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Context {
    /// The programs that were changed outside the deploy, and stay.
    pub kept: Vec<String>,
    /// Why another change cannot be separated from the deploy.
    pub entanglement: Option<String>,
    /// The deliberate act that a restore would reverse.
    pub withdrawal: Option<String>,
    /// The files whose earlier version would return, each with whether it is gone now.
    pub replaced: Vec<(String, bool)>,
    /// A dependency that is the client of a store other than an SQL database.
    pub store_client: Option<String>,
    /// The files among those that are left which the known good version had too.
    pub rewritten: Vec<String>,
    /// Whether the whole tree was deleted, as by a script that prunes old releases.
    pub is_pruned: bool,
}

impl Tree {
    /// Compares the files at `root` with the manifest.
    pub fn compare(&self, store: &Store, root: &Path) -> io::Result<Arc<Delta>> {
        self.compare_at(store, root, Place::Same)
    }

    /// Does the same with the release that has replaced this one, all of which would go back.
    pub fn compare_successor(&self, store: &Store, root: &Path) -> io::Result<Arc<Delta>> {
        self.compare_at(store, root, Place::Other)
    }

    fn compare_at(&self, store: &Store, root: &Path, place: Place) -> io::Result<Arc<Delta>> {
        static CACHE: Mutex<VecDeque<([Digest; 2], Arc<Delta>)>> = Mutex::new(VecDeque::new());
        let manifest = self.manifest.ok_or(io::ErrorKind::NotFound)?;
        if place == Place::Same
            && hale_host::path::is_absent(root)
            && let Some(deploy) = store.deploy_of(root).filter(|one| one.consent.is_some())
        {
            let known = store.objects().json(&manifest)?;
            return Ok(Arc::new(Delta::of_pruned(known, deploy.began_at)));
        }

        let listing = Listing::read(store, self, root)?;
        if self.listing == Some(listing.digest) {
            store.note_listing(listing.digest);
            return Ok(Arc::default());
        }

        // `git status` rewrites the index, and an announcement says which writes are one deploy.
        let index = git::read(self, root, git::INDEX).unwrap_or_default();
        let deploy = store.deploy_of(root).map(|one| one.id).unwrap_or_default();
        let parts = [
            listing.digest.as_bytes(),
            &index[..],
            deploy.as_bytes(),
            &[place as u8],
        ];
        let key = [manifest, Digest::of_parts(&parts)];
        if let Some((_, delta)) = lock(&CACHE).iter().find(|(known, _)| *known == key) {
            return Ok(Arc::clone(delta));
        }
        let known = store.objects().json(&manifest)?;
        let delta = Arc::new(Delta::between(store, self, root, (&known, &listing), place));
        let mut cache = lock(&CACHE);
        cache.retain(|([known, _], _)| *known != manifest);
        cache.push_front((key, Arc::clone(&delta)));
        cache.truncate(MAX_CACHED);
        Ok(delta)
    }

    /// Returns whether the known good version can be put back whole, within the rights of those who
    /// named the tree.
    pub(in crate::known_good) fn can_restore(
        &self,
        store: &Store,
        root: &Path,
        delta: &Delta,
    ) -> bool {
        delta.steps.iter().all(|step| {
            let is_open = self.open(root, &step.name).is_ok_and(|found| {
                found.require(Access::Replace).is_ok()
                    && !found.metadata().is_ok_and(|m| m.is_dir())
            });
            is_open
                && step.states[0]
                    .content()
                    .is_none_or(|digest| store.objects().has(&digest))
        })
    }
}

impl Delta {
    /// Describes a tree that a deploy has deleted. Only the undo of that deploy creates one again.
    fn of_pruned(known: Manifest, at: Timestamp) -> Self {
        let step = |(name, (state, _, modified_at))| Step {
            name,
            states: [state, Goal::Absent],
            modified_at: [Some(modified_at), None],
        };
        Self {
            steps: known.files.into_iter().map(step).collect(),
            directories: [known.directories, BTreeMap::new()],
            summary: "was deleted".into(),
            first_at: at,
            last_at: at,
            context: Context {
                is_pruned: true,
                ..Context::default()
            },
            ..Self::default()
        }
    }

    pub(super) fn between(
        store: &Store,
        tree: &Tree,
        root: &Path,
        (old, new): (&Manifest, &Listing),
        place: Place,
    ) -> Self {
        let commits =
            (old.git.as_ref().zip(new.git.as_ref())).filter(|(a, b)| a.commit != b.commit);
        let mut versions = Versions {
            tree,
            root,
            old,
            new,
            with_code: with_code(old),
            commits,
            moved: commits
                .and_then(|(was, _)| git::Move::read(store, tree, root, (was, &new.files))),
        };
        let files = versions.differing();

        // A commit of what the tree already had deploys nothing, and stays.
        if files.iter().all(|file| !file.is_committed) {
            (versions.commits, versions.moved) = (None, None);
        }
        let moved_at = versions.commits.map(|(_, new)| new.changed_at);
        let marks = match (place, moved_at) {
            (Place::Other, _) => extent::of_successor(&files),
            (Place::Same, Some(moved_at)) => extent::of_commit(&files, moved_at),
            (Place::Same, None) => extent::of_burst(&files),
        };

        let marks = match store.deploy_of(root).filter(|_| place == Place::Same) {
            Some(deploy) => {
                extent::of_announced(&files, marks, deploy.began_at, moved_at.is_some())
            }
            None => marks,
        };

        let mut deployed = extent::times(&files, &marks);
        if let Some(moved_at) = moved_at {
            // A removal is dated by its directory, which may have changed again.
            deployed.retain(|_| {
                files
                    .iter()
                    .zip(&marks)
                    .any(|(f, is)| *is && !f.is_removed())
            });
            deployed.push(moved_at);
            deployed.sort_unstable();
        }
        let mut delta = Self {
            first_at: deployed.first().copied().unwrap_or_default(),
            last_at: deployed.last().copied().unwrap_or_default(),
            ..Self::default()
        };
        if place == Place::Same && !deployed.is_empty() {
            delta.obstacle = versions.obstacle(delta.first_at);
            delta.context.entanglement = versions.entanglement(&files, &marks);
        }

        for (file, is_marked) in files.into_iter().zip(marks) {
            if (is_marked || place == Place::Other) && file.step.states[0] != Goal::Absent {
                let replaced = (file.step.name.clone(), file.is_removed());
                delta.context.replaced.push(replaced);
            }
            match is_marked {
                true => delta.steps.push(file.step),
                false => delta.leave(file, &deployed, &versions),
            }
        }
        delta.left.extend(new.data.iter().cloned());

        let commits = (versions.commits).map(|(a, b)| [a.commit.as_str(), &b.commit]);
        delta.summary = describe::deploy(store, tree, root, &delta.steps, commits);
        delta.context.withdrawal = versions.withdrawal(&delta.steps);
        delta.context.store_client = (old.directories.keys())
            .find(|name| classify::is_dependency(name) && data::is_store_client(name))
            .cloned();
        delta.add_directories(old, new);
        delta.steps.extend(versions.git_steps());
        delta
    }

    /// Notes a file that is no part of the deploy, whose files changed at the sorted times `deployed`.
    fn leave(&mut self, file: Written, deployed: &[Timestamp], versions: &Versions<'_>) {
        let name = &file.step.name;
        let is_added = file.is_added();
        if file.is_program() {
            self.context.kept.push(name.clone());
            if !file.is_removed() {
                self.last_at = self.last_at.max(file.at);
            }
        } else if !is_added && extent::is_near(deployed, file.at) {
            self.unclear = Some(name.clone());
        } else if deployed.is_empty()
            && file.author == Author::Service
            && !layout::is_code(name.as_ref())
        {
            let directory = lineage(name).nth(1).filter(|above| {
                is_added && !above.is_empty() && !versions.with_code.contains(above)
            });
            self.written.insert(directory.unwrap_or(name).into());
        }
        self.context
            .rewritten
            .extend((!is_added).then(|| name.clone()));
        self.left.push(file.step.name);
    }

    fn add_directories(&mut self, old: &Manifest, new: &Listing) {
        for above in self
            .steps
            .iter()
            .flat_map(|step| lineage(&step.name).skip(1))
        {
            match (old.directories.get(above), new.directories.get(above)) {
                (Some(was), None) => self.directories[0].insert(above.into(), *was),
                (None, Some(is)) => self.directories[1].insert(above.into(), is.attributes),
                _ => None,
            };
            if new.nested.iter().any(|checkout| checkout == above) {
                self.obstacle = Some(format!(
                    "the Git checkout in ./{above} would stay at its new commit"
                ));
            }
        }
    }

    /// Identifies the known good and the current version.
    pub(in crate::known_good) fn versions(&self) -> [Digest; 2] {
        [0, 1].map(|side| {
            let steps = self.steps.iter().filter(|step| step.name != git::INDEX);
            let parts = BTreeSet::from_iter(
                steps.map(|step| step.states[side].fingerprint(step.name.as_ref())),
            );
            Digest::of_parts(&Vec::from_iter(
                parts.iter().map(|part| &part.as_bytes()[..]),
            ))
        })
    }

    /// Returns the delta that undoes this one's restore.
    #[must_use]
    pub fn reversed(mut self) -> Self {
        self.directories.reverse();
        for step in &mut self.steps {
            step.states.reverse();
            step.modified_at.reverse();
        }
        self
    }

    /// Stores the current version, and returns the object that holds this delta.
    pub(in crate::known_good) fn keep(
        &self,
        store: &Store,
        tree: &Tree,
        root: &Path,
    ) -> io::Result<Digest> {
        for step in &self.steps {
            if let Some(digest) = step.states[1].content() {
                let file = tree.open(root, &step.name)?.open()?;
                store
                    .objects()
                    .put(&digest, &file, file.metadata()?.len(), Need::Durable)?;
            }
        }
        store.objects().put_json(self)
    }
}
