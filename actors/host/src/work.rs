//! Finds work in progress that a remediation could disrupt. The executor's guards decide what
//! follows from it.

pub mod hazard;
pub mod operator;
pub mod packages;
pub mod upgrades;

use crate::ReadError;
use crate::reading::scan;
use hale_model::Timestamp;
use std::os::unix::fs::MetadataExt;

/// What the guards need to know about a file.
#[derive(Debug, Clone, Copy)]
pub struct FileState {
    /// Whether it is a regular file that some users may not execute.
    pub lacks_execute_bit: bool,
    /// When its content or attributes last changed.
    pub changed_at: Timestamp,
}

/// Reads the state of the file that a path leads to.
pub async fn file_state(path: &str) -> Result<FileState, ReadError> {
    let file = path.to_owned();
    let read = move || std::fs::metadata(&file).map_err(|e| ReadError::io(&file, &e));
    let found = scan(path, read).await?;
    Ok(FileState {
        lacks_execute_bit: found.is_file() && found.mode() & 0o111 != 0o111,
        changed_at: Timestamp::from_secs(found.ctime()),
    })
}
