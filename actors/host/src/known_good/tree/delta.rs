//! How a tree differs from its manifest.

use super::classify::{self, Author, Traits};
use super::walk::{Listing, lineage};
use super::{Manifest, Tree, describe, git};
use crate::known_good::store::objects::Need;
use crate::known_good::{Attributes, Goal, Store};
use crate::path::Access;
use hale_model::sync::lock;
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A file that changes within this time of a deploy's code may be a part of that deploy.
const COMPANION_PERIOD: Duration = Duration::from_secs(3);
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

/// What a deploy has changed in a tree.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Delta {
    /// The files and links.
    pub steps: Vec<Step>,
    /// The directories above them that only the known good, and only the current version has.
    pub directories: [BTreeMap<String, Attributes>; 2],
    /// The deploy in its author's terms.
    pub(crate) summary: String,
    pub(crate) first_at: Timestamp,
    pub(crate) last_at: Timestamp,
    /// The other files that differ, which a restore leaves as they are.
    pub(crate) left: Vec<String>,
    /// One of those that the deploy may have changed.
    pub(crate) unclear: Option<String>,
    /// The files and directories that this comparison shows to be data.
    pub(in crate::known_good) written: BTreeSet<String>,
    /// Why a restore would leave a checkout inconsistent.
    pub(crate) obstacle: Option<String>,
}

