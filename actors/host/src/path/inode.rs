//! One component of a path, held by a descriptor, and what its permissions allow.

use super::control::{Account, Control, Principal, is_trusted};
use rustix::fs::{CWD, Mode, OFlags, getxattr, openat};
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::UNIX_EPOCH;

pub(super) const READ: u32 = 4;
pub(super) const WRITE: u32 = 2;
pub(super) const SEARCH: u32 = 1;
const STICKY: u32 = 0o1000;
const PINNED: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);

/// The attribute that holds an access control list, and its tags (`linux/posix_acl.h`).
const ACL_ATTRIBUTE: &str = "system.posix_acl_access";
const ACL_USER: u8 = 2;
const ACL_OWNING_GROUP: u8 = 4;
const ACL_GROUP: u8 = 8;
const MAX_ACL_BYTES: usize = 64 << 10;

/// A file of any type. Its descriptor can neither read nor write it.
#[derive(Debug)]
pub(super) struct Inode {
    pub(super) file: File,
    pub(super) metadata: Metadata,
    /// The path without symbolic links.
    pub(super) path: PathBuf,
    pub(super) parent: Option<Arc<Inode>>,
    grants: OnceLock<Vec<(Principal, u32)>>,
    writers: OnceLock<Control>,
}

impl Inode {
    pub(super) fn root() -> io::Result<Arc<Self>> {
        let fd = openat(CWD, "/", PINNED, Mode::empty())?;
        Self::new(fd.into(), "/".into(), None)
    }

    pub(super) fn child(self: &Arc<Self>, name: &OsStr, flags: OFlags) -> io::Result<Arc<Self>> {
        let fd = openat(&self.file, name, PINNED | flags, Mode::empty())?;
        Self::new(fd.into(), self.path.join(name), Some(Arc::clone(self)))
    }

