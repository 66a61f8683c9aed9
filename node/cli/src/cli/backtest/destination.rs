//! Checks the file of `--html` before the backtest runs.

use crate::cli::CliError;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Refuses a file that is an input under any name, or that cannot be written. An existing file
/// keeps its content, and a new one is not left behind.
pub(super) fn check(file: &Path, inputs: &[PathBuf]) -> Result<(), CliError> {
    let cannot_write = |source| CliError::file("write", file, source);
    let mut options = OpenOptions::new();
    options.write(true);
    let Ok(existing) = fs::metadata(file) else {
        options.create_new(true).open(file).map_err(cannot_write)?;
        return fs::remove_file(file).map_err(cannot_write);
    };
    let is_same = |input: &&PathBuf| {
        fs::metadata(input).is_ok_and(|m| (m.dev(), m.ino()) == (existing.dev(), existing.ino()))
    };
    if let Some(input) = inputs.iter().find(is_same) {
        return Err(CliError::usage(
            format!("--html would overwrite the input {}", input.display()),
            "name another file, such as --html backtest.html",
        ));
    }
    // Opening and closing a pipe would end its reader.
    if existing.is_file() || existing.is_dir() {
        options.open(file).map_err(cannot_write)?;
    }
    Ok(())
}
