//! Finds files by path or glob without following symbolic links. Each file is identified by its
//! directory's descriptor and its name, so the file that was found is the one that is changed.

use crate::actions::ActionError::{self, Failed, Interrupted, Invalid, Refused};
use crate::actions::Stop;
use hale_host::path::{self, Access, Last, Refusal, Resolved};
use rustix::fs::{AtFlags, FileType, Stat, statat};
use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// The maximum number of directory entries that one walk reads.
const MAX_ENTRIES: usize = 200_000;
/// The maximum directory depth.
pub(super) const MAX_DEPTH: usize = 24;
/// The maximum number of matches. A step's `limit` is far lower.
const MAX_FOUND: usize = 20_000;
/// The one place below a system directory that holds ordinary files.
const SHARED_MEMORY: &str = "/dev/shm";

/// System directories. Nothing in them is changed.
pub(in crate::actions) const SYSTEM_DIRS: [&str; 14] = [
    "/bin",
    "/boot",
    "/dev",
    "/etc",
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/proc",
    "/root",
    "/run/systemd",
    "/sbin",
    "/sys",
    "/usr",
];

/// A regular file.
pub(super) struct Found {
    pub(super) directory: Arc<OwnedFd>,
    pub(super) name: CString,
    pub(super) path: PathBuf,
    pub(super) stat: Stat,
}

/// The result of a walk.
#[derive(Default)]
pub(super) struct Walked {
    /// The start directory, with symbolic links resolved.
    pub(super) base: PathBuf,
    pub(super) base_fd: Option<Arc<OwnedFd>>,
    pub(super) files: Vec<Found>,
    /// The number of matches that were skipped because they are not regular files.
    pub(super) skipped: usize,
}

/// Splits an absolute path or glob into the directory before its first wildcard and the rest.
///
/// # Errors
/// If the path is relative, contains `..` or has no file name.
pub(super) fn split(path: &str) -> Result<(PathBuf, String), ActionError> {
    let parsed = Path::new(path);
    if !parsed.is_absolute() {
        return Err(Invalid(format!("`{path}` is not an absolute path")));
    }
    if path.contains('\0') || path.split('/').any(|part| part == "..") {
        return Err(Invalid(format!(
            "`{path}` contains `..` or a NUL byte; use the full path"
        )));
    }
    let parts: Vec<&str> = parsed
        .components()
        .filter_map(|c| match c {
            Component::Normal(name) => name.to_str(),
            _ => None,
        })
        .collect();
    let Some(last) = parts.len().checked_sub(1) else {
        return Err(Invalid(
            "`/` is not a file; specify the files to match".into(),
        ));
    };
    let wild = parts
        .iter()
        .position(|p| p.contains(['*', '?', '[', '{']))
        .unwrap_or(last);
    let base = parts[..wild]
        .iter()
        .fold(PathBuf::from("/"), |base, part| base.join(part));
    Ok((base, parts[wild..].join("/")))
}

/// Rejects directories that belong to the system or to the node.
///
/// # Errors
/// If nothing under `base` may be changed.
pub(super) fn check(base: &Path, protected: &[PathBuf]) -> Result<(), ActionError> {
    if base == Path::new("/") {
        return Err(Refused(
            "files directly under / are protected; specify a subdirectory".into(),
        ));
    }
    let is_under = |top: &Path| base.starts_with(top);
    let is_system = SYSTEM_DIRS.iter().any(|s| is_under(Path::new(s)));
    if is_system && !base.starts_with(SHARED_MEMORY) || protected.iter().any(|p| is_under(p)) {
        return Err(Refused(format!(
            "{} is protected: it belongs to the system or to Hale",
            base.display()
        )));
    }
    Ok(())
}

/// Resolves the directory in which a step starts. Returns `None` if it is not there.
///
/// # Errors
/// If an account's link leads where the account could not go, or a change is not allowed there.
pub(super) fn start(
    base: &Path,
    access: Access,
    protected: &[PathBuf],
) -> Result<Option<Resolved>, ActionError> {
    let found = match path::resolve(base, Last::Enter) {
        Err(e) if Refusal::is(&e) => return Err(failure(base, &e)),
        found => found.ok(),
    };
    if access != Access::Stat {
        check(
            &found.as_ref().map_or(base.to_owned(), Resolved::path),
            protected,
        )?;
    }
    Ok(found.filter(|found| found.missing_components() == 0))
}

pub(super) fn failure(path: &Path, cause: &io::Error) -> ActionError {
    Failed(format!("failed to open {}: {cause}", path.display()))
}

/// A directory, with a descriptor that its files share.
pub(super) struct Directory {
    resolved: Resolved,
    fd: Arc<OwnedFd>,
}

impl Directory {
    pub(super) fn new(resolved: Resolved) -> Result<Self, ActionError> {
        let fd = resolved.fd().and_then(|fd| fd.try_clone_to_owned());
        let fd = Arc::new(fd.map_err(|e| failure(&resolved.path(), &e))?);
        Ok(Self { resolved, fd })
    }

