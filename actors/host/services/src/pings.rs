//! Keeps the latest ping of each heartbeat as the time of a file, so that it outlasts a restart.

use hale_model::Digest;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Their directory in the data directory.
const DIRECTORY: &str = "heartbeats";

/// The pings that a node has received. The default stores none.
#[derive(Debug, Clone, Default)]
pub struct Pings(Option<PathBuf>);

impl Pings {
    pub(crate) fn open(data_dir: &Path) -> Self {
        Self(Some(data_dir.join(DIRECTORY)))
    }

    /// Returns the file of a heartbeat. A check's name may be any text, so it is hashed.
    pub fn file(&self, name: &str) -> Option<PathBuf> {
        Some(
            self.0
                .as_ref()?
                .join(Digest::of(name.as_bytes()).to_string()),
        )
    }

    /// Records a ping. After the first, this needs no free space.
    ///
    /// # Errors
    /// If the file cannot be created or changed.
    pub fn record(&self, name: &str) -> io::Result<()> {
        let (Some(directory), Some(file)) = (&self.0, self.file(name)) else {
            return Err(io::Error::other("there is no data directory"));
        };
        fs::create_dir_all(directory)?;
        File::create(file)?.set_modified(SystemTime::now())
    }
}
