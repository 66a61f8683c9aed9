//! The files that steps keep in the node's data directory, where no other account can reach them.
//! Everything here blocks.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// How many groups of files a directory keeps.
const MAX_GROUPS: usize = 200;

/// Durably writes the file `directory/group/name`, and removes the oldest groups beyond the limit.
pub(super) fn write(
    directory: &Path,
    group: &str,
    name: &Path,
    bytes: &[u8],
) -> io::Result<PathBuf> {
    let path = directory
        .join(group)
        .join(name.strip_prefix("/").unwrap_or(name));
    if read(&path).is_ok_and(|kept| kept == bytes) {
        return Ok(path);
    }
    let parent = path.parent().unwrap_or(directory);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)?;
    // Two runs of one script may write it at the same time.
    let temporary = path.with_added_extension(rustix::thread::gettid().to_string());
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o700)
        .open(&temporary)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    fs::rename(temporary, &path)?;
    for created in parent
        .ancestors()
        .take_while(|above| above.starts_with(directory))
    {
        File::open(created)?.sync_all()?;
    }
    let mut others = Vec::from_iter(
        fs::read_dir(directory)?
            .flatten()
            .filter(|e| e.file_name() != group),
    );
    others.sort_by_cached_key(|entry| entry.metadata().and_then(|m| m.modified()).ok());
    for old in others.iter().rev().skip(MAX_GROUPS - 1) {
        let _ = fs::remove_dir_all(old.path());
    }
    Ok(path)
}

pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    fs::read(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_groups_is_limited() {
        let top = tempfile::tempdir().unwrap();
        for n in 0..MAX_GROUPS + 5 {
            fs::create_dir(top.path().join(n.to_string())).unwrap();
        }
        let path = write(top.path(), "new", Path::new("/etc/a"), b"text").unwrap();
        assert_eq!(path, top.path().join("new/etc/a"));
        assert_eq!(read(&path).unwrap(), b"text");
        assert_eq!(fs::read_dir(top.path()).unwrap().count(), MAX_GROUPS);
    }
}
