//! Finds the files that differ between a tree's manifest and its listing, and what Git knows of them.

use super::classify::{self, Author, Traits};
use super::extent::{self, Written};
use super::walk::{Listing, lineage};
use super::{Manifest, Step, Tree, git, history};
use crate::known_good::snapshot::changed_at;
use crate::known_good::{Attributes, Goal, layout};
use hale_model::{Digest, Timestamp};
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the directories that have a program somewhere below them.
pub(super) fn with_code(manifest: &Manifest) -> BTreeSet<&str> {
    let is_program = |(name, (state, ..)): &(&String, &(Goal, u64, Timestamp))| {
        let attributes = state.attributes();
        attributes.is_some_and(|known| classify::is_program(name, known))
    };
    let programs = manifest.files.iter().filter(is_program);
    programs.flat_map(|(name, _)| lineage(name)).collect()
}

/// The two versions of a tree.
pub(super) struct Versions<'a> {
    pub(super) tree: &'a Tree,
    pub(super) root: &'a Path,
    pub(super) old: &'a Manifest,
    pub(super) new: &'a Listing,
    pub(super) with_code: BTreeSet<&'a str>,
    /// The earlier and the current commit, if they differ.
    pub(super) commits: Option<(&'a git::Checkout, &'a git::Checkout)>,
    /// How their indexes differ, if Hale can read them.
    pub(super) moved: Option<git::Move>,
}

