//! Recognizes a return to a version that the host had before. Its author has withdrawn the newer
//! one, which a restore would bring back. Every function blocks.

use super::deploys::Deploy;
use super::plan::Planner;
use hale_snapshots::known_good::{Goal, Revert, Snapshot};
use std::path::Path;
use std::time::Duration;

/// Releases that were unpacked closer together than this have no order.
const MIN_RELEASE_GAP: Duration = Duration::from_secs(2);

impl Planner<'_> {
    /// Describes the rollback, or another deliberate act of a deploy, that the reverts would reverse.
    pub(super) fn rollback(&self, chosen: &[Revert], deploys: &[Deploy<'_>]) -> Option<String> {
        if let Some(act) = deploys
            .iter()
            .find_map(|deploy| deploy.delta.context.withdrawal.clone())
        {
            return Some(act);
        }

        let earlier = || self.earlier.iter().map(|snapshot| &**snapshot);
        let revert = chosen.iter().find(|revert| {
            earlier().any(|snapshot| had_file(snapshot, revert)) || is_to_a_lower_number(revert)
        });
        let deploy = || {
            deploys.iter().find(|deploy| {
                is_older(deploy) || earlier().any(|snapshot| self.had_tree(snapshot, deploy))
            })
        };
        let path = revert
            .map(|revert| &revert.path)
            .or_else(|| Some(&deploy()?.root))?;
        Some(format!(
            "{} was rolled back to an earlier version",
            path.display()
        ))
    }

    fn had_tree(&self, snapshot: &Snapshot, deploy: &Deploy<'_>) -> bool {
        let tree = snapshot.trees.get(&deploy.root);
        let earlier =
            tree.filter(|tree| tree.deployed_at < deploy.tree.deployed_at || !deploy.is_in_place);
        let delta = earlier.and_then(|tree| tree.compare(self.store, &deploy.root).ok());
        delta.is_some_and(|delta| delta.steps.is_empty() && delta.context.kept.is_empty())
    }
}

fn had_file(snapshot: &Snapshot, revert: &Revert) -> bool {
    let content = snapshot
        .files
        .get(&revert.path)
        .and_then(|file| file.content);
    content.is_some() && content == revert.from.as_ref().and_then(Goal::content)
}

/// Returns whether a link leads to code that was on the host before the known good release.
fn is_older(deploy: &Deploy<'_>) -> bool {
    !deploy.is_in_place
        && !deploy.delta.steps.is_empty()
        && deploy.tree.deployed_at.since(deploy.delta.last_at) > MIN_RELEASE_GAP
}

fn is_to_a_lower_number(revert: &Revert) -> bool {
    match (&revert.goal, &revert.from) {
        (Goal::Link(old, _), Some(Goal::Link(new, _))) if revert.is_release() => precedes(new, old),
        _ => false,
    }
}

/// Returns whether two releases are named by a number, a version or a time, and the first is lower.
fn precedes(a: &Path, b: &Path) -> bool {
    let numbers = |path: &Path| -> Option<Vec<u64>> {
        let name = path.file_name()?.to_str()?;
        let version = name
            .rsplit_once('-')
            .filter(|(stem, _)| !stem.contains(char::is_numeric));
        let version = version
            .map_or(name, |(_, version)| version)
            .trim_start_matches('v');
        version
            .split(['.', '-', '_'])
            .map(|part| part.parse().ok())
            .collect()
    };
    numbers(a).zip(numbers(b)).is_some_and(|(a, b)| a < b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbered_releases_have_an_order() {
        for (a, b, expected) in [
            ("releases/9", "releases/10", true),
            ("shop-v1.9.3", "shop-v1.10.0", true),
            ("2027-01-02_0900", "2027-01-02_1000", true),
            ("releases/42", "releases/41", false),
            ("0a1b2c3", "9f8e7d6", false),
            ("blue", "green", false),
        ] {
            assert_eq!(precedes(a.as_ref(), b.as_ref()), expected, "{a}");
        }
    }
}
