//! The files in `conf.d`, which add to the configuration file beside that directory.

use super::error::ConfigError;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

const MAX_FRAGMENTS: usize = 1000;

/// Returns the directory that belongs to a configuration file.
pub fn directory(file: &Path) -> PathBuf {
    file.with_file_name("conf.d")
}

/// Lists the files that add to a configuration file, in the order in which they apply.
pub fn list(file: &Path) -> Result<Vec<PathBuf>, ConfigError> {
    let directory = directory(file);
    let entries = match std::fs::read_dir(&directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
    };
    let entries = entries.map_err(unreadable(&directory))?;

    // Editors keep hidden copies of the files that they have open.
    let names = entries.iter().map(std::fs::DirEntry::file_name);
    let names = names.filter(|name| {
        let name = name.to_string_lossy();
        name.ends_with(".toml") && !name.starts_with('.')
    });
    let mut all = Vec::from_iter(names.map(|name| directory.join(name)));
    all.sort();
    if all.len() > MAX_FRAGMENTS {
        let why = format!("it has more than {MAX_FRAGMENTS} files; combine some");
        return Err(unreadable(&directory)(io::Error::other(why)));
    }

    // A check is a command, so no one may add one who cannot edit the file itself.
    for path in all.first().map(|_| &directory).into_iter().chain(&all) {
        require_same_author(path, file).map_err(unreadable(path))?;
    }
    Ok(all)
}

fn require_same_author(path: &Path, file: &Path) -> io::Result<()> {
    let (own, main) = (path.metadata()?, file.metadata()?);
    let is_shared = |found: &std::fs::Metadata| found.mode() & 0o020 != 0;
    let has_same_group = own.gid() == main.gid() && is_shared(&main);

    let why = if own.uid() != 0 && own.uid() != main.uid() {
        format!(
            "it belongs neither to root nor to the owner of {}",
            file.display()
        )
    } else if own.mode() & 0o002 != 0 || is_shared(&own) && !has_same_group {
        "other accounts can write to it; run `chmod go-w` on it".to_owned()
    } else {
        return Ok(());
    };
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

pub(super) fn unreadable(path: &Path) -> impl Fn(io::Error) -> ConfigError {
    move |source| ConfigError::Read {
        path: path.to_owned(),
        source,
    }
}

/// Merges tables key by key, and appends to lists of tables. Any other value replaces the earlier one.
pub(super) fn merge(all: &mut Table, fragment: Table) {
    for (key, new) in fragment {
        match (all.get_mut(&key), new) {
            (Some(Value::Table(old)), Value::Table(new)) => merge(old, new),
            (Some(Value::Array(old)), Value::Array(new))
                if old.iter().chain(&new).all(Value::is_table) =>
            {
                old.extend(new);
            }
            (_, new) => _ = all.insert(key, new),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};

    const MAIN: &str = "[services.shop]\nport = 80\nconfig_paths = ['/a']\n\
                        [[telemetry.checks]]\nname = 'main'\nargv = ['true']\n";

    fn write(root: &Path, fragments: &[(&str, &str)]) -> PathBuf {
        let (file, directory) = (root.join("hale.toml"), root.join("conf.d"));
        fs::write(&file, MAIN).unwrap();
        fs::create_dir(&directory).unwrap();
        for (name, text) in fragments {
            fs::write(directory.join(name), text).unwrap();
        }
        file
    }

    #[test]
    fn fragments_add_checks_and_keys_in_the_order_of_their_names() {
        let root = tempfile::tempdir().unwrap();
        let fragments = [
            (
                "b.toml",
                "[services.shop]\nconfig_paths = ['/b']\n[[telemetry.checks]]\nname = 'b'\nevery = '1m'",
            ),
            (
                "a.toml",
                "[[telemetry.checks]]\nname = 'a'\nargv = ['true']",
            ),
            ("a.toml.dpkg-old", "not TOML"),
            (".#a.toml", "not TOML"),
        ];
        let config = Config::read(&write(root.path(), &fragments)).unwrap();

        let names = Vec::from_iter(config.telemetry.checks.iter().map(|c| c.name.as_str()));
        assert_eq!(names, ["main", "a", "b"]);
        assert_eq!(config.services["shop"]["port"], 80);
        assert_eq!(
            config.services["shop"]["config_paths"],
            serde_json::json!(["/b"])
        );
    }

    #[test]
    fn an_error_names_the_fragment_and_its_line() {
        let root = tempfile::tempdir().unwrap();
        let file = write(root.path(), &[("shop.toml", "[node]\nhots = 'a'")]);
        let error = Config::read(&file).unwrap_err().summary();
        assert!(
            error.contains("shop.toml") && error.contains("line 2"),
            "{error}"
        );
    }

    #[test]
    fn what_other_accounts_can_write_is_refused() {
        for (name, mode) in [("conf.d", 0o777), ("conf.d/a.toml", 0o666)] {
            let root = tempfile::tempdir().unwrap();
            let file = write(root.path(), &[("a.toml", "")]);
            fs::set_permissions(root.path().join(name), Permissions::from_mode(mode)).unwrap();
            let error = Config::read(&file).unwrap_err().summary();
            assert!(error.contains("other accounts can write"), "{error}");
        }
    }
}
