//! Reads the mount points that the host mounts at boot (fstab(5)). Everything here blocks.

use crate::ReadError;
use crate::path::{self, Last};
use crate::proc::mounts::Mount;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const FILE: &str = "/etc/fstab";

/// An entry without the option `noauto`.
#[derive(Debug)]
pub struct Entry {
    /// The mount point as it is written.
    pub written: PathBuf,
    /// The mount point without symbolic links, which is how the kernel lists it.
    pub point: PathBuf,
    /// Whether it is mounted now.
    pub is_mounted: bool,
}

/// Returns the host's entries. `mounts` has what is mounted now.
pub fn read(mounts: &[Mount]) -> Result<Vec<Entry>, ReadError> {
    match path::read(FILE) {
        Ok(table) => Ok(entries(&String::from_utf8_lossy(&table), mounts)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(vec![]),
        Err(error) => Err(ReadError::io(FILE, &error)),
    }
}

/// Returns the entries of a table.
pub fn entries(table: &str, mounts: &[Mount]) -> Vec<Entry> {
    let is_mounted = |point: &Path| mounts.iter().any(|mount| mount.point == point);
    let entry = |written: PathBuf| {
        // A lookup of a mounted volume could wait for its server.
        let point = match is_mounted(&written) {
            true => written.clone(),
            false => without_links(&written),
        };
        Entry {
            is_mounted: is_mounted(&point),
            written,
            point,
        }
    };
    table.lines().filter_map(mount_point).map(entry).collect()
}

/// Returns a path without symbolic links, or unchanged if it cannot be looked up.
pub fn without_links(path: &Path) -> PathBuf {
    path::resolve(path, Last::Follow).map_or_else(|_| path.to_owned(), |found| found.path())
}

fn mount_point(line: &str) -> Option<PathBuf> {
    // `#` begins a comment only at the start of a line. The sources of FUSE contain it.
    let mut fields = line.split_ascii_whitespace();
    fields.next().filter(|source| !source.starts_with('#'))?;
    let point = fields.next().filter(|point| point.starts_with('/'))?;
    let options = fields.nth(1).unwrap_or_default();

    let is_automatic = !options.split(',').any(|option| option == "noauto");
    let unescaped = point
        .replace("\\040", " ")
        .replace("\\011", "\t")
        .replace("\\134", "\\");
    is_automatic.then(|| unescaped.into())
}
