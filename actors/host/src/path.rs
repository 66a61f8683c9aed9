//! The one way to open a path that another account may control.
//!
//! The node runs as root in directories that service accounts can write to. [`resolve`] therefore
//! opens one component at a time, by descriptor, and records every account that influenced where
//! the path leads. The result may be used only for what each of those accounts could do itself.
//! `docs/safety.md` has the rules. Every function blocks.

mod control;
mod inode;
mod resolved;
mod steering;

pub use control::{Account, Control, Principal};
pub use resolved::{Last, Resolved};
pub use steering::{Access, Refusal};

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use tokio::net::UnixStream;

/// The size limit of [`read`].
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Resolves a path, which need not exist.
///
/// # Errors
/// If a component cannot be opened, or with a [`Refusal`] if an account's link leads into a
/// directory that the account cannot enter.
pub fn resolve(path: impl AsRef<Path>, last: Last) -> io::Result<Resolved> {
    Resolved::new(path.as_ref(), last, &Control::default())
}

/// Resolves a path that was read from a file, such as an include. It leads only where the `authors`
/// of that file could go.
///
/// # Errors
/// As for [`resolve`].
pub fn resolve_for(authors: &Control, path: impl AsRef<Path>, last: Last) -> io::Result<Resolved> {
    Resolved::new(path.as_ref(), last, authors)
}

/// Returns who can change a file, or any directory or link on the way to it. For a missing file,
/// that includes everyone who can create it.
///
/// # Errors
/// As for [`resolve`].
pub fn control(path: impl AsRef<Path>) -> io::Result<Control> {
    Ok(resolve(path, Last::Follow)?.control())
}

/// Opens a regular file for reading.
///
/// # Errors
/// As for [`resolve`] and [`Resolved::open`].
pub fn open(path: impl AsRef<Path>) -> io::Result<File> {
    resolve(path, Last::Follow)?.open()
}

/// Reads a regular file of at most 16 MiB.
///
/// # Errors
/// As for [`open`], or if the file is larger.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_bounded(open(path)?)
}

/// Reads a text file of at most 16 MiB. Invalid UTF-8 is replaced.
///
/// # Errors
/// As for [`read`].
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    resolve(path, Last::Follow)?.read_to_string()
}

/// Returns the metadata of the file that a path leads to.
///
/// # Errors
/// As for [`resolve`], or if the file does not exist.
pub fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    resolve(path, Last::Follow)?.metadata().cloned()
}

/// Returns whether a path is known to lead to a regular file.
pub fn is_file(path: impl AsRef<Path>) -> bool {
    metadata(path).is_ok_and(|found| found.is_file())
}

/// Returns whether a path is known to lead nowhere. An unreadable path is not absent.
pub fn is_absent(path: impl AsRef<Path>) -> bool {
    metadata(path).is_err_and(|error| crate::ReadError::io("", &error).is_absent())
}

/// Returns a file's metadata without checking the links on the way, only to recognize the file.
///
/// # Errors
/// If the file does not exist or cannot be reached.
pub fn identify(path: impl AsRef<Path>) -> io::Result<Metadata> {
    std::fs::metadata(path)
}

/// Returns the text of a symbolic link.
///
/// # Errors
/// As for [`resolve`] and [`Resolved::link_target`].
pub fn link_target(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    resolve(path, Last::Keep)?.link_target()
}

/// Returns the entries of a directory. Their paths start with `directory` as it was given, so that
/// its links are checked again when an entry is opened.
///
/// # Errors
/// As for [`resolve`] and [`Resolved::entries`].
pub fn list<P: AsRef<Path>>(directory: P) -> io::Result<impl Iterator<Item = PathBuf>> {
    let entries = resolve(&directory, Last::Enter)?.entries()?;
    Ok(entries.map(move |entry| directory.as_ref().join(entry.file_name())))
}

/// Connects to a Unix socket.
///
/// # Errors
/// As for [`resolve`], or if the connection is refused or fails.
pub async fn connect(socket: impl AsRef<Path>) -> io::Result<UnixStream> {
    let socket = resolve(socket, Last::Follow)?;
    UnixStream::connect(socket.pinned_path(Access::Connect)?).await
}

/// Returns the directory that contains all matches of a glob. Any other path is returned as it is.
pub fn before_wildcards(glob: &Path) -> PathBuf {
    let is_literal = |part: &&OsStr| !part.to_string_lossy().contains(['*', '?', '[', '{']);
    match glob.iter().skip_while(is_literal).any(|part| part == "..") {
        true => "/".into(),
        false => glob.iter().take_while(is_literal).collect(),
    }
}

/// Reads an open file, and fails if it is too large.
pub fn read_bounded(file: File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![];
    if file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
        let kind = io::ErrorKind::FileTooLarge;
        return Err(io::Error::new(kind, "it is larger than 16 MiB"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests;
