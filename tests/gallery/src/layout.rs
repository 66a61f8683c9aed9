//! Finds cases and fixtures on disk, and composes a case's `/case` directory from them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// How cases name PostgreSQL and Python, and what Debian 13 has instead.
const TRIXIE_VERSIONS: [(&str, &str); 7] = [
    ("postgresql/15", "postgresql/17"),
    ("postgresql@15", "postgresql@17"),
    ("postgresql-15", "postgresql-17"),
    (" 15 main", " 17 main"),
    (" 15 shop", " 17 shop"),
    (" 15 standby", " 17 standby"),
    ("python3.11", "python3.13"),
];

/// Maps a path within `/case` to the file that provides it.
pub(crate) type Files = BTreeMap<String, PathBuf>;

/// Returns the directory of the repository's cases.
pub(crate) fn default_cases() -> PathBuf {
    hale_harness::repository().join("tests/gallery/cases")
}

/// Returns the directory of the fixtures, which is beside that of the cases.
pub(crate) fn fixtures(cases: &Path) -> PathBuf {
    cases.with_file_name("fixtures")
}

/// Returns the sorted entries of a directory, with their names.
pub(crate) fn entries(dir: &Path) -> Result<Vec<(String, PathBuf)>, String> {
    let found = fs::read_dir(dir).map_err(|e| format!("cannot list {}: {e}", dir.display()))?;
    let mut found: Vec<_> = found
        .flatten()
        .map(|e| (e.file_name().to_string_lossy().into_owned(), e.path()))
        .collect();
    found.sort();
    Ok(found)
}

/// Returns the sorted names of the directories in a directory.
pub(crate) fn subdirectories(dir: &Path) -> Result<Vec<String>, String> {
    let directories = entries(dir)?.into_iter().filter(|(_, path)| path.is_dir());
    Ok(directories.map(|(name, _)| name).collect())
}

/// Returns every file below a directory.
pub(crate) fn files(dir: &Path) -> Result<Files, String> {
    let mut found = Files::new();
    for (name, path) in entries(dir)? {
        if path.is_dir() {
            let below = files(&path)?.into_iter();
            found.extend(below.map(|(rest, file)| (format!("{name}/{rest}"), file)));
        } else {
            found.insert(name, path);
        }
    }
    Ok(found)
}

/// Returns the names of all cases: `product/fault`, or `fault` for one directly below `cases`.
pub(crate) fn case_names(cases: &Path) -> Result<Vec<String>, String> {
    let mut names = vec![];
    for name in subdirectories(cases)? {
        let dir = cases.join(&name);
        let faults = subdirectories(&dir)?;
        if dir.join("case.toml").exists() || faults.is_empty() {
            names.push(name);
        } else {
            names.extend(faults.iter().map(|fault| format!("{name}/{fault}")));
        }
    }
    Ok(names)
}

/// Keeps the names that a selector matches, or all if there is no selector.
pub(crate) fn select(names: &[String], selectors: &[String]) -> Result<Vec<String>, String> {
    let mut matched = vec![];
    for selector in selectors {
        matched.extend(matches(names, selector.trim_end_matches('/'))?);
    }
    let is_selected = |name: &&String| selectors.is_empty() || matched.contains(name);
    Ok(names.iter().filter(is_selected).cloned().collect())
}

/// Resolves a full name, a product or a unique fault name, in that order.
fn matches<'a>(names: &'a [String], selector: &str) -> Result<Vec<&'a String>, String> {
    let (product, fault) = (format!("{selector}/"), format!("/{selector}"));
    let is_exact = |name: &&String| *name == selector || name.starts_with(&product);
    let exact: Vec<_> = names.iter().filter(is_exact).collect();
    if !exact.is_empty() {
        return Ok(exact);
    }
    let faults: Vec<_> = names.iter().filter(|n| n.ends_with(&fault)).collect();
    match faults.len() {
        0 => Err(format!("no case or product is named `{selector}`")),
        1 => Ok(faults),
        _ => {
            let list: Vec<&str> = faults.iter().map(|name| name.as_str()).collect();
            let list = list.join(", ");
            Err(format!("`{selector}` is ambiguous; use one of: {list}"))
        }
    }
}

/// Returns the files of the fixtures, in order, overlaid by the case's own.
pub(crate) fn overlay(cases: &Path, name: &str, uses: &[String]) -> Result<Files, String> {
    let mut all = Files::new();
    for fixture in uses {
        let dir = fixtures(cases).join(fixture);
        if !dir.is_dir() {
            let dir = dir.display();
            return Err(format!("unknown fixture `{fixture}`: no directory {dir}"));
        }
        all.extend(files(&dir)?);
    }
    all.extend(files(&cases.join(name))?);
    Ok(all)
}

/// Copies the files, with their modes, into a new directory.
pub(crate) fn compose(files: &Files, target: &Path) -> Result<(), String> {
    for (name, source) in files {
        let path = target.join(name);
        let dir = path.parent().unwrap_or(target);
        // Services read `/case` under their own accounts, whatever the runner's umask is.
        fs::create_dir_all(dir)
            .and_then(|()| fs::set_permissions(dir, fs::Permissions::from_mode(0o755)))
            .and_then(|()| fs::copy(source, &path))
            .and_then(|_| adapt_to_release(&path))
            .map_err(|e| format!("cannot copy {} to /case: {e}", source.display()))?;
    }
    Ok(())
}

/// Returns whether the hosts run Debian 13.
pub(crate) fn is_trixie() -> bool {
    std::env::var("HALE_GALLERY_RELEASE").as_deref() == Ok("trixie")
}

/// Replaces the versions of Debian 12 in a text file, if the hosts run Debian 13.
fn adapt_to_release(path: &Path) -> std::io::Result<()> {
    if !is_trixie() {
        return Ok(());
    }

    let adapt = |text: String, (old, new): &(&str, &str)| text.replace(old, new);
    match String::from_utf8(fs::read(path)?) {
        Ok(text) => fs::write(path, TRIXIE_VERSIONS.iter().fold(text, adapt)),
        Err(_) => Ok(()),
    }
}
