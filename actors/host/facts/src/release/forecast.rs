//! Finds out before a deploy's steps what would keep Hale from undoing them.

use super::{further_data, list_data, volumes};
use crate::facts::{Facts, container};
use hale_host::container::{Container, Engine, Replacement};
use hale_host::time::now;
use hale_host::{blocking, path};
use hale_snapshots::known_good::Snapshot;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// A data file that has changed within this time is likely to change during a deploy too.
const BUSY_PERIOD: Duration = Duration::from_secs(120);
/// How long Hale observes data files, to tell one that is replaced from a new one.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(2);

/// Returns the obstacles, each as a clause that can follow "because".
pub async fn obstacles(facts: &Facts) -> Vec<String> {
    let Ok(Some(known)) = facts.known_good() else {
        return vec![];
    };
    let mut all = vec![];

    match container::in_place_of_unit(facts).await {
        Some(own) => all.extend(Box::pin(of_container(own, &known)).await),
        None => all.extend(Box::pin(of_files(facts, &known)).await),
    }

    let busy = Box::pin(busy_file(facts, &known)).await;
    all.extend(busy.map(|file| {
        let file = file.display();
        format!(
            "{file} keeps being written, and Hale cannot tell that from a conversion of the data"
        )
    }));
    all
}

/// Returns why an upgrade of the service's own package could not be undone.
pub async fn package_obstacle(facts: &Facts) -> Option<String> {
    let known = facts.known_good().ok()??;
    if container::in_place_of_unit(facts).await.is_some() {
        return None;
    }
    Box::pin(known.package_obstacle(&facts.resources.known_good)).await
}

async fn of_container(own: &Container, known: &Snapshot) -> Option<String> {
    if own.engine != Engine::Docker {
        return Some("Hale restores only the images of Docker's containers".into());
    } else if own.guests().await.is_ok_and(|all| !all.is_empty()) {
        return Some(format!(
            "another container uses the network of {}",
            own.name
        ));
    }

    let plan = Box::pin(Replacement::plan(&own.name, known.image_id()?, None)).await;
    plan.err().map(|error| error.to_string())
}

async fn of_files(facts: &Facts, known: &Arc<Snapshot>) -> Option<String> {
    let name = facts.name();
    if known.image.is_some() {
        return Some(format!(
            "a unit runs the container of {name}, and would start the new image again"
        ));
    } else if !facts.service().await.ok()??.can_restart {
        return Some(format!("{name} has no `unit` or `restart_command`"));
    } else if known.files.is_empty() && known.trees.is_empty() {
        return Some(format!("Hale has found no files of {name}"));
    } else if let Some(file) = known.unloaded.first() {
        return Some(format!(
            "{} changed after {name} started, and before Hale had a copy; restart {name} once",
            file.display()
        ));
    }

    // A program that is too large for a snapshot is skipped too, but a tree or a package holds it.
    let known = Arc::clone(known);
    let find = move || {
        let is_code = |skipped: &str| {
            known.trees.contains_key(std::path::Path::new(skipped))
                || path::metadata(skipped).is_ok_and(|found| found.is_dir())
        };
        let skipped = known.skipped.iter().find(|one| is_code(&one.path))?;
        Some(format!(
            "Hale has no complete copy of {}: {}",
            skipped.path, skipped.reason
        ))
    };
    blocking(find).await.ok()?
}

/// Returns a data file that clients keep changing.
async fn busy_file(facts: &Facts, known: &Arc<Snapshot>) -> Option<PathBuf> {
    let (store, volumes) = (facts.resources.known_good.clone(), volumes(facts).await);
    let own = Arc::clone(known);
    let read = move || {
        let (more, since) = (
            further_data(&own, &store, volumes),
            now().minus(BUSY_PERIOD),
        );
        own.data_written_since(since, None, more.clone()).ok()??;
        Some((own.data_updated_since(since, more.clone()), more))
    };
    let (updated, more) = blocking(read).await.ok()??;
    if updated.is_some() {
        return updated;
    }

    let (listed, since) = (list_data(facts).await?, now());
    tokio::time::sleep(OBSERVATION_PERIOD).await;
    let own = Arc::clone(known);
    let replaced = blocking(move || own.data_written_since(since, Some(&listed), more));
    replaced.await.ok()?.ok()?
}
