//! The store's files. A service's directory has `SERIAL.snapshot`, `history` and one file per
//! content, named by its digest. Everything here blocks.

use super::{Entry, MAX_SNAPSHOTS};
use hale_host::time::timestamp;
use hale_host::{Optional, ReadError};
use hale_model::{Digest, Timestamp};
use serde::de::DeserializeOwned;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

const HISTORY: &str = "history";
const SNAPSHOT_SUFFIX: &str = ".snapshot";

pub(super) fn file_name(digest: &Digest) -> String {
    let text = digest.to_string();
    text.rsplit(':').next().unwrap_or_default().to_owned()
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.collect()
}

pub(super) fn load(directory: &Path) -> BTreeMap<String, Entry> {
    let load = |name: String| (name.clone(), load_service(&directory.join(name)));
    names(directory)
        .into_iter()
        .filter(|name| name != super::objects::DIRECTORY && name != super::archives::DIRECTORY)
        .map(load)
        .collect()
}

fn load_service(directory: &Path) -> Entry {
    let mut entry = Entry::default();
    for name in names(directory) {
        let Some(Ok(serial)) = name.strip_suffix(SNAPSHOT_SUFFIX).map(str::parse::<u64>) else {
            continue;
        };
        match parse(&directory.join(name)) {
            Ok(snapshot) => entry.snapshots.push((serial, Arc::new(snapshot))),
            Err(error) => {
                tracing::warn!(%error, "skipping a damaged snapshot");
                entry.damage = Some(error);
            }
        }
    }
    entry.snapshots.sort_by_key(|(serial, _)| Reverse(*serial));
    entry.snapshots.truncate(MAX_SNAPSHOTS);
    match parse(&directory.join(HISTORY)).optional() {
        Ok(history) => entry.history = history.unwrap_or_default(),
        Err(error) => tracing::warn!(%error, "skipping a damaged history of changes"),
    }
    entry
}

fn parse<T: DeserializeOwned>(path: &Path) -> Result<T, ReadError> {
    let bytes = fs::read(path).map_err(|e| ReadError::io(path.display(), &e))?;
    serde_json::from_slice(&bytes).map_err(|e| ReadError::malformed(path.display(), e))
}

/// Errors omit the digest, with which a short secret could be guessed.
pub(super) fn content(directory: &Path, digest: &Digest) -> Result<Vec<u8>, ReadError> {
    let bytes = fs::read(directory.join(file_name(digest)));
    let bytes = bytes.map_err(|e| ReadError::io("the known good copy", &e))?;
    match Digest::of(&bytes) == *digest {
        true => Ok(bytes),
        false => Err(ReadError::Malformed(
            "the known good copy is damaged".into(),
        )),
    }
}

/// Writes contents before the snapshots that refer to them, and deletes nothing until all is written.
pub(super) fn save(directory: &Path, entry: &Entry) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    for (digest, bytes) in &entry.contents {
        write(&directory.join(file_name(digest)), bytes)?;
    }
    let mut needed: BTreeSet<String> = entry.digests().iter().map(file_name).collect();
    for (serial, snapshot) in &entry.snapshots {
        let name = format!("{serial}{SNAPSHOT_SUFFIX}");
        write(&directory.join(&name), &serde_json::to_vec(&**snapshot)?)?;
        needed.insert(name);
    }
    write(
        &directory.join(HISTORY),
        &serde_json::to_vec(&entry.history)?,
    )?;
    File::open(directory)?.sync_all()?;
    for name in names(directory) {
        if name != HISTORY && !needed.contains(&name) {
            fs::remove_file(directory.join(name))?;
        }
    }
    Ok(())
}

/// Replaces a file atomically, unless it already has this content.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|stored| stored == bytes) {
        return Ok(());
    }
    let temporary = path.with_file_name("incomplete");
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(temporary, path)
}

/// Returns whether the directory was last written before `limit`, and has been deleted.
pub(super) fn remove_if_older(directory: &Path, limit: Timestamp) -> bool {
    let written = fs::metadata(directory).and_then(|metadata| metadata.modified());
    written.is_ok_and(|at| timestamp(at) < limit) && fs::remove_dir_all(directory).is_ok()
}
