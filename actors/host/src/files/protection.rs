//! The two ways in which an operator protects files from every cleanup: a marker file, and the
//! setting `executor.protected`.

use super::holds::{Hold, Reason};
use crate::ReadError;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The name of the file that protects its directory and everything below.
const MARKER: &str = ".hale-keep";

/// Returns the marker, or the one of the `protected` directories, that covers a path. The path must
/// not lead through a symbolic link.
pub fn of(path: impl AsRef<Path>, protected: &[PathBuf]) -> Option<Hold> {
    let path = path.as_ref();
    let covers = |top: &&PathBuf| {
        path.starts_with(top) || top.canonicalize().is_ok_and(|top| path.starts_with(top))
    };
    let configured = protected.iter().find(covers).cloned();
    let source = configured.or_else(|| path.ancestors().find_map(marker_in))?;
    Some(Hold::new(&source.to_string_lossy(), Reason::OnHold))
}

/// Returns the path of a directory's marker, unless that is known to be absent.
fn marker_in(directory: &Path) -> Option<PathBuf> {
    let marker = directory.join(MARKER);
    let counts = match (marker.symlink_metadata(), directory.metadata()) {
        // Otherwise any user could block the cleanup of a directory such as `/tmp`.
        (Ok(file), Ok(parent)) => {
            parent.mode() & 0o002 == 0 || [0, parent.uid()].contains(&file.uid())
        }
        (Err(error), _) | (_, Err(error)) => !ReadError::io(MARKER, &error).is_absent(),
    };
    counts.then_some(marker)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::create;
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    #[test]
    fn a_marker_or_the_setting_protects_exactly_its_tree() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        let marker = create(root.path(), "akten/.hale-keep", b"", 0);
        create(root.path(), "real/a.log", b"", 0);
        symlink(path("real"), path("link")).unwrap();
        let source = |name| of(path(name), &[path("link")]).map(|hold| hold.path.into());
        assert_eq!(source("akten/2026/01/a.log"), Some(PathBuf::from(marker)));
        assert_eq!(source("real/a.log"), Some(path("link")));
        for name in ["a.log", "akten2/a.log", "real2/a.log"] {
            assert_eq!(source(name), None, "{name}");
        }
    }

    #[test]
    fn in_a_shared_directory_another_users_marker_does_not_count() {
        let root = tempfile::tempdir().unwrap();
        let marker = create(root.path(), MARKER, b"", 0);
        std::fs::set_permissions(&root, PermissionsExt::from_mode(0o1777)).unwrap();
        assert!(of(&root, &[]).is_some());
        // Only root can change the owner.
        if chown(marker, Some(4711), None).is_ok() {
            assert_eq!(of(&root, &[]), None);
        }
    }
}