impl Tree {
    /// Compares the files at `root` with the manifest.
    pub(crate) fn compare(&self, store: &Store, root: &Path) -> io::Result<Arc<Delta>> {
        static CACHE: Mutex<VecDeque<([Digest; 2], Arc<Delta>)>> = Mutex::new(VecDeque::new());
        let manifest = self.manifest.ok_or(io::ErrorKind::NotFound)?;
        let listing = Listing::read(store, self, root)?;
        if self.listing == Some(listing.digest) {
            store.note_listing(listing.digest);
            return Ok(Arc::default());
        }
        // `git status` rewrites the index.
        let index = git::read(self, root, git::INDEX).unwrap_or_default();
        let key = [
            manifest,
            Digest::of_parts(&[listing.digest.as_bytes(), &index]),
        ];
        if let Some((_, delta)) = lock(&CACHE).iter().find(|(known, _)| *known == key) {
            return Ok(Arc::clone(delta));
        }
        let delta = Arc::new(Delta::between(
            store,
            self,
            root,
            &store.objects().json(&manifest)?,
            &listing,
        ));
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

/// Returns each file that differs, with its author and the time of the change.
fn differing(
    tree: &Tree,
    root: &Path,
    old: &Manifest,
    new: &Listing,
    is_committed: impl Fn(&str) -> bool,
) -> Vec<(Step, Author, Timestamp)> {
    let removed = old
        .files
        .keys()
        .filter(|name| !new.files.contains_key(*name));
    let removed = removed
        .filter(|name| !tree.is_data(name) && lineage(name).all(|above| !new.data.contains(above)));
    let examine = |name: &String| {
        let (was, is) = (old.files.get(name), new.files.get(name));
        if was.map(|(_, stamp, _)| *stamp) == is.map(|stat| stat.stamp) {
            return None;
        }
        let states = [
            was.map_or(Goal::Absent, |was| was.0.clone()),
            is.map_or(Goal::Absent, |stat| tree.state(root, name, stat).0),
        ];
        let stat = is.or_else(|| lineage(name).find_map(|above| new.directories.get(above)))?;
        let traits = Traits {
            name,
            attributes: states.iter().find_map(Goal::attributes)?,
            is_added: was.is_none(),
            is_committed: is_committed(name),
            is_copy: is.is_some_and(|stat| stat.is_copy),
            is_writable: stat.is_writable,
        };
        let modified_at = [was.map(|was| was.2), is.map(|stat| stat.modified_at)];
        (!states[0].has_content_of(&states[1])).then(|| {
            (
                Step {
                    name: name.clone(),
                    states,
                    modified_at,
                },
                classify::author(&traits),
                stat.changed_at,
            )
        })
    };
    new.files
        .keys()
        .chain(removed)
        .filter_map(examine)
        .collect()
}

impl Delta {
    pub(super) fn between(
        store: &Store,
        tree: &Tree,
        root: &Path,
        old: &Manifest,
        new: &Listing,
    ) -> Self {
        let mut delta = Self::default();
        let commits = old
            .git
            .as_ref()
            .zip(new.git.as_ref())
            .filter(|(a, b)| a.commit != b.commit);
        let committed = commits
            .map(|(was, _)| delta.committed(store, tree, root, was))
            .unwrap_or_default();
        let all = differing(tree, root, old, new, |name| committed.contains(name));
        // The time of a removal is only an upper bound, so it counts only if there is no other.
        let times = |is_exact: bool| {
            all.iter()
                .filter(move |(step, by, _)| {
                    *by == Author::Deploy && (step.states[1] != Goal::Absent) == is_exact
                })
                .map(|(.., at)| *at)
        };
        let mut deployed =
            BTreeSet::from_iter(times(true).chain(commits.map(|(_, is)| is.changed_at)));
        if deployed.is_empty() {
            deployed.extend(times(false));
        }
        let with_code = BTreeSet::from_iter(
            old.files
                .iter()
                .filter(|(name, (state, ..))| {
                    state
                        .attributes()
                        .is_some_and(|a| classify::is_program(name, a))
                })
                .flat_map(|(name, _)| lineage(name)),
        );
        for (step, author, at) in all {
            let is_near = deployed
                .range(at.minus(COMPANION_PERIOD)..=at.plus(COMPANION_PERIOD))
                .next()
                .is_some();
            if author == Author::Deploy || author == Author::Companion && is_near {
                delta.steps.push(step);
                continue;
            } else if is_near && step.states[0] != Goal::Absent {
                delta.unclear = Some(step.name.clone());
            } else if deployed.is_empty()
                && author == Author::Service
                && !crate::known_good::layout::is_code(step.name.as_ref())
            {
                let directory = lineage(&step.name).nth(1).filter(|above| {
                    step.states[0] == Goal::Absent
                        && !above.is_empty()
                        && !with_code.contains(above)
                });
                delta.written.insert(directory.unwrap_or(&step.name).into());
            }
            delta.left.push(step.name);
        }
        delta.left.extend(new.data.iter().cloned());
        (delta.first_at, delta.last_at) = deployed
            .first()
            .copied()
            .zip(deployed.last().copied())
            .unwrap_or_default();
        delta.summary = describe::deploy(
            store,
            tree,
            root,
            &delta.steps,
            commits.map(|(a, b)| [a.commit.as_str(), &b.commit]),
        );
        delta.add_directories(old, new);
        if let Some(name) = committed.iter().find(|name| tree.is_data(name)) {
            delta.obstacle = Some(format!(
                "the commit changed {name}, which is among the service's data and would stay as it is"
            ));
        }
        for (name, was) in commits.iter().flat_map(|(was, _)| &was.files) {
            let attributes = tree
                .open(root, name)
                .ok()
                .and_then(|found| found.metadata().ok().map(Attributes::from));
            let is = git::read(tree, root, name)
                .zip(attributes)
                .map_or(Goal::Absent, |(bytes, attributes)| {
                    Goal::File(Digest::of(&bytes), attributes)
                });
            delta.steps.push(Step {
                name: name.clone(),
                states: [was.clone(), is],
                modified_at: [None; 2],
            });
        }
        delta
    }

    /// Returns the files that differ between a checkout's earlier index and its current one.
    fn committed(
        &mut self,
        store: &Store,
        tree: &Tree,
        root: &Path,
        was: &git::Checkout,
    ) -> BTreeSet<String> {
        let old = was
            .files
            .get(git::INDEX)
            .and_then(Goal::content)
            .and_then(|digest| store.objects().read(&digest).ok());
        let Some((old, new)) = old.zip(git::read(tree, root, git::INDEX)) else {
            return BTreeSet::new();
        };
        let [Some(old), Some(new)] =
            [&old, &new].map(|index| git::tracked(index, was.commit.len() / 2))
        else {
            self.obstacle = Some(
                "Hale cannot read the Git index, so the checkout may be left with local changes"
                    .into(),
            );
            return BTreeSet::new();
        };
        let changed = old
            .keys()
            .chain(new.keys())
            .filter(|name| old.get(*name) != new.get(*name));
        changed
            .map(|name| String::from_utf8_lossy(name).into_owned())
            .collect()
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
