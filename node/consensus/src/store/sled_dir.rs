//! A sled database whose writes are durable and whose size is bounded.
//!
//! sled 0.34 stores each page over 128 KiB in a file of its own, a blob. It syncs neither blobs nor
//! its log, and never deletes the blob of a page that is split or merged just after it was written.
//! One small page also keeps a whole segment of the log in use. [`SledDir`] syncs blobs and log, and
//! reclaims their space by replacing the directory with a copy.
//!
//! If sled fails to write a blob, it leaves the log's buffer reserved. Every later flush then waits
//! for ever, including the one in its destructor, and holds a lock that all databases of the process
//! share. So a database is never used again after a failed write; see [`SledDir::write`].

use hale_model::sync::lock;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

const CACHE_BYTES: u64 = 8 << 20;
/// A database may grow by this much, or by a quarter, before a compaction is due.
const MIN_GROWTH_BYTES: u64 = 4 << 20;
/// A larger one may double, because its compaction delays writes for seconds.
const LARGE_BYTES: u64 = 64 << 20;
/// A compaction must leave this much space free.
const MIN_FREE_BYTES: u64 = 256 << 20;
/// How long to wait for sled's threads, or for an exiting process, to release a database.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a flush that takes long is checked for an error that did not wake it.
const FLUSH_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How late the timeouts of sled's threads may be, in nanoseconds.
const TIMER_SLACK: Option<NonZeroU64> = NonZeroU64::new(30_000_000_000);

/// Held from a write until its flush has ended, so that no flush meets another write's failure.
static WRITING: Mutex<()> = Mutex::new(());
/// The log files of the databases that could not be closed, by their directories.
static ABANDONED: Mutex<BTreeMap<PathBuf, File>> = Mutex::new(BTreeMap::new());

/// An open sled database and its directory.
pub struct SledDir {
    path: PathBuf,
    db: sled::Db,
    /// The length of each blob when it was last synced.
    blobs: Mutex<BTreeMap<PathBuf, u64>>,
    /// The size above which a compaction is due.
    max_bytes: u64,
    has_failed: AtomicBool,
}

