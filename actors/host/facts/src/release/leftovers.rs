//! Finds what has changed during a deploy, and is still changed after its undo.

use super::{open_changes, project_directory};
use crate::facts::Facts;
use hale_host::{blocking, path};
use hale_model::Timestamp;
use hale_model::change::{Change, Part};
use hale_snapshots::known_good::snapshot::changed_at;
use hale_snapshots::known_good::{Snapshot, Store, packages, tree};
use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// How many entries below `/etc` are examined.
const MAX_ENTRIES: usize = 20_000;
/// The files that the system writes for itself.
const DERIVED: [&str; 3] = ["/etc/ld.so.cache", "/etc/.pwd.lock", "/etc/mtab"];

type Period = RangeInclusive<Timestamp>;

/// Returns the service's differences in code and settings. A new directory or commit with the earlier
/// content is none, because many tools go back in that way.
pub async fn differences(facts: &Facts) -> Vec<Change> {
    let mut all = Box::pin(open_changes(facts)).await;
    all.retain(|change| change.part <= Part::Configuration);
    let (Ok(Some(known)), store) = (facts.known_good(), facts.resources.known_good.clone()) else {
        return all;
    };

    let unfiltered = all.clone();
    let filter = move || {
        all.retain(|change| has_same_code(change, &known, &store) != Some(true));
        all
    };
    blocking(filter).await.unwrap_or(unfiltered)
}

fn has_same_code(change: &Change, known: &Snapshot, store: &Store) -> Option<bool> {
    let subject = Path::new(&change.subject);
    let delta = match known.trees.get(subject) {
        Some(own) => own.compare(store, subject),
        None => {
            let old = subject.with_file_name(&known.links.get(subject)?.target);
            let [old, new] = [&old, subject].map(|one| path::resolve(one, path::Last::Follow));
            known
                .trees
                .get(&old.ok()?.path())?
                .compare_successor(store, &new.ok()?.path())
        }
    };
    Some(
        delta
            .ok()?
            .steps
            .iter()
            .all(|step| step.name.starts_with(".git/")),
    )
}

/// Returns the files in a service's trees and Compose project that last changed in a period.
pub async fn of_service(facts: &Facts, period: Period) -> BTreeSet<PathBuf> {
    let known = facts.known_good().ok().flatten().unwrap_or_default();
    let (store, project) = (
        facts.resources.known_good.clone(),
        project_directory(facts).await,
    );

    let find = move || {
        let listed = project.and_then(|directory| path::list(directory).ok());
        let mut all = BTreeSet::from_iter(listed.into_iter().flatten());
        for (root, own) in &known.trees {
            let delta = own.compare(&store, root).unwrap_or_default();
            all.extend(delta.left.iter().map(|name| tree::at(root, name)));
        }
        all.retain(|file| is_left(file, &period));
        all
    };
    blocking(find).await.unwrap_or_default()
}

/// Returns the same for the host's settings and its list of packages.
pub async fn of_host(period: Period) -> BTreeSet<PathBuf> {
    let find = move || {
        let mut queue = VecDeque::from(["/etc", packages::DATABASE].map(PathBuf::from));
        let mut found = BTreeSet::new();
        for _ in 0..MAX_ENTRIES {
            let Some(next) = queue.pop_front() else { break };
            if next.symlink_metadata().is_ok_and(|own| own.is_dir()) {
                queue.extend(path::list(&next).into_iter().flatten());
            } else if is_left(&next, &period) && !DERIVED.iter().any(|one| next == Path::new(one)) {
                found.insert(next);
            }
        }
        found
    };
    blocking(find).await.unwrap_or_default()
}

/// What the undo has written is newer than the period.
fn is_left(file: &Path, period: &Period) -> bool {
    let found = file.symlink_metadata();
    found.is_ok_and(|own| !own.is_dir() && period.contains(&changed_at(&own)))
}
