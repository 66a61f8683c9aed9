//! Resolves a path safely. The node runs as root in directories that other users control, so it
//! opens one component at a time and follows only symbolic links that no other user can have placed.

use crate::actions::file::SYSTEM_DIRS;
use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Stat, fstat, openat, readlinkat, statat};
use rustix::io::Errno;
use rustix::process::geteuid;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::fmt::Display;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};

const MAX_LINKS: usize = 40;
const STICKY: u32 = 0o1000;
/// Prefixes of the names in `/etc` that define accounts and privileges, or belong to Hale.
const PROTECTED_IN_ETC: [&str; 8] = [
    "passwd",
    "shadow",
    "group",
    "gshadow",
    "sudoers",
    "pam.",
    "ld.so.preload",
    "hale",
];

/// How to treat a symbolic link in the last component.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Last {
    Follow,
    Keep,
}

/// A name in an open directory. It may not exist.
pub(super) struct Entry {
    pub(super) directory: OwnedFd,
    pub(super) name: OsString,
    /// The path without symbolic links.
    pub(super) path: PathBuf,
}

impl Entry {
    /// Resolves a path that may be changed. Its directory must exist.
    pub(super) fn open(path: &Path, last: Last, protected: &[PathBuf]) -> Result<Self, String> {
        let found = Self::find(path, last, protected)?;
        found.ok_or_else(|| format!("the directory of {} does not exist", path.display()))
    }

    /// Resolves a path that may be changed. Returns `None` if its directory does not exist.
    pub(super) fn find(
        path: &Path,
        last: Last,
        protected: &[PathBuf],
    ) -> Result<Option<Self>, String> {
        let (entry, rest) = resolve(path, last)?;
        if !rest.is_empty() {
            return Ok(None);
        }
        check(&entry.path, protected)?;
        Ok(Some(entry))
    }

    /// Resolves a file that may be copied: one that may be changed, or one in `/usr`.
    pub(super) fn source(path: &Path, protected: &[PathBuf]) -> Result<Self, String> {
        match resolve(path, Last::Follow)? {
            (entry, rest) if rest.is_empty() && entry.path.starts_with("/usr") => Ok(entry),
            _ => Self::open(path, Last::Follow, protected),
        }
    }

    /// Returns whether no other user can replace the entry.
    pub(super) fn is_in_own_directory(&self) -> bool {
        fstat(&self.directory).is_ok_and(|stat| is_ours(&stat) && stat.st_mode & 0o022 == 0)
    }

    pub(super) fn with_suffix(&self, suffix: &str) -> Result<Self, String> {
        let mut name = self.name.clone();
        name.push(suffix);
        Ok(Self {
            directory: self
                .directory
                .try_clone()
                .map_err(|e| self.error("open", e))?,
            path: self.path.with_file_name(&name),
            name,
        })
    }

    /// Returns the status of the entry itself; `None` if it does not exist.
    pub(super) fn stat(&self) -> Result<Option<Stat>, String> {
        match statat(&self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => Ok(None),
            found => found.map(Some).map_err(|e| self.error("read", e)),
        }
    }

    /// Opens the entry without reading or writing it, unless it is [off limits](objection).
    pub(super) fn pin(&self) -> Result<(OwnedFd, Stat), String> {
        let fd = open_path(&self.directory, &self.name).map_err(|e| self.error("open", e))?;
        let opened = fstat(&fd).map_err(|e| self.error("read", e))?;
        // A hard link that is removed right after the open would leave a link count of 1.
        let is_same = |named: &Stat| (named.st_dev, named.st_ino) == (opened.st_dev, opened.st_ino);
        let named = self.stat()?.filter(is_same);
        let named = named.ok_or_else(|| self.error("change", "it was replaced"))?;
        match objection(&opened).or_else(|| objection(&named)) {
            Some(why) => Err(self.error("change", why)),
            None => Ok((fd, opened)),
        }
    }

    pub(super) fn error(&self, verb: &str, cause: impl Display) -> String {
        format!("failed to {verb} {}: {cause}", self.path.display())
    }
}

pub(super) fn kind(stat: &Stat) -> FileType {
    FileType::from_raw_mode(stat.st_mode)
}

/// Returns why changing a file could give another user privileges.
pub(super) fn objection(stat: &Stat) -> Option<&'static str> {
    match kind(stat) {
        FileType::Directory => None,
        FileType::Symlink => Some("it is a symbolic link"),
        FileType::BlockDevice | FileType::CharacterDevice => Some("it is a device"),
        _ if stat.st_nlink != 1 => Some("it has other hard links"),
        _ if stat.st_mode & 0o6000 != 0 => Some("it is set-user-ID or set-group-ID"),
        _ => None,
    }
}

/// Returns the directories to create for a path, outermost first.
pub(super) fn missing_directories(
    path: &Path,
    protected: &[PathBuf],
) -> Result<Vec<PathBuf>, String> {
    let (entry, rest) = resolve(path, Last::Follow)?;
    match entry.stat()? {
        Some(stat) if kind(&stat) == FileType::Directory => return Ok(vec![]),
        Some(_) => return Err(entry.error("create", "it exists and is not a directory")),
        None if rest.iter().any(|name| name == "..") => {
            return Err(entry.error("open", Errno::NOENT));
        }
        None => check(&entry.path, protected)?,
    }
    let mut missing = vec![entry.path];
    for name in rest {
        missing.extend(missing.last().map(|parent| parent.join(name)));
    }
    Ok(missing)
}