impl SledDir {
    /// Opens or creates the database in `path`.
    ///
    /// # Errors
    /// Fails if it is damaged, unreadable or in use. sled panics on some kinds of damage.
    pub fn open(path: &Path) -> sled::Result<Self> {
        detach_abandoned(path)?;
        // If it stays locked, sled reports that.
        let _ = wait_until_closed(path);
        let config = sled::Config::new()
            .path(path)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None)
            .mode(sled::Mode::LowSpace);
        let db = with_lazy_timers(|| config.open())?;
        let path = path.canonicalize()?;
        // Either side of a compaction's exchange may be left over. Both are redundant.
        let _ = fs::remove_dir_all(staging(&path));
        Ok(Self {
            blobs: Mutex::new(list_blobs(&path)?),
            // All blobs may have leaked.
            max_bytes: size_limit(log_bytes(&path)),
            has_failed: AtomicBool::new(false),
            path,
            db,
        })
    }

    /// Returns the database.
    pub fn db(&self) -> &sled::Db {
        &self.db
    }

    /// Returns the size on disk in bytes.
    pub fn size(&self) -> u64 {
        self.db.size_on_disk().unwrap_or(0)
    }

    /// Applies a batch to one of the database's trees, and waits until the disk has it.
    ///
    /// # Errors
    /// Fails if the disk does. Every later write then fails at once, until the database is reopened.
    pub fn write(&self, tree: &sled::Tree, batch: sled::Batch) -> io::Result<()> {
        self.commit(|| tree.apply_batch(batch))
    }

    /// Waits until the disk has all earlier writes.
    fn sync(&self) -> io::Result<()> {
        self.commit(|| Ok(()))
    }

    fn commit(&self, change: impl FnOnce() -> sled::Result<()>) -> io::Result<()> {
        let writing = lock(&WRITING);
        if self.has_failed() {
            return Err(io::Error::other("an earlier write has failed"));
        }
        with_lazy_timers(change)
            .and_then(|()| self.flush())
            .inspect_err(|_| self.abandon())?;
        drop(writing);
        release_garbage();
        self.sync_files()
            .inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    /// Returns whether a write has failed, so that the database must be reopened.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Keeps sled's destructor from running, unless sled knows of the failure. This leaks its cache.
    fn abandon(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
        if self.db.context.global_error().is_ok() {
            std::mem::forget(self.db.clone());
            let log = File::options().write(true).open(self.path.join("db"));
            lock(&ABANDONED).extend(log.map(|log| (self.path.clone(), log)));
        }
    }

    /// Starts the write-back of the log. sled's threads record some errors without waking a flush
    /// that waits for them, but a second flush does wake it.
    fn flush(&self) -> sled::Result<()> {
        let (running, ended) = mpsc::channel::<()>();
        let wake = move || {
            while ended.recv_timeout(FLUSH_CHECK_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                if self.db.context.global_error().is_err() {
                    let _ = self.db.flush();
                }
            }
        };
        std::thread::scope(|scope| {
            let _ = std::thread::Builder::new().spawn_scoped(scope, wake);
            let flushed = with_lazy_timers(|| self.db.flush());
            drop(running);
            flushed.map(drop)
        })
    }

    fn sync_files(&self) -> io::Result<()> {
        let mut synced = lock(&self.blobs);
        let blobs = list_blobs(&self.path)?;
        let is_new = |(blob, len): &(&PathBuf, &u64)| synced.get(*blob) != Some(*len);
        let new: Vec<_> = blobs.iter().filter(is_new).collect();
        for (blob, _) in &new {
            unless_deleted(sync_path(blob))?;
        }
        if !new.is_empty() {
            sync_path(&self.path.join("blobs"))?;
        }
        *synced = blobs;
        drop(synced);
        File::open(self.path.join("db"))?.sync_data()
    }

    /// Returns whether [`Self::compact`] is due.
    pub fn needs_compaction(&self) -> bool {
        !self.has_failed() && log_bytes(&self.path) + self.blob_bytes() > self.max_bytes
    }

    fn blob_bytes(&self) -> u64 {
        lock(&self.blobs).values().sum()
    }

    /// Atomically replaces the directory with a copy of its rows and of the files `companions`. If
    /// that fails, the original stays in use. The caller must have dropped its trees.
    ///
    /// # Errors
    /// Fails only if the database cannot be reopened.
    pub fn compact(self, companions: &[&str]) -> sled::Result<Self> {
        let (path, staging) = (self.path.clone(), staging(&self.path));
        let (mut this, result) = match self.copy_to(&staging, companions) {
            Err(error) => (self, Err(error)),
            Ok(()) => {
                drop(self);
                // sled deletes blobs by path, so it must have finished with the original.
                let exchange = || renameat_with(CWD, &staging, CWD, &path, RenameFlags::EXCHANGE);
                let result = wait_until_closed(&path).and_then(|()| Ok(exchange()?));
                sync_path(path.parent().unwrap_or(&path))?;
                (Self::open(&path)?, result)
            }
        };
        if let Err(error) = result {
            tracing::warn!(path = %path.display(), %error, "failed to compact a database; will retry when it has grown");
            let _ = fs::remove_dir_all(staging);
        }
        this.max_bytes = size_limit(this.size());
        Ok(this)
    }

    /// Writes a durable copy, and compares it with the original.
    fn copy_to(&self, target: &Path, companions: &[&str]) -> io::Result<()> {
        let disk = rustix::fs::statvfs(&self.path)?;
        if disk.f_bavail.saturating_mul(disk.f_frsize) < MIN_FREE_BYTES + self.size() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        fs::create_dir(target)?;
        fs::set_permissions(target, fs::metadata(&self.path)?.permissions())?;
        for name in companions {
            fs::hard_link(self.path.join(name), target.join(name))?;
        }
        let copy = Self::open(target)?;
        for name in self.db.tree_names() {
            let tree = copy.tree(&name)?;
            for row in &self.tree(&name)? {
                let (key, value) = row?;
                tree.insert(key, value).inspect_err(|_| copy.abandon())?;
            }
        }
        copy.sync()?;
        drop(copy);
        let copy = Self::open(target)?;
        for name in self.db.tree_names() {
            if !copy.tree(&name)?.iter().eq(&self.tree(&name)?) {
                return Err(io::Error::other("the copy differs from the original"));
            }
        }
        copy.sync()?;
        drop(copy);
        wait_until_closed(target)?;
        for entry in fs::read_dir(target)? {
            sync_path(&entry?.path())?;
        }
        sync_path(target)
    }

    fn tree(&self, name: &[u8]) -> sled::Result<sled::Tree> {
        match self.db.name() == name {
            true => Ok((*self.db).clone()),
            false => self.db.open_tree(name),
        }
    }
}