    fn new(file: File, path: PathBuf, parent: Option<Arc<Self>>) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            metadata: file.metadata()?,
            file,
            path,
            parent,
            grants: OnceLock::new(),
            writers: OnceLock::new(),
        }))
    }

    /// Returns a path that leads to this file for as long as it is held.
    pub(super) fn pinned_path(&self) -> PathBuf {
        crate::proc::fd_link(&self.file)
    }

    /// Returns this file and the directories above it, innermost first.
    pub(super) fn ancestors(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |inode| inode.parent.as_deref())
    }

    pub(super) fn is_in_procfs(&self) -> bool {
        self.path.starts_with("/proc")
            && rustix::fs::fstatfs(&self.file)
                .is_ok_and(|fs| fs.f_type == rustix::fs::PROC_SUPER_MAGIC)
    }

    pub(super) fn is_owned_by(&self, account: &Account) -> bool {
        account.uid == Some(self.metadata.uid())
    }

    pub(super) fn is_sticky(&self) -> bool {
        self.metadata.mode() & STICKY != 0
    }

    /// Returns the rights of the owning group, and of the users and groups in the ACL.
    fn grants(&self) -> &[(Principal, u32)] {
        self.grants.get_or_init(|| {
            let group = Principal::Group(self.metadata.gid());
            let mask = (self.metadata.mode() >> 3) & 7;
            let mut acl = vec![0_u8; MAX_ACL_BYTES];
            let Ok(length @ 4..) = getxattr(self.pinned_path(), ACL_ATTRIBUTE, &mut acl[..]) else {
                return vec![(group, mask)];
            };
            let grant = |&[tag, _, rights, _, id @ ..]: &[u8; 8]| {
                let principal = match tag {
                    ACL_USER => Principal::User(u32::from_le_bytes(id)),
                    ACL_GROUP => Principal::Group(u32::from_le_bytes(id)),
                    ACL_OWNING_GROUP => group,
                    _ => return None,
                };
                Some((principal, u32::from(rights) & mask))
            };
            let (entries, _) = acl[4..length].as_chunks();
            entries.iter().filter_map(grant).collect()
        })
    }

    /// Applies the access check of acl(5). The owner has all rights, because it can set the mode.
    pub(super) fn allows(&self, account: &Account, wanted: u32) -> bool {
        if self.is_owned_by(account) {
            return true;
        }
        let mut by_group = None;
        for (principal, rights) in self.grants() {
            let suffices = rights & wanted == wanted;
            match principal {
                Principal::User(uid) if account.uid == Some(*uid) => return suffices,
                Principal::Group(gid) if account.groups.contains(gid) => {
                    by_group = by_group.max(Some(suffices));
                }
                _ => {}
            }
        }
        by_group.unwrap_or(self.metadata.mode() & wanted == wanted)
    }

    /// Returns who can write to this file, or create entries in this directory.
    pub(super) fn writers(&self) -> &Control {
        self.writers.get_or_init(|| {
            if self.is_in_procfs() {
                return Control::default();
            }
            let mut writers = Control::of_user(self.metadata.uid());
            let mode = self.metadata.mode();
            if self.metadata.is_symlink() {
                return writers;
            }
            if mode & WRITE != 0 {
                writers.add(Principal::Anyone);
            } else if (mode >> 3) & WRITE != 0 {
                let grants = self.grants().iter().filter(|(_, has)| has & WRITE != 0);
                grants.for_each(|(principal, _)| writers.add(*principal));
            }
            writers
        })
    }

    /// Returns who can put another file in this one's place, or can have linked it there.
    pub(super) fn replacers(&self) -> Control {
        match &self.parent {
            None => Control::default(),
            Some(parent) if parent.is_sticky() && !self.has_other_names() => {
                let mut owners = Control::of_user(parent.metadata.uid());
                owners.add(Principal::User(self.metadata.uid()));
                owners
            }
            Some(parent) => parent.writers().clone(),
        }
    }

    pub(super) fn has_other_names(&self) -> bool {
        !self.metadata.is_dir() && self.metadata.nlink() > 1
    }

    /// Returns the accounts that may have given another account's file this name.
    pub(super) fn movers(&self) -> Control {
        let owner = self.metadata.uid();
        // Ubuntu lets the system logger write to `/var/log`, which holds every service's logs.
        let parent = self.parent.as_ref();
        let parent = parent.filter(|parent| parent.path != Path::new("/var/log"));
        let is_exposed_link = |parent: &Self| {
            self.metadata.is_symlink() && is_trusted(owner) && parent.metadata.mode() & WRITE != 0
        };
        if parent.is_some_and(|parent| self.has_other_names() || is_exposed_link(parent)) {
            return self.replacers();
        }
        let is_foreign = |parent: &Self| is_trusted(owner) || !parent.writers().includes(owner);
        match parent {
            Some(parent) if self.may_be_renamed(parent) && is_foreign(parent) => {
                let movers = self.replacers();
                // A new directory whose mode was just set looks renamed, but has nothing to expose.
                if movers.is_root_alone() || self.is_empty_directory() {
                    Control::default()
                } else {
                    movers
                }
            }
            _ => Control::default(),
        }
    }

    fn is_empty_directory(&self) -> bool {
        self.metadata.is_dir()
            && std::fs::read_dir(self.pinned_path()).is_ok_and(|mut all| all.next().is_none())
    }

    /// A rename sets the change time of the file and of its directory. No account can set those
    /// back, and only one that may write to the file can make its modification time follow.
    fn may_be_renamed(&self, parent: &Self) -> bool {
        let own = &self.metadata;
        let changed = (own.ctime(), own.ctime_nsec());
        if own.is_symlink() {
            // Anyone may set a link's modification time to the present.
            let created = own.created().ok();
            let created = created.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
            return created.map(|at| (at.as_secs() as i64, at.subsec_nanos().into()))
                != Some(changed);
        }
        // The directory is read again, because the rename may have come after it was opened. The
        // kernel sets the two times one after the other, so they can differ slightly.
        let is_as_new = |now: Metadata| now.ctime().saturating_add(1) >= own.ctime();
        changed != (own.mtime(), own.mtime_nsec()) && parent.file.metadata().map_or(true, is_as_new)
    }
}
