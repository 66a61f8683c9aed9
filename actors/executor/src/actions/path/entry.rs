//! The directory entry that a reversible operation changes, and the entries that none may change.

use crate::actions::ActionError::{self, Failed, Refused};
use crate::actions::file::SYSTEM_DIRS;
use hale_host::path::{self, Access, Last, Resolved};
use rustix::fs::{AtFlags, FileType, Stat, fstat, statat};
use rustix::io::Errno;
use rustix::process::geteuid;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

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

/// A name in an open directory. It may not exist.
pub(super) struct Entry {
    pub(super) directory: OwnedFd,
    pub(super) name: OsString,
    /// The path without symbolic links.
    pub(super) path: PathBuf,
    pub(super) resolved: Resolved,
}

impl Entry {
    fn new(resolved: Resolved) -> io::Result<Self> {
        let path = resolved.path();
        let named = resolved.parent().zip(path.file_name());
        let (parent, name) = named.ok_or_else(|| io::Error::other("the path has no file name"))?;
        let directory = parent.fd()?.try_clone_to_owned()?;
        Ok(Self {
            directory,
            name: name.to_owned(),
            path,
            resolved,
        })
    }

    /// Resolves a path that may be changed. Its directory must exist.
    pub(super) fn open(
        path: &Path,
        last: Last,
        access: Access,
        protected: &[PathBuf],
    ) -> Result<Self, ActionError> {
        let found = Self::find(path, last, access, protected)?;
        found.ok_or_else(|| {
            Failed(format!(
                "the directory of {} does not exist",
                path.display()
            ))
        })
    }

    /// Resolves a path that may be changed. Returns `None` if its directory does not exist.
    pub(super) fn find(
        path: &Path,
        last: Last,
        access: Access,
        protected: &[PathBuf],
    ) -> Result<Option<Self>, ActionError> {
        let resolved = resolve(path, last, access)?;
        if resolved.missing_components() > 1 {
            return Ok(None);
        }
        let entry = Self::new(resolved).map_err(|e| failure(path, e))?;
        // Packages keep default files in `/usr`, which may be copied.
        if access != Access::Read || !entry.path.starts_with("/usr") {
            check(&entry.path, protected)?;
        }
        Ok(Some(entry))
    }

    /// Like [`Self::find`], for a path of a snapshot's code tree. It must lead through no link, and
    /// may be where applications are installed in `/usr`.
    pub(super) fn in_code(path: &Path, protected: &[PathBuf]) -> Result<Option<Self>, ActionError> {
        let resolved = resolve(path, Last::Keep, Access::Replace)?;
        if resolved.path() != path {
            return Err(Refused(format!(
                "{} leads to another place now",
                path.display()
            )));
        }
        let is_installed = ["/usr/local", "/usr/share", "/usr/src"]
            .iter()
            .any(|top| path.starts_with(top));
        refuse_if(!is_installed && is_system(path), path, protected)?;
        (resolved.missing_components() <= 1)
            .then(|| Self::new(resolved).map_err(|e| failure(path, e)))
            .transpose()
    }

    pub(super) fn child(&self, name: &OsStr) -> Result<Self, ActionError> {
        self.resolved
            .child(name)
            .and_then(Self::new)
            .map_err(|e| self.error("read", e))
    }

    /// Returns whether no other user can replace the entry.
    pub(super) fn is_in_own_directory(&self) -> bool {
        fstat(&self.directory).is_ok_and(|stat| is_ours(&stat) && stat.st_mode & 0o022 == 0)
    }

    pub(super) fn with_suffix(&self, suffix: &str) -> Result<Self, ActionError> {
        let mut name = self.name.clone();
        name.push(suffix);
        let parent = self.resolved.parent().ok_or(io::Error::from(Errno::NOENT));
        let sibling = parent.and_then(|parent| Self::new(parent.child(&name)?));
        sibling.map_err(|e| self.error("open", e))
    }

    /// Returns the status of the entry itself; `None` if it does not exist.
    pub(super) fn stat(&self) -> Result<Option<Stat>, ActionError> {
        match statat(&self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => Ok(None),
            found => found.map(Some).map_err(|e| self.error("read", e)),
        }
    }

    /// Opens the entry without reading or writing it, unless it is [off limits](objection).
    pub(super) fn pin(&self) -> Result<(OwnedFd, Stat), ActionError> {
        let fd = self.resolved.fd().and_then(|fd| fd.try_clone_to_owned());
        let fd = fd.map_err(|e| self.error("open", e))?;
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

    pub(super) fn error(&self, verb: &str, cause: impl Display) -> ActionError {
        Failed(format!("failed to {verb} {}: {cause}", self.path.display()))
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
) -> Result<Vec<PathBuf>, ActionError> {
    let resolved = resolve(path, Last::Follow, Access::Own)?;
    let real = resolved.path();
    if resolved.metadata().is_ok_and(|found| !found.is_dir()) {
        let real = real.display();
        return Err(Failed(format!(
            "failed to create {real}: it exists and is not a directory"
        )));
    }
    let missing = real.ancestors().take(resolved.missing_components());
    let mut missing: Vec<PathBuf> = missing.map(Path::to_owned).collect();
    missing.reverse();
    if let Some(outermost) = missing.first() {
        check(outermost, protected)?;
    }
    Ok(missing)
}

/// Returns a mount point as the mount table names it.
pub(in crate::actions) fn mount_point(path: &str) -> Result<String, ActionError> {
    let resolved = resolve(Path::new(path), Last::Follow, Access::Own)?;
    Ok(resolved.path().to_string_lossy().into_owned())
}

/// Rejects the node's files, the system's, and the top-level directories. Configuration files are
/// allowed.
fn check(path: &Path, protected: &[PathBuf]) -> Result<(), ActionError> {
    refuse_if(is_system(path), path, protected)
}

fn is_system(path: &Path) -> bool {
    match path.strip_prefix("/etc") {
        Ok(rest) => {
            let rest = rest.to_string_lossy();
            PROTECTED_IN_ETC.iter().any(|name| rest.starts_with(name))
        }
        // Packages install nothing there.
        Err(_) if path.starts_with("/usr/local") => path.components().count() < 5,
        Err(_) => SYSTEM_DIRS.iter().any(|top| path.starts_with(top)),
    }
}

fn refuse_if(is_system: bool, path: &Path, protected: &[PathBuf]) -> Result<(), ActionError> {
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
        return Err(Refused(format!(
            "{path} is protected: it belongs to the system or to Hale"
        )));
    }
    Ok(())
}

fn is_ours(stat: &Stat) -> bool {
    stat.st_uid == 0 || stat.st_uid == geteuid().as_raw()
}

fn resolve(path: &Path, last: Last, access: Access) -> Result<Resolved, ActionError> {
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        return Err(failure(path, "use an absolute path without `..`"));
    }
    let resolved = path::resolve(path, last).map_err(|e| failure(path, e))?;
    resolved.require(access).map_err(|e| failure(path, e))?;
    Ok(resolved)
}

fn failure(path: &Path, cause: impl Display) -> ActionError {
    Failed(format!("failed to open {}: {cause}", path.display()))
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