/// Lets sled free the pages and log buffers that this thread has replaced. It collects dozens for each
/// thread first, and a node writes from many threads, the more the busier its host is.
fn release_garbage() {
    // An object is freed 2 epochs after it was handed in, and each call begins at most one.
    for _ in 0..2 {
        crossbeam_epoch::pin().flush();
    }
}

/// Makes a call that may start sled's 7 permanent threads. Each would wake every second only to wait
/// again. They inherit the caller's timer slack (prctl(2)), which delays that but never their work.
fn with_lazy_timers<T>(call: impl FnOnce() -> T) -> T {
    /// Also restores the default if sled panics.
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            let _ = rustix::thread::set_current_timer_slack(None);
        }
    }

    let _reset = Reset;
    let _ = rustix::thread::set_current_timer_slack(TIMER_SLACK);
    call()
}

/// Gives a directory a new log file, because an abandoned database keeps the old one locked.
fn detach_abandoned(path: &Path) -> io::Result<()> {
    let (mut all, path) = (lock(&ABANDONED), path.canonicalize().unwrap_or_default());
    let Some(old) = all.get(&path) else {
        return Ok(());
    };
    let (log, copy) = (path.join("db"), path.with_added_extension("copy"));
    if log.exists() {
        let copied = fs::copy(&log, &copy).and_then(|_| sync_path(&copy));
        copied.inspect_err(|_| drop(fs::remove_file(&copy)))?;
        fs::rename(copy, log)?;
        sync_path(&path)?;
    }
    // It stays open, so only this returns its space.
    old.set_len(0)?;
    all.remove(&path);
    Ok(())
}

fn size_limit(compact_bytes: u64) -> u64 {
    match compact_bytes < LARGE_BYTES {
        true => compact_bytes + MIN_GROWTH_BYTES.max(compact_bytes / 4),
        false => compact_bytes * 2,
    }
}

fn log_bytes(dir: &Path) -> u64 {
    fs::metadata(dir.join("db")).map_or(0, |file| file.len())
}

fn staging(path: &Path) -> PathBuf {
    path.with_added_extension("compacting")
}

