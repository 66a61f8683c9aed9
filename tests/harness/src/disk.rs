//! A small file system for a data directory, which a test can fill and empty.

use super::process::run;
use super::wait::skipped;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// A tmpfs that is unmounted on drop.
#[derive(Debug)]
pub struct Disk(PathBuf);

impl Disk {
    /// Mounts a tmpfs of `mib` MiB, or reports `test` as skipped if that is not possible.
    ///
    /// # Panics
    /// If the directory cannot be created.
    pub fn small(test: &str, at: &Path, mib: u64) -> Option<Self> {
        if !rustix::process::geteuid().is_root() {
            skipped(test, "mounting a small disk needs root");
            return None;
        }
        std::fs::create_dir_all(at).unwrap();
        let size = format!("size={mib}m");
        let mut mount = Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", &size, "hale-test"])
            .arg(at);
        if !mount.status().is_ok_and(|s| s.success()) {
            skipped(test, "this machine cannot mount a tmpfs");
            return None;
        }
        Some(Self(at.to_owned()))
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }

    /// Fills the file system until `left_mib` MiB are free.
    ///
    /// # Panics
    /// If the write fails.
    pub fn fill(&self, left_mib: u64) {
        let found = rustix::fs::statvfs(&self.0).unwrap();
        let free = found.f_bavail * found.f_frsize;
        let size = free.saturating_sub(left_mib << 20);
        let block = vec![0; 1 << 20];
        let mut file = std::fs::File::create(self.filler()).unwrap();
        for _ in 0..size >> 20 {
            std::io::Write::write_all(&mut file, &block).unwrap();
        }
    }

    /// Takes every byte that is free now.
    ///
    /// # Panics
    /// If the filler cannot be created.
    pub fn top_up(&self) {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.filler())
            .unwrap();
        let block = vec![0; 1 << 20];
        while std::io::Write::write_all(&mut file, &block).is_ok() {}
    }

    /// Frees the space that [`Self::fill`] used.
    ///
    /// # Panics
    /// If the file system was not filled.
    pub fn empty(&self) {
        std::fs::remove_file(self.filler()).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmounts lazily, because a node may still have files open.
        let mut umount = Command::new("umount");
        umount.arg("-l").arg(&self.0);
        if !std::thread::panicking() {
            run(&mut umount, Duration::from_secs(10));
        } else {
            umount.status().ok();
        }
    }
}
