//! Reads the files of another program, within limits that a loop of includes cannot exceed.

use hale_host::path;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The maximum number of files of one format. An included file counts each time.
const MAX_FILES: usize = 4096;
/// The maximum size of those files together.
const MAX_BYTES: usize = 16 << 20;
/// The maximum nesting of includes and directories.
const MAX_DEPTH: usize = 16;

/// The reason why nothing was imported. No message quotes a file, which may hold secrets.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("cannot read {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot parse {path}:{line}: {why}")]
    Syntax {
        path: PathBuf,
        line: usize,
        why: &'static str,
    },
    #[error("cannot read {0}: the limit is {MAX_FILES} files with 16 MiB in all")]
    TooLarge(PathBuf),
    #[error("cannot read {0}: includes form a loop, or are nested more than {MAX_DEPTH} deep")]
    Loop(PathBuf),
    #[error("the converted configuration is invalid: {0}")]
    Invalid(String),
}

impl Error {
    pub(crate) fn syntax(path: &Path, line: usize, why: &'static str) -> Self {
        let path = path.to_owned();
        Self::Syntax { path, line, why }
    }

    fn read(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        Self::Read { path, source }
    }
}

/// Counts what has been read.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    files: usize,
    bytes: usize,
}

impl Reader {
    /// Returns the text of a file that `depth` includes lead to. Invalid UTF-8 is replaced, because
    /// it is usual in old comments.
    pub(crate) fn text(&mut self, file: &Path, depth: usize) -> Result<String, Error> {
        if depth > MAX_DEPTH {
            return Err(Error::Loop(file.to_owned()));
        }
        let bytes = path::read(file).map_err(|e| Error::read(file, e))?;

        self.files += 1;
        self.bytes += bytes.len();
        if self.files > MAX_FILES || self.bytes > MAX_BYTES {
            return Err(Error::TooLarge(file.to_owned()));
        }
        if bytes.contains(&0) {
            return Err(Error::syntax(file, 1, "it is not UTF-8 text"));
        }

        // The whole file would count as one line, and often as one comment.
        if bytes.trim_ascii_end().contains(&b'\r') && !bytes.contains(&b'\n') {
            return Err(Error::syntax(
                file,
                1,
                "its lines end with CR instead of LF",
            ));
        }

        let text = String::from_utf8_lossy(&bytes);
        Ok(text.trim_start_matches('\u{feff}').to_owned())
    }
}

pub(crate) fn is_directory(path: &Path) -> bool {
    path::identify(path).is_ok_and(|metadata| metadata.is_dir())
}

/// Returns the entries of a directory in order, without the hidden ones.
pub(crate) fn entries(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = path::list(directory).map_err(|e| Error::read(directory, e))?;
    let mut entries = Vec::from_iter(entries.filter(|entry| !name(entry).starts_with('.')));
    entries.sort();
    Ok(entries)
}

/// Returns the files in a directory and below it. A link to a directory is followed only once.
pub(crate) fn below(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut pending = vec![directory.to_owned()];
    let mut seen = BTreeSet::new();
    let mut files = vec![];
    while let Some(next) = pending.pop() {
        match path::identify(&next) {
            Ok(found) if !found.is_dir() => files.push(next),
            Ok(found) if seen.insert((found.dev(), found.ino())) => {
                pending.extend(entries(&next)?.into_iter().rev());
            }
            Ok(_) => {}
            Err(_) => files.push(next),
        }
    }
    Ok(files)
}

/// Returns the files that match a pattern of glob(7). A directory that is missing has none.
pub(crate) fn matching(pattern: &str) -> Result<Vec<PathBuf>, Error> {
    let mut found = vec![PathBuf::new()];
    for component in Path::new(pattern).components() {
        let part = component.as_os_str().to_string_lossy();
        if !matches!(component, Component::Normal(_)) || !part.contains(['*', '?', '[']) {
            found.iter_mut().for_each(|path| path.push(component));
            continue;
        }

        let mut matches = vec![];
        for directory in found.iter().map(|path| Path::new(".").join(path)) {
            if is_directory(&directory) {
                matches.extend(entries(&directory)?);
            }
        }
        matches.retain(|entry| glob_match::glob_match(&part, &name(entry)));
        if matches.len() > MAX_FILES {
            return Err(Error::TooLarge(pattern.into()));
        }
        found = matches;
    }

    found.retain(|path| !path::is_absent(path) && !is_directory(path));
    let as_written = |path: &PathBuf| path.strip_prefix(".").unwrap_or(path).to_owned();
    Ok(found.iter().map(as_written).collect())
}

fn name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