fn sync_path(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// sled's threads delete blobs at any time.
pub(super) fn unless_deleted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn list_blobs(dir: &Path) -> io::Result<BTreeMap<PathBuf, u64>> {
    let mut blobs = BTreeMap::new();
    for entry in fs::read_dir(dir.join("blobs"))? {
        let entry = entry?;
        blobs.extend(unless_deleted(entry.metadata())?.map(|m| (entry.path(), m.len())));
    }
    Ok(blobs)
}

fn wait_until_closed(dir: &Path) -> io::Result<()> {
    let (file, started) = (File::open(dir.join("db"))?, Instant::now());
    while let Err(error) = file.try_lock() {
        if started.elapsed() > LOCK_TIMEOUT {
            return Err(error.into());
        }
        std::thread::park_timeout(Duration::from_millis(5));
    }
    // Closing would not release the lock while a child process that is being started shares it.
    file.unlock()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits and merges a page of large rows until a compaction is due.
    fn bloated(path: &Path) -> SledDir {
        let dir = SledDir::open(path).unwrap();
        dir.db.open_tree("other").unwrap().insert("a", "1").unwrap();
        for key in 0..10 {
            dir.db.insert([key], vec![key; 20_000]).unwrap();
        }
        for _ in 0..500 {
            for key in 10..24 {
                dir.db.insert([key], "temporary").unwrap();
            }
            for key in 10..24 {
                dir.db.remove([key]).unwrap();
            }
            dir.sync().unwrap();
            if dir.needs_compaction() {
                return dir;
            }
        }
        panic!("sled no longer leaks blobs");
    }

    fn rows(dir: &SledDir) -> Vec<(sled::IVec, sled::IVec)> {
        let other = dir.tree(b"other").unwrap();
        dir.db.iter().chain(&other).map(Result::unwrap).collect()
    }

    #[test]
    fn a_compaction_keeps_rows_and_companions_and_frees_leaked_blobs() {
        let top = tempfile::tempdir().unwrap();
        let (real, link) = (top.path().join("real"), top.path().join("link"));
        fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, &link).unwrap();
        fs::write(real.join("FORMAT"), "1").unwrap();
        let dir = bloated(&link);
        let before = rows(&dir);
        let dir = dir.compact(&["FORMAT"]).unwrap();
        assert!(dir.blob_bytes() < MIN_GROWTH_BYTES / 2 && !dir.needs_compaction());
        assert!(link.is_symlink() && !staging(&real).exists());
        assert_eq!(fs::read_to_string(link.join("FORMAT")).unwrap(), "1");
        drop(dir);
        assert!(before.len() == 11 && rows(&SledDir::open(&link).unwrap()) == before);
    }

    #[test]
    fn small_lasting_rows_between_large_updates_take_bounded_space() {
        let top = tempfile::tempdir().unwrap();
        let mut dir = SledDir::open(&top.path().join("state")).unwrap();
        for n in 0..1000_u32 {
            dir.db.insert(n.to_be_bytes(), "lasting").unwrap();
            let other = dir.tree(b"other").unwrap();
            other.insert("hot", vec![n as u8; 60_000]).unwrap();
            drop(other);
            dir.sync().unwrap();
            if dir.needs_compaction() {
                dir = dir.compact(&[]).unwrap();
            }
        }
        assert!(dir.size() < 2 * MIN_GROWTH_BYTES, "{} bytes", dir.size());
        assert_eq!(rows(&dir).len(), 1001);
    }

    #[test]
    fn a_blob_that_cannot_be_written_blocks_neither_this_database_nor_another() {
        let top = tempfile::tempdir().unwrap();
        let [path, blobs, aside] = ["a", "a/blobs", "aside"].map(|name| top.path().join(name));
        let put = |dir: &SledDir, key: &str, bytes| {
            let mut batch = sled::Batch::default();
            batch.insert(key, vec![7; bytes]);
            dir.write(&dir.db, batch).is_ok()
        };
        let dir = SledDir::open(&path).unwrap();
        assert!(put(&dir, "before", 1));
        fs::rename(&blobs, &aside).unwrap();
        assert!(!put(&dir, "large", 300_000));
        fs::rename(&aside, &blobs).unwrap();
        assert!(!put(&dir, "refused", 1));
        drop(dir);
        assert!(put(&SledDir::open(&top.path().join("b")).unwrap(), "a", 1));
        let dir = SledDir::open(&path).unwrap();
        assert!(put(&dir, "after", 300_000));
        assert_eq!(
            Vec::from_iter(rows(&dir).into_iter().map(|row| row.0)),
            ["after", "before"]
        );
    }

    #[test]
    fn a_failed_compaction_keeps_the_original_and_is_not_repeated_at_once() {
        let top = tempfile::tempdir().unwrap();
        let dir = bloated(&top.path().join("state"));
        let before = rows(&dir);
        let dir = dir.compact(&["missing"]).unwrap();
        assert!(rows(&dir) == before && !dir.needs_compaction());
        assert!(!staging(&dir.path).exists());
    }

    #[test]
    fn the_copy_of_an_interrupted_compaction_is_removed() {
        let top = tempfile::tempdir().unwrap();
        let path = top.path().join("state");
        let dir = bloated(&path);
        let before = rows(&dir);
        dir.copy_to(&staging(&path), &[]).unwrap();
        drop(dir);
        assert!(rows(&SledDir::open(&path).unwrap()) == before);
        assert!(!staging(&path).exists());
    }
}
