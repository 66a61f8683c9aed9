//! Finds a program in a search path.

use rustix::fs::{Access, access};
use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

/// Returns the file that `execvp` would run for a bare name, if that is certain and the file is a
/// binary. A script may rely on `execvp` to supply its shell.
pub(crate) fn find_binary(name: &str, search_path: &str) -> Option<PathBuf> {
    let directories = std::env::split_paths(search_path).take_while(|dir| dir.is_absolute());
    let found = directories
        .map(|dir| dir.join(name))
        .find(|path| path.is_file());
    let found =
        found.filter(|path| !name.contains('/') && access(path, Access::EXEC_OK).is_ok())?;
    let mut magic = [0; 4];
    File::open(&found).ok()?.read_exact(&mut magic).ok()?;
    (magic == *b"\x7fELF").then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn only_a_binary_that_nothing_can_shadow_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let (script, path) = (
            dir.path().join("sh"),
            format!("{}:/bin", dir.path().display()),
        );
        assert_eq!(find_binary("sh", &path), Some("/bin/sh".into()));
        assert_eq!(find_binary("sh", ".:/bin"), None);
        assert_eq!(find_binary("./sh", "/bin"), None);
        std::fs::write(&script, "echo shadow").unwrap();
        std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).unwrap();
        assert_eq!(find_binary("sh", &path), None);
    }
}
