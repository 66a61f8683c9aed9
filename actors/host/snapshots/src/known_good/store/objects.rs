//! The contents of code trees: each compressed, and stored once for all services. Everything here
//! blocks.

use super::disk::file_name;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use hale_model::sync::lock;
use hale_model::{Digest, human};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// The name of the directory, within that of the store.
pub(super) const DIRECTORY: &str = "objects";
/// The default limit for the contents, in MiB.
pub const DEFAULT_BUDGET_MIB: u64 = 1024;
/// A tenth of the disk stays free, within these limits.
const RESERVE_BYTES: [u64; 2] = [64 << 20, 4 << 30];
/// An object of this age may belong to a snapshot or a restore that is not complete yet.
const GRACE_PERIOD: Duration = Duration::from_secs(1800);

/// What an object is stored for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::known_good) enum Need {
    /// A copy, which the budget limits.
    Copy,
    /// A list of files, or the only copy of a rejected file.
    Durable,
}

/// Checks that the disk of a directory keeps its reserve with `size` more bytes.
pub(super) fn check_disk(directory: &Path, size: u64, need: Need) -> io::Result<()> {
    let disk = rustix::fs::statvfs(directory)?;
    let reserve = match need {
        Need::Copy => (disk.f_blocks.saturating_mul(disk.f_frsize) / 10)
            .clamp(RESERVE_BYTES[0], RESERVE_BYTES[1]),
        Need::Durable => RESERVE_BYTES[0],
    };

    if disk.f_bavail.saturating_mul(disk.f_frsize) < reserve.saturating_add(size)
        || disk.f_favail < disk.f_files / 10
    {
        return Err(io::Error::other(
            "the disk of the data directory is nearly full",
        ));
    }
    Ok(())
}

/// The stored contents. Without a directory, nothing can be stored.
#[derive(Default)]
pub struct Objects {
    directory: Option<PathBuf>,
    budget: AtomicU64,
    /// The space in use, once it has been counted. It is locked during each change.
    used: Mutex<Option<u64>>,
}

impl Objects {
    pub(super) fn within(store: &Path) -> Self {
        Self {
            directory: Some(store.join(DIRECTORY)),
            budget: (DEFAULT_BUDGET_MIB << 20).into(),
            used: Mutex::default(),
        }
    }

    /// Sets the limit for the contents.
    pub fn set_budget(&self, mebibytes: u64) {
        self.budget
            .store(mebibytes.saturating_mul(1 << 20), Ordering::Relaxed);
    }

    /// Returns that limit in bytes.
    pub(super) fn budget(&self) -> u64 {
        self.budget.load(Ordering::Relaxed)
    }

    fn path(&self, digest: &Digest) -> io::Result<PathBuf> {
        let directory = self
            .directory
            .as_ref()
            .ok_or_else(|| io::Error::other("there is no data directory"))?;
        Ok(directory.join(file_name(digest)))
    }

    fn entries(&self) -> impl Iterator<Item = (PathBuf, fs::Metadata)> {
        let all = self
            .directory
            .iter()
            .flat_map(fs::read_dir)
            .flatten()
            .flatten();
        all.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)))
    }

    pub(in crate::known_good) fn has(&self, digest: &Digest) -> bool {
        self.path(digest)
            .and_then(fs::metadata)
            .is_ok_and(|found| found.len() > 0)
    }

    /// Stores `size` bytes, which must have this digest.
    pub(in crate::known_good) fn put(
        &self,
        digest: &Digest,
        content: impl Read,
        size: u64,
        need: Need,
    ) -> io::Result<()> {
        let (path, mut used) = (self.path(digest)?, lock(&self.used));
        if self.has(digest) && (need == Need::Copy || self.copy(digest, io::sink()).is_ok()) {
            return File::open(&path)?.set_modified(SystemTime::now());
        }
        let (directory, temporary) = (path.with_file_name(""), path.with_file_name("incomplete"));
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)?;
        let used =
            used.get_or_insert_with(|| self.entries().map(|(_, found)| found.blocks() * 512).sum());
        check_disk(&directory, size, need)?;
        let budget = self.budget();
        if need == Need::Copy && used.saturating_add(size) >= budget {
            return Err(io::Error::other(format!(
                "the budget of {} (`snapshot_budget_mib`) is used up",
                human::size(budget)
            )));
        }
        let write = || {
            let mut encoder = GzEncoder::new(File::create(&temporary)?, Compression::fast());
            if Digest::of_copy(content.take(size), &mut encoder)? != *digest {
                return Err(io::Error::other("a file changed while it was read"));
            }
            let file = encoder.finish()?;
            if need == Need::Durable {
                file.sync_all()?;
            }
            fs::rename(&temporary, &path)?;
            Ok(file.metadata()?.blocks() * 512)
        };
        *used += write().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        Ok(())
    }

    /// Writes a content.
    ///
    /// # Errors
    /// If it is missing or damaged, or cannot be written.
    pub fn copy(&self, digest: &Digest, to: impl Write) -> io::Result<()> {
        match Digest::of_copy(GzDecoder::new(File::open(self.path(digest)?)?), to)? == *digest {
            true => Ok(()),
            false => Err(io::Error::other("the stored copy is damaged")),
        }
    }

    pub(in crate::known_good) fn read(&self, digest: &Digest) -> io::Result<Vec<u8>> {
        let mut bytes = vec![];
        self.copy(digest, &mut bytes).map(|()| bytes)
    }

    pub(in crate::known_good) fn put_bytes(&self, bytes: &[u8]) -> io::Result<Digest> {
        let digest = Digest::of(bytes);
        self.put(&digest, bytes, bytes.len() as u64, Need::Durable)?;
        File::open(self.path(&digest)?.with_file_name(""))?.sync_all()?;
        Ok(digest)
    }

    /// Stores a value as JSON, and returns its digest.
    pub fn put_json(&self, value: &impl Serialize) -> io::Result<Digest> {
        self.put_bytes(&serde_json::to_vec(value)?)
    }

    /// Reads a stored value.
    ///
    /// # Errors
    /// If it is missing or damaged.
    pub fn json<T: DeserializeOwned>(&self, digest: &Digest) -> io::Result<T> {
        Ok(serde_json::from_slice(&self.read(digest)?)?)
    }

    /// Deletes the objects that are neither needed nor new.
    pub(super) fn retain(&self, needed: &BTreeSet<Digest>) {
        let (needed, mut used) = (
            BTreeSet::from_iter(needed.iter().map(file_name)),
            lock(&self.used),
        );
        for (path, found) in self.entries() {
            let age = found.modified().ok().and_then(|at| at.elapsed().ok());
            if age > Some(GRACE_PERIOD) && !needed.contains(crate::known_good::layout::name(&path))
            {
                let _ = fs::remove_file(path);
            }
        }
        *used = None;
    }
}