/// Returns a mount point as the mount table names it.
pub(in crate::actions) fn mount_point(path: &str) -> Result<String, String> {
    if path == "/" {
        return Ok(path.to_owned());
    }
    let (mut entry, rest) = resolve(Path::new(path), Last::Follow)?;
    entry.path.extend(rest);
    Ok(entry.path.to_string_lossy().into_owned())
}

/// Rejects the node's files, the system's, and the top-level directories. Configuration files are
/// allowed.
fn check(path: &Path, protected: &[PathBuf]) -> Result<(), String> {
    let is_system = match path.strip_prefix("/etc") {
        Ok(rest) => {
            let rest = rest.to_string_lossy();
            PROTECTED_IN_ETC.iter().any(|name| rest.starts_with(name))
        }
        // Packages install nothing there.
        Err(_) if path.starts_with("/usr/local") => path.components().count() < 5,
        Err(_) => SYSTEM_DIRS.iter().any(|top| path.starts_with(top)),
    };
    let overlaps = |own: &PathBuf| {
        let own = own.canonicalize().unwrap_or_else(|_| own.clone());
        path.starts_with(&own) || own.starts_with(path)
    };
    let is_program = std::env::current_exe().is_ok_and(|own| own.starts_with(path));
    if is_system
        || is_program
        || path.parent() == Some(Path::new("/"))
        || protected.iter().any(overlaps)
    {
        let path = path.display();
        return Err(format!(
            "{path} is protected: it belongs to the system or to Hale"
        ));
    }
    Ok(())
}

fn open_path(directory: &OwnedFd, name: &OsString) -> rustix::io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(directory, name, flags, Mode::empty())
}

fn names(path: &Path) -> impl DoubleEndedIterator<Item = OsString> {
    let parts = path.components();
    let named = parts.filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    named.map(|part| part.as_os_str().to_owned())
}

fn is_ours(stat: &Stat) -> bool {
    stat.st_uid == 0 || stat.st_uid == geteuid().as_raw()
}

/// An open directory on the way to an entry.
struct Level {
    fd: OwnedFd,
    path: PathBuf,
    /// Whether no other user can replace our entries in it or in a directory above it.
    is_trusted: bool,
}

/// Returns the last entry of the path, or else the first missing one and the names after it.
fn resolve(path: &Path, last: Last) -> Result<(Entry, Vec<OsString>), String> {
    let fail = |cause: &dyn Display| format!("failed to open {}: {cause}", path.display());
    if !path.is_absolute() || names(path).any(|name| name == "..") {
        return Err(fail(&"use an absolute path without `..`"));
    }
    let root = openat(CWD, "/", OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
    let mut levels = vec![Level {
        fd: root.map_err(|e| fail(&e))?,
        path: "/".into(),
        is_trusted: true,
    }];
    let (mut rest, mut links) = (VecDeque::from_iter(names(path)), 0);
    while let (Some(name), Some(here)) = (rest.pop_front(), levels.last()) {
        if name == ".." {
            levels.truncate(levels.len().max(2) - 1);
            continue;
        }
        let path = here.path.join(&name);
        let opened = match open_path(&here.fd, &name).and_then(|fd| Ok((fstat(&fd)?, fd))) {
            Err(Errno::NOENT) => None,
            opened => Some(opened.map_err(|e| fail(&e))?),
        };
        let follows = !rest.is_empty() || last == Last::Follow;
        match opened {
            Some((stat, fd)) if kind(&stat) == FileType::Symlink && follows => {
                links += 1;
                if links > MAX_LINKS {
                    return Err(fail(&Errno::LOOP));
                } else if !(here.is_trusted && is_ours(&stat) && stat.st_nlink == 1) {
                    let link = path.display();
                    return Err(fail(&format!(
                        "{link} is a symbolic link that another user controls"
                    )));
                }
                let target = readlinkat(&fd, "", vec![]).map_err(|e| fail(&e))?;
                let target = PathBuf::from(OsString::from_vec(target.into_bytes()));
                levels.truncate(if target.is_absolute() {
                    1
                } else {
                    levels.len()
                });
                names(&target).rev().for_each(|name| rest.push_front(name));
            }
            Some((stat, fd)) if !rest.is_empty() => {
                let is_closed = stat.st_mode & 0o022 == 0 || stat.st_mode & STICKY != 0;
                let is_trusted = here.is_trusted && is_ours(&stat) && is_closed;
                levels.push(Level {
                    fd,
                    path,
                    is_trusted,
                });
            }
            _ => {
                let directory = here.fd.try_clone().map_err(|e| fail(&e))?;
                return Ok((
                    Entry {
                        directory,
                        name,
                        path,
                    },
                    rest.into(),
                ));
            }
        }
    }
    Err(fail(&"the path has no file name"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_may_be_changed_but_not_accounts_programs_or_the_node() {
        let own = [PathBuf::from("/var/lib/hale")];
        let allows = |path: &str| check(Path::new(path), &own).is_ok();
        for path in ["/etc/nginx/nginx.conf", "/run/shop", "/var/lib/haleness"] {
            assert!(allows(path), "{path}");
        }
        for path in [
            "/etc",
            "/var",
            "/var/lib",
            "/var/lib/hale/key",
            "/etc/hale/hale.toml",
            "/etc/shadow",
            "/etc/sudoers.d/shop",
            "/usr/bin/env",
            "/root/.ssh",
        ] {
            assert!(!allows(path), "{path}");
        }
    }
}
