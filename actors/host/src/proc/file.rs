//! Reads the kernel's files with typed errors.

use crate::ReadError;
use procfs::FromRead;
use std::fs;
use std::io::Read;
use std::path::PathBuf;

pub(super) fn bytes(path: &str) -> Result<Vec<u8>, ReadError> {
    // These files report a size of 0, so `fs::read` would need many small reads. `take` omits the
    // query for the size. The process sensor reads one file per process in every cycle.
    let mut bytes = Vec::with_capacity(4096);
    let read = fs::File::open(path).and_then(|file| file.take(u64::MAX).read_to_end(&mut bytes));
    read.map(|_| bytes).map_err(|e| ReadError::io(path, &e))
}

/// Replaces invalid UTF-8: any user can put it in the name of a process or socket.
pub(super) fn text(path: &str) -> Result<String, ReadError> {
    Ok(String::from_utf8_lossy(&bytes(path)?).into_owned())
}

pub(super) fn parsed<T: FromRead>(path: &str) -> Result<T, ReadError> {
    match text(path)?.as_bytes() {
        // Some files of a process are empty while it exits.
        [] => Err(ReadError::Absent(format!("{path} is empty"))),
        content => T::from_read(content).map_err(|e| ReadError::procfs(path, e)),
    }
}

pub(super) fn link(path: &str) -> Result<PathBuf, ReadError> {
    match fs::read_link(path) {
        // Any user can open a file whose path is too long to show. The link still leads to it.
        Err(e) if e.kind() == std::io::ErrorKind::InvalidFilename => Ok(path.into()),
        target => target.map_err(|e| ReadError::io(path, &e)),
    }
}

pub(super) fn metadata(path: &str) -> Result<fs::Metadata, ReadError> {
    fs::metadata(path).map_err(|e| ReadError::io(path, &e))
}

/// Returns the entries of a directory whose names are numbers.
pub(super) fn numbers(path: &str) -> Result<Vec<i32>, ReadError> {
    let failed = |e| ReadError::io(path, &e);
    let mut numbers = vec![];
    for entry in fs::read_dir(path).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.parse::<i32>().ok()));
    }
    Ok(numbers)
}