impl Versions<'_> {
    /// Returns each file that differs.
    pub(super) fn differing(&self) -> Vec<Written> {
        let is_data = |name: &String| {
            self.tree.is_data(name) || lineage(name).any(|above| self.new.data.contains(above))
        };
        // The manifest of an earlier release may have private files.
        let is_listed = |name: &String| !is_data(name) && !name.split('/').any(layout::is_private);
        let removed = (self.old.files.keys())
            .filter(|name| !self.new.files.contains_key(*name) && is_listed(name));
        let names = self.new.files.keys().chain(removed);
        names.filter_map(|name| self.examine(name)).collect()
    }

    fn examine(&self, name: &String) -> Option<Written> {
        let was = self.old.files.get(name);
        let is = self.new.files.get(name);
        if was.map(|(_, stamp, _)| *stamp) == is.map(|stat| stat.stamp) {
            return None;
        }
        let step = Step {
            name: name.clone(),
            states: [
                was.map_or(Goal::Absent, |was| was.0.clone()),
                is.map_or(Goal::Absent, |stat| {
                    self.tree.state(self.root, name, stat).0
                }),
            ],
            modified_at: [was.map(|was| was.2), is.map(|stat| stat.modified_at)],
        };

        // Without the indexes, the commit is taken for all that was written as it arrived.
        let stat =
            is.or_else(|| lineage(name).find_map(|above| self.new.directories.get(above)))?;
        let is_committed = match (&self.moved, self.commits) {
            (Some(moved), _) => moved.committed.contains(name),
            (None, Some((_, new))) => extent::is_near(&[new.changed_at], stat.changed_at),
            (None, None) => false,
        };
        let [old, new] = &step.states;
        if old.has_content_of(new) && !(is_committed && step.changes_execution()) {
            return None;
        }

        let traits = Traits {
            name,
            attributes: step.states.iter().find_map(Goal::attributes)?,
            is_added: was.is_none(),
            is_dependency: self.is_dependency(name, new),
            is_committed,
            is_copy: is.is_some_and(|stat| stat.is_copy),
            is_writable: stat.is_writable,
        };
        Some(Written {
            author: classify::author(&traits),
            at: stat.changed_at,
            is_dependency: traits.is_dependency,
            is_tracked: self.moved.iter().any(|moved| moved.tracked.contains(name)),
            is_committed,
            step,
        })
    }

    /// A directory for suppliers' uploads can be called `vendor` too, so its name is not enough.
    fn is_dependency(&self, name: &str, state: &Goal) -> bool {
        let Some(directory) = classify::dependency_directory(name) else {
            return false;
        };
        let has_held_code =
            self.with_code.contains(directory) || !self.old.directories.contains_key(directory);
        let owner = self.new.directories.get(directory);
        let is_foreign = (state.attributes().zip(owner))
            .is_some_and(|(file, owner)| ![0, owner.attributes.uid].contains(&file.uid));
        has_held_code && !is_foreign
    }

    /// Returns why the checkout would be left in a state that Git does not expect.
    pub(super) fn obstacle(&self, deployed_at: Timestamp) -> Option<String> {
        let has_index = self
            .commits
            .is_some_and(|(old, _)| old.files.contains_key(git::INDEX));
        if has_index && self.moved.is_none() {
            return Some(
                "Hale cannot read the Git index, so the checkout may be left with local changes"
                    .into(),
            );
        }
        let mut committed = self.moved.iter().flat_map(|moved| &moved.committed);
        if let Some(name) = committed.find(|name| self.tree.is_data(name)) {
            return Some(format!(
                "the commit changed {name}, which is among the service's data and would stay as it is"
            ));
        }

        // A checkout that is too large a part of the host to be a tree, or that Hale cannot read.
        let top = git::enclosing(&self.tree.open(self.root, "").ok()?)?.top;
        let git = top.child(".git".as_ref()).ok()?;
        let git = git.metadata().ok()?;
        let may_have_moved = !git.is_dir() || changed_at(git) >= deployed_at;
        may_have_moved.then(|| {
            let top = top.path();
            format!(
                "the Git checkout in {} would stay at its new commit",
                top.display()
            )
        })
    }

    /// Returns why another change cannot be separated from the marked files.
    pub(super) fn entanglement(&self, files: &[Written], marks: &[bool]) -> Option<String> {
        // Only Git shows that an earlier edit is no part of the deploy. Old code ignores a new file.
        let moved_at = self.commits.map(|(_, new)| new.changed_at);

        // `git pull --autostash` writes the uncommitted edits again.
        let stashed_until = moved_at.map(|at| at.plus(extent::MAX_BURST_GAP));
        let mut kept = files
            .iter()
            .zip(marks)
            .filter(|(_, is_marked)| !**is_marked);
        let is_doubtful = |file: &Written| {
            let is_code = file.is_program() || file.is_dependency && file.author == Author::Deploy;
            is_code && !file.is_added() && Some(file.at) > stashed_until
        };
        if let Some((file, _)) = kept.find(|(file, _)| is_doubtful(file)) {
            return Some(format!(
                "{} was changed separately and would stay, in a combination that has never run",
                file.step.name
            ));
        }

        if let Some(name) = self.moved.as_ref().and_then(|moved| moved.edited.as_ref()) {
            return Some(format!("it cannot keep the uncommitted changes of {name}"));
        }
        let earlier = extent::committed_earlier(files, moved_at?)?;
        Some(format!(
            "it would also undo an earlier change of {}",
            earlier.step.name
        ))
    }

    /// Returns the deliberate act among the steps.
    pub(super) fn withdrawal(&self, steps: &[Step]) -> Option<String> {
        let (old, new) = self.commits?;
        if history::has_gone_back(self.tree, self.root, [&old.commit, &new.commit]) {
            return Some(format!(
                "{} was rolled back from commit {:.7} to {:.7}",
                self.root.display(),
                old.commit,
                new.commit
            ));
        }

        let was_executable = |step: &Step| {
            step.states[0]
                .attributes()
                .is_some_and(|a| a.mode & 0o100 != 0)
        };
        let disabled = steps
            .iter()
            .find(|step| step.changes_execution() && was_executable(step))?;
        Some(format!("an execute bit of {} was removed", disabled.name))
    }

    /// Returns the steps that move `HEAD`, its branch and the index.
    pub(super) fn git_steps(&self) -> impl Iterator<Item = Step> {
        let files = self.commits.iter().flat_map(|(old, _)| &old.files);
        files.map(|(name, was)| {
            let found = self.tree.open(self.root, name).ok();
            let attributes = found.and_then(|found| found.metadata().ok().map(Attributes::from));
            let is = git::read(self.tree, self.root, name).zip(attributes);
            let is = is.map_or(Goal::Absent, |(bytes, attributes)| {
                Goal::File(Digest::of(&bytes), attributes)
            });
            Step {
                name: name.clone(),
                states: [was.clone(), is],
                modified_at: [None; 2],
            }
        })
    }
}
