//! Compares the releases between which a restore would switch. Every function blocks.

use super::plan::Planner;
use hale_host::path::{self, Last};
use hale_model::change::Part;
use hale_snapshots::known_good::tree::{self, Delta, Tree};
use hale_snapshots::known_good::{self, Goal, Revert};
use hale_snapshots::safety::{Question, Safety};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A tree of the snapshot and its successor.
pub(super) struct Deploy<'a> {
    pub(super) tree: &'a Tree,
    /// Where the successor is: in the same directory, or behind a switched link.
    pub(super) root: PathBuf,
    pub(super) is_in_place: bool,
    pub(super) delta: Arc<Delta>,
}

/// Returns where a path leads, or an empty path.
pub(super) fn real(path: &Path) -> PathBuf {
    let found = path::resolve(path, Last::Follow);
    found.map(|found| found.path()).unwrap_or_default()
}

impl Planner<'_> {
    /// Compares each tree with its successor.
    pub(super) fn deploys(&self, chosen: &[Revert], safety: &mut Safety) -> Vec<Deploy<'_>> {
        let mut all = vec![];
        let is_release = |one: &&Revert| one.part == Part::Release && one.path.is_absolute();
        for revert in chosen.iter().filter(is_release) {
            let old = match &revert.goal {
                Goal::Link(target, _) => real(&revert.path.with_file_name(target)),
                _ => revert.path.clone(),
            };
            let is_related = |root: &Path| root.starts_with(&old) || old.starts_with(root);
            if !self.latest.trees.keys().any(|root| is_related(root))
                && !old.parent().is_some_and(known_good::is_shared)
            {
                let why = "the snapshot lacks the code tree, so Hale cannot see whether the deploy brought a migration";
                safety.unknown(Question::Data, why);
            }

            for (known, tree) in self
                .latest
                .trees
                .iter()
                .filter(|(root, _)| is_related(root))
            {
                let below = known.strip_prefix(&old).ok().and_then(Path::to_str);
                let root =
                    below.map_or(known.clone(), |below| tree::at(&real(&revert.path), below));
                let is_in_place = root == *known;
                let delta = match revert.delta.clone() {
                    Some(delta) => Ok(delta),
                    None if is_in_place => tree.compare(self.store, &root),
                    None => tree.compare_successor(self.store, &root),
                };

                match delta {
                    Ok(delta) if delta.context.is_pruned => {}
                    Ok(delta) => all.push(Deploy {
                        tree,
                        root,
                        is_in_place,
                        delta,
                    }),
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    Err(error) => {
                        let root = root.display();
                        let why =
                            format!("Hale cannot read whether {root} has a migration: {error}");
                        safety.unknown(Question::Data, &why);
                    }
                }
            }
        }
        all
    }
}
