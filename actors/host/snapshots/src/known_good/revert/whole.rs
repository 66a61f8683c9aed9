//! The reverts of a whole tree, package or image, and the reversal of any revert. This blocks.

use super::{Goal, Revert, current, describe};
use crate::known_good::tree::Delta;
use crate::known_good::{Snapshot, Store};
use hale_host::path::{self, Last};
use hale_model::change::{Change, Part, State};
use hale_model::{ServiceName, Timestamp};
use std::io;
use std::path::Path;
use std::sync::Arc;

impl Revert {
    /// Returns the revert of something that is replaced as a whole.
    pub(in crate::known_good) fn between(
        part: Part,
        path: &Path,
        [goal, from]: [Goal; 2],
        at: Timestamp,
    ) -> Self {
        let description = describe(path, &goal, at);
        Self {
            version: format!("{description}\0{from:?}"),
            fingerprint: from.fingerprint(path),
            path: path.to_owned(),
            from: Some(from),
            directories: vec![],
            account: None,
            withdrawal: None,
            delta: None,
            upgrade: None,
            kept: None,
            is_reversal: false,
            part,
            goal,
            description,
        }
    }

    pub(super) fn of_tree(
        change: &Change,
        snapshots: &[Arc<Snapshot>],
        store: &Store,
    ) -> Option<Self> {
        let (root, latest) = (Path::new(&change.subject), snapshots.first()?);
        let (own, is_good) = (latest.trees.get(root)?, change.state == State::Good);
        if is_good
            && (change.at != own.deployed_at || !own.compare(store, root).ok()?.steps.is_empty())
        {
            return None;
        }
        let fits = |known: &&Arc<Snapshot>| {
            known
                .trees
                .get(root)
                .is_some_and(|tree| !is_good || tree.deployed_at < own.deployed_at)
        };
        let known = snapshots.iter().find(fits)?;
        let mut tree = known
            .trees
            .get(root)
            .filter(|tree| tree.package == own.package)?
            .clone();
        tree.data.extend(own.data.iter().cloned());
        let delta = tree.compare(store, root).ok()?;
        let revert = Self::between(
            Part::Release,
            root,
            delta.versions().map(Goal::Tree),
            known.taken_at,
        );
        (!delta.steps.is_empty() && tree.can_restore(store, root, &delta)).then(|| Self {
            version: format!(
                "{}\0{} {}",
                revert.description,
                delta.last_at.as_millis(),
                delta.summary
            ),
            account: known.account,
            delta: Some(delta),
            ..revert
        })
    }

    /// Stores the version that this replaces, so that it can come back.
    ///
    /// # Errors
    /// If a tree has changed again, or its files cannot be stored.
    pub fn keep(&mut self, store: &Store, service: &ServiceName) -> io::Result<()> {
        if let Some(delta) = self.delta.take() {
            let latest = store.latest(service).ok().flatten().unwrap_or_default();
            let tree = latest
                .trees
                .get(&self.path)
                .ok_or(io::ErrorKind::NotFound)?;
            self.kept = Some(delta.keep(store, tree, &self.path)?);
        } else if matches!(self.from, Some(Goal::File(..)))
            && let Ok(bytes) = path::read(&self.path)
        {
            store.add_content(service, &bytes);
        }
        Ok(())
    }

    /// Returns the changes to a tree, once they have been [kept](Self::keep).
    ///
    /// # Errors
    /// If they are missing or damaged.
    pub fn steps(&self, store: &Store) -> io::Result<Delta> {
        let delta: Delta = store
            .objects()
            .json(&self.kept.ok_or(io::ErrorKind::NotFound)?)?;
        Ok(if self.is_reversal {
            delta.reversed()
        } else {
            delta
        })
    }

    /// Returns the revert that brings the rejected version back. A directory is never removed again.
    pub fn reversal(&self) -> Option<Self> {
        let from = self.from.clone().filter(|_| self.goal != Goal::Directory)?;
        let description = hale_model::redact::text(&format!(
            "bring back the rejected version of {}",
            self.path.display()
        ))
        .replace(char::is_control, "?");
        let description = if self.part == Part::Permissions {
            description.replacen("version", "owner and mode", 1)
        } else {
            description
        };
        Some(Self {
            version: format!("{description}\0{}", self.version),
            description,
            account: self.account,
            kept: self.kept,
            is_reversal: !self.is_reversal,
            ..Self::between(
                self.part,
                &self.path,
                [from, self.goal.clone()],
                Timestamp::default(),
            )
        })
    }

    /// Returns whether it brings back other code.
    pub fn is_release(&self) -> bool {
        self.part == Part::Release || matches!(self.goal, Goal::Image(_))
    }

    /// Returns whether a single path still has the state that this undoes.
    pub(crate) fn is_current(&self) -> bool {
        let found = path::resolve(&self.path, Last::Keep)
            .ok()
            .filter(|found| found.path() == self.path);
        let state = match self.goal {
            Goal::Tree(_) | Goal::Packages(_) | Goal::Image(_) => return true,
            Goal::Attributes(_) => {
                found.and_then(|found| Some(Goal::Attributes(found.metadata().ok()?.into())))
            }
            _ => found.as_ref().and_then(current),
        };
        state.is_some_and(|state| self.starts_from(&state))
    }
}
