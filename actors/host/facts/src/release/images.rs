//! Keeps a copy of a container's image during its deploy, whose script may prune it.
//!
//! A tag would not survive `prune --all`, and would make the script's own `docker rmi ID` fail.

use crate::facts::Facts;
use hale_host::container::Image;
use hale_host::{Optional, ReadError, path, proc};
use hale_model::quantity::Unit;
use hale_snapshots::known_good::Store;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

const MAX_IMAGE_BYTES: u64 = 2 << 30;
/// The disk must have this many times an image's size free. Docker makes a copy too, and the deploy
/// pulls another image.
const MIN_ROOM_FACTOR: u64 = 5;

/// Returns the image of the service's snapshot, and the file for its copy.
fn known(facts: &Facts) -> Option<(String, PathBuf)> {
    let id = facts.known_good().ok()??.image_id()?.to_owned();
    let file = facts.resources.known_good.image_file(&id)?;
    Some((id, file))
}

/// Returns why the image gets no copy, if so.
pub async fn gap(facts: &Facts) -> Option<String> {
    let (id, file) = known(facts)?;
    let size = Box::pin(Image::inspect(&id)).await.ok()?.size;
    let disk = proc::system::file_system(file.ancestors().nth(2)?).ok()?;

    let shown = Unit::Bytes.format(size as f64);
    if size > MAX_IMAGE_BYTES {
        return Some(format!("its {shown} exceed the limit of 2 GiB for a copy"));
    }
    let has_room = disk.f_bavail.saturating_mul(disk.f_frsize) >= size * MIN_ROOM_FACTOR;
    (!has_room).then(|| format!("the disk has too little room for a copy of its {shown}"))
}

/// Copies the image, unless there is a copy or a [`gap`].
///
/// # Errors
/// If Docker or the file system fails.
pub async fn copy(facts: &Facts) -> Result<(), ReadError> {
    let Some((id, file)) = known(facts) else {
        return Ok(());
    };
    if path::is_file(&file) || Box::pin(gap(facts)).await.is_some() {
        return Ok(());
    }

    // Two services may have the same image, so only the first one creates this file.
    let failed = |error| ReadError::io(file.display(), &error);
    let incomplete = file.with_extension("incomplete");
    let directory = file.parent().unwrap_or(Path::new("/"));
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(failed)?;
    let output = File::create_new(&incomplete).map_err(failed)?;

    Box::pin(Image::inspect(&id).await?.save(output)).await?;
    std::fs::rename(incomplete, &file).map_err(failed)
}

/// Gives the image back to Docker if it is gone there. Returns its ID in that case.
///
/// # Errors
/// If Hale has no copy, or Docker refuses it.
pub async fn load_if_pruned(facts: &Facts) -> Result<Option<String>, ReadError> {
    let Some((id, file)) = known(facts) else {
        return Ok(None);
    };
    if Box::pin(Image::inspect(&id)).await.optional()?.is_some() {
        return Ok(None);
    }

    let lacking =
        |_| ReadError::Absent(format!("the image {id} was deleted, and Hale has no copy"));
    Box::pin(Image::load(File::open(file).map_err(lacking)?)).await?;
    Ok(Some(id))
}

/// Deletes all copies but those of the `wanted` images that Docker no longer has.
pub async fn discard_copies(store: &Store, wanted: Vec<String>) {
    let mut kept = vec![];
    for id in wanted {
        let file = store.image_file(&id).filter(|file| path::is_file(file));
        if file.is_some() && Box::pin(Image::inspect(&id)).await.is_err() {
            kept.extend(file);
        }
    }

    let all = store
        .image_directory()
        .and_then(|directory| path::list(directory).ok());
    for file in all
        .into_iter()
        .flatten()
        .filter(|file| !kept.contains(file))
    {
        if let Err(error) = std::fs::remove_file(&file) {
            tracing::warn!(file = %file.display(), %error, "failed to delete the copy of an image");
        }
    }
}
