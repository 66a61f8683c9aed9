//! Shifts a running host's wall clock with `libfaketime`. The monotonic clock is unaffected.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The wall clock of one host.
#[derive(Debug, Clone)]
pub(super) struct Clock {
    library: PathBuf,
    file: PathBuf,
}

impl Clock {
    /// Creates a clock without an offset, or returns `None` if the library is not installed.
    pub(super) fn create(file: PathBuf) -> Option<Self> {
        let multiarch = fs::read_dir("/usr/lib").ok()?.flatten();
        let library = multiarch
            .map(|d| d.path().join("faketime/libfaketimeMT.so.1"))
            .find(|p| p.is_file())?;
        let this = Self { library, file };
        this.set(0).ok()?;
        Some(this)
    }

    /// Sets the offset, which takes effect within a second.
    pub(super) fn set(&self, seconds: i64) -> Result<(), String> {
        // Replace the file atomically, because the host may read it at any time.
        let new = self.file.with_extension("new");
        let written = fs::write(&new, format!("{seconds:+}\n"));
        let placed = written.and_then(|()| fs::rename(&new, &self.file));
        placed.map_err(|e| format!("{}: {e}", self.file.display()))
    }

    /// Makes a command use this clock.
    pub(super) fn apply_to(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library);
        command.env("FAKETIME_TIMESTAMP_FILE", &self.file);
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        // The interval between reads of the file, in seconds.
        command.env("FAKETIME_CACHE_DURATION", "1");
    }
}