    /// Returns an entry if it is a regular file.
    ///
    /// # Errors
    /// If an account that had a say in the directory's path lacks the access.
    pub(super) fn file(&self, name: &OsStr, access: Access) -> Result<Option<Found>, ActionError> {
        let stat = statat(&*self.fd, name, AtFlags::SYMLINK_NOFOLLOW).ok();
        let stat = stat.filter(|s| FileType::from_raw_mode(s.st_mode) == FileType::RegularFile);
        let Some((stat, c_name)) = stat.zip(CString::new(name.as_bytes()).ok()) else {
            return Ok(None);
        };
        let path = self.resolved.path().join(name);
        self.resolved
            .require_entry(name, access)
            .map_err(|e| failure(&path, &e))?;
        Ok(Some(Found {
            directory: Arc::clone(&self.fd),
            name: c_name,
            path,
            stat,
        }))
    }
}

/// Finds the regular files that match. This blocks, so it needs its own thread.
///
/// # Errors
/// If a directory cannot be read, a limit is exceeded, or the access to a match is refused.
pub(super) fn walk(
    glob: &str,
    access: Access,
    protected: &[PathBuf],
    stop: &Stop,
) -> Result<Walked, ActionError> {
    let (base, pattern) = split(glob)?;
    let Some(top) = start(&base, access, protected)? else {
        return Ok(Walked {
            base,
            ..Walked::default()
        });
    };
    let top = Directory::new(top)?;
    let walked = Walked {
        base: top.resolved.path(),
        base_fd: Some(Arc::clone(&top.fd)),
        ..Walked::default()
    };
    let mut walk = Walk {
        pattern,
        access,
        protected,
        stop,
        visited: 0,
        walked,
    };
    walk.visit(&top, "", 0)?;
    walk.walked.files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(walk.walked)
}

struct Walk<'a> {
    pattern: String,
    access: Access,
    protected: &'a [PathBuf],
    stop: &'a Stop,
    visited: usize,
    walked: Walked,
}

impl Walk<'_> {
    fn visit(
        &mut self,
        directory: &Directory,
        prefix: &str,
        depth: usize,
    ) -> Result<(), ActionError> {
        let entries = match directory.resolved.entries() {
            Err(_) if depth > 0 => return Ok(()),
            entries => entries.map_err(|e| failure(&self.walked.base, &e))?,
        };
        for entry in entries {
            self.count_entry()?;
            let name = entry.file_name();
            let Some(text) = name.to_str() else { continue };
            let here = format!("{prefix}{text}");
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if depth < MAX_DEPTH
                    && may_contain(&self.pattern, &here)
                    && let Ok(child) = directory.resolved.child(&name)
                    && child.missing_components() == 0
                    && !self.protected.contains(&child.path())
                {
                    self.visit(&Directory::new(child)?, &format!("{here}/"), depth + 1)?;
                }
            } else if is_match(&self.pattern, &here) {
                match directory.file(&name, self.access)? {
                    Some(file) => self.walked.files.push(file),
                    None => self.walked.skipped += 1,
                }
            }
        }
        Ok(())
    }

    fn count_entry(&mut self) -> Result<(), ActionError> {
        self.visited += 1;
        let too_many = if self.stop.is_requested() {
            return Err(Interrupted(
                "interrupted before any file was changed".into(),
            ));
        } else if self.visited > MAX_ENTRIES {
            format!("{MAX_ENTRIES} entries")
        } else if self.walked.files.len() > MAX_FOUND {
            format!("{MAX_FOUND} matching files")
        } else {
            return Ok(());
        };
        let place = self.walked.base.display();
        Err(Refused(format!(
            "more than {too_many} under {place}; narrow the path"
        )))
    }
}

fn is_match(pattern: &str, relative: &str) -> bool {
    pattern == relative || glob_match::glob_match(pattern, relative)
}

/// Returns whether a directory can contain matches: each of its components must match the
/// pattern's.
fn may_contain(pattern: &str, directory: &str) -> bool {
    let mut parts = pattern.split('/');
    for name in directory.split('/') {
        match parts.next() {
            None => return false,
            // Braces may contain slashes, and `**` matches any number of directories.
            Some(part) if part.contains("**") || pattern.contains('{') => return true,
            Some(part) if part == name || glob_match::glob_match(part, name) => {}
            Some(_) => return false,
        }
    }
    parts.next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_absolute_and_without_parents() {
        assert_eq!(
            split("/var/log/*.log").unwrap(),
            ("/var/log".into(), "*.log".into())
        );
        assert_eq!(
            split("/var/log/a.log").unwrap(),
            ("/var/log".into(), "a.log".into())
        );
        assert_eq!(
            split("/var/*/x/b").unwrap(),
            ("/var".into(), "*/x/b".into())
        );
        for bad in ["var/log", "/", "", "/var/../etc/passwd", "/a\0b/.."] {
            assert!(split(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn system_and_node_directories_are_rejected() {
        let own = [PathBuf::from("/var/lib/hale")];
        for bad in [
            "/",
            "/etc",
            "/etc/nginx",
            "/usr/share",
            "/proc/1",
            "/var/lib/hale/raft",
            "/boot",
        ] {
            assert!(check(Path::new(bad), &own).is_err(), "{bad}");
        }
        assert!(check(Path::new("/var/lib/haleness"), &own).is_ok());
    }

    #[test]
    fn only_directories_that_can_hold_a_match_are_entered() {
        assert!(may_contain("*/current/*.log", "app"));
        assert!(!may_contain("*/current/*.log", "app/old"));
        assert!(!may_contain("*.log", "app"));
        assert!(may_contain("**/*.log", "a/b/c"));
    }
}
