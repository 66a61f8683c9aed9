//! Walks a path one component at a time, and gives access to the file at its end.

use super::control::{Account, Control};
use super::inode::{Inode, READ, SEARCH, WRITE};
use super::steering::{Access, Means, Steering};
use rustix::fs::{Mode, OFlags, readlinkat};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::{self, DirEntry, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// The kernel's limit for one lookup.
const MAX_LINKS: usize = 40;
/// Each component holds a descriptor.
const MAX_COMPONENTS: usize = 256;

/// How to treat the last component of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Last {
    /// A symbolic link stands for itself.
    Keep,
    /// A symbolic link is followed.
    Follow,
    /// A symbolic link is followed, and an automount point is mounted.
    Enter,
}

/// The end of a path. It stays the same file, whatever is renamed or linked afterwards.
#[derive(Debug, Clone)]
pub struct Resolved {
    /// The last component that exists.
    inode: Arc<Inode>,
    /// The components after it.
    missing: Vec<OsString>,
    /// The links and directories that the walk passed and left again.
    passed: Vec<Arc<Inode>>,
    steering: Vec<Arc<Steering>>,
}

impl Resolved {
    pub(super) fn new(path: &Path, last: Last, authors: &Control) -> io::Result<Self> {
        if path.as_os_str().is_empty() {
            return Err(Errno::NOENT.into());
        }
        let mut resolved = Self {
            inode: Inode::root()?,
            missing: vec![],
            passed: vec![],
            steering: vec![],
        };
        resolved.steer(authors, Means::Name, path);
        let walked = resolved.walk(&std::path::absolute(path)?, last);
        // The error of the walk could reveal what a closed directory contains.
        resolved.require(Access::Stat)?;
        walked.map(|()| resolved)
    }

    fn walk(&mut self, path: &Path, last: Last) -> io::Result<()> {
        let root = Arc::clone(&self.inode);
        let mut rest: Vec<OsString> = names(path).rev().collect();
        let mut links = 0;
        for _ in 0..MAX_COMPONENTS {
            let Some(name) = rest.pop() else {
                return Ok(());
            };
            if name == ".." {
                if !self.metadata()?.is_dir() {
                    return Err(Errno::NOTDIR.into());
                }
                self.leave_for(Arc::clone(self.inode.parent.as_ref().unwrap_or(&root)));
                continue;
            }
            let last = if rest.is_empty() { last } else { Last::Enter };
            let directory = Arc::clone(&self.inode);
            self.descend(&name, last)?;
            if last == Last::Keep || !self.inode.metadata.is_symlink() {
                continue;
            }
            links += 1;
            if links > MAX_LINKS {
                return Err(Errno::LOOP.into());
            }
            let target = self.follow()?;
            if let Some(unnamed) = self.unnamed_target(&directory, &name, &target) {
                self.leave_for(unnamed);
                continue;
            }
            self.leave_for(Arc::clone(if target.is_absolute() {
                &root
            } else {
                &directory
            }));
            rest.extend(names(&target).rev());
        }
        Err(Errno::NAMETOOLONG.into())
    }

    /// Moves to an entry of the current directory without following it.
    fn descend(&mut self, name: &OsStr, last: Last) -> io::Result<()> {
        let open = |flags| self.inode.child(name, flags | OFlags::NOFOLLOW);
        let opened = match last {
            _ if !self.missing.is_empty() => Err(Errno::NOENT.into()),
            Last::Enter => open(OFlags::DIRECTORY).or_else(|_| open(OFlags::empty())),
            Last::Keep | Last::Follow => open(OFlags::empty()),
        };
        match opened {
            Err(error) if error.kind() == ErrorKind::NotFound => self.missing.push(name.into()),
            opened => {
                let inode = opened?;
                let means = match inode.has_other_names() {
                    true => Means::HardLink,
                    false => Means::Rename,
                };
                if !inode.metadata.is_symlink() {
                    self.steer(&inode.movers(), means, &inode.path);
                }
                self.inode = inode;
            }
        }
        Ok(())
    }

    /// Records who placed the current link, and returns its target.
    fn follow(&mut self) -> io::Result<PathBuf> {
        let link = Arc::clone(&self.inode);
        let mut authors = Control::of_user(link.metadata.uid());
        authors.merge(&link.movers());
        if link.is_in_procfs() {
            // These links lead to what a process has open, past all directories.
            self.require(Access::Read)?;
        }
        self.steer(&authors, Means::SymbolicLink, &link.path);
        self.link_target()
    }

    /// Returns the target of a link in `/proc` if its text does not lead there: a deleted file, or
    /// one in another mount namespace.
    fn unnamed_target(
        &self,
        directory: &Arc<Inode>,
        name: &OsStr,
        text: &Path,
    ) -> Option<Arc<Inode>> {
        if !self.inode.is_in_procfs() {
            return None;
        }
        let target = directory.child(name, OFlags::empty()).ok()?;
        let id = |metadata: &Metadata| (metadata.dev(), metadata.ino());
        let named = fs::metadata(directory.path.join(text));
        // A process can have the same root directory, but other mounts below it.
        let is_named = name != "root" && named.is_ok_and(|m| id(&m) == id(&target.metadata));
        (!is_named).then_some(target)
    }

    fn leave_for(&mut self, next: Arc<Inode>) {
        self.passed.push(std::mem::replace(&mut self.inode, next));
    }

    fn steer(&mut self, control: &Control, means: Means, at: &Path) {
        let all = Steering::all(control, means, at, &self.inode);
        self.steering.extend(all.into_iter().map(Arc::new));
    }

    /// Returns an entry of this directory. A symbolic link is not followed.
    ///
    /// # Errors
    /// If `name` is not a single component, cannot be opened or may not be reached.
    pub fn child(&self, name: &OsStr) -> io::Result<Self> {
        if Path::new(name).file_name() != Some(name) {
            return Err(Errno::INVAL.into());
        }
        let mut child = self.clone();
        child.descend(name, Last::Keep)?;
        child.require(Access::Stat).map(|()| child)
    }

    /// Returns the directory that contains this entry, or `None` for `/`.
    pub fn parent(&self) -> Option<Self> {
        let mut parent = self.clone();
        if parent.missing.pop().is_none() {
            parent.inode = Arc::clone(self.inode.parent.as_ref()?);
        }
        Some(parent)
    }

    /// Checks that every account that influenced this path could do the same itself.
    ///
    /// # Errors
    /// With a [`Refusal`](super::Refusal) if one of them could not.
    pub fn require(&self, access: Access) -> io::Result<()> {
        let mut limiting = self.steering.iter().filter(|s| s.limits(access));
        let denied = limiting.find(|s| !self.allows(&s.account, s.home.as_deref(), access));
        denied.map_or(Ok(()), |steering| Err(steering.refuse(access)))
    }

    /// Checks an entry of this directory against the accounts that influenced the directory's path.
    ///
    /// # Errors
    /// As for [`Self::child`] and [`Self::require`].
    pub fn require_entry(&self, name: &OsStr, access: Access) -> io::Result<()> {
        match self.steering.is_empty() {
            true => Ok(()),
            false => self.child(name)?.require(access),
        }
    }

    /// Returns whether everyone who influenced this path owns the file or can replace it. Only
    /// then may [`Self::path`] be passed on for an unknown use.
    pub fn may_be_passed_on(&self) -> bool {
        self.require(Access::Own).is_ok() || self.require(Access::Replace).is_ok()
    }

    /// Returns whether the permissions give an account this access.
    pub fn is_open_to(&self, account: &Account, access: Access) -> bool {
        self.allows(account, None, access)
    }

    fn allows(&self, account: &Account, home: Option<&Path>, access: Access) -> bool {
        let file = self.existing().ok();
        let mut directories = self
            .inode
            .ancestors()
            .skip(usize::from(file.is_some()))
            .peekable();
        let can_replace = directories.peek().is_some_and(|directory| {
            let is_owner =
                directory.is_owned_by(account) || file.is_none_or(|f| f.is_owned_by(account));
            directory.allows(account, WRITE | SEARCH) && (is_owner || !directory.is_sticky())
        });
        let home = home.filter(|home| self.inode.path.starts_with(home));
        let is_reachable = directories
            .take_while(|directory| home.is_none_or(|home| directory.path.starts_with(home)))
            .all(|directory| directory.allows(account, SEARCH));
        is_reachable
            && match (access, file) {
                (Access::Stat, _) | (Access::List | Access::Read | Access::Connect, None) => true,
                // What these files show depends on who reads them, not on their mode.
                _ if self.inode.is_in_procfs() => false,
                (Access::Replace, _) | (Access::Write | Access::Own, None) => can_replace,
                (Access::List, Some(file)) => file.allows(account, READ | SEARCH),
                (Access::Read, Some(file)) => file.allows(account, READ),
                (Access::Connect, Some(file)) => file.allows(account, WRITE),
                (Access::Write, Some(file)) => {
                    !file.metadata.is_symlink() && file.allows(account, WRITE)
                        || can_replace && !file.has_other_names()
                }
                (Access::Own, Some(file)) => file.is_owned_by(account),
            }
    }

    /// Returns who can change this file, or any directory or link on the way to it.
    pub fn control(&self) -> Control {
        let mut control = self.inode.writers().clone();
        let ends = self.passed.iter().chain([&self.inode]);
        for inode in ends.flat_map(|end| end.ancestors()) {
            control.merge(&inode.replacers());
        }
        for steering in &self.steering {
            control.add(steering.principal);
        }
        control
    }

    /// Returns who can have written this file or made the path lead to it. Unlike [`Self::control`],
    /// it leaves out an account that could replace the file but has not done so.
    pub fn authors(&self) -> Control {
        let mut authors = self.inode.writers().clone();
        for steering in &self.steering {
            authors.add(steering.principal);
        }
        authors
    }

    /// Returns who chose this file, by naming it or by placing a symbolic link.
    pub fn named_by(&self) -> Control {
        let mut control = Control::default();
        for steering in self.steering.iter().filter(|s| s.limits(Access::Own)) {
            control.add(steering.principal);
        }
        control
    }

    /// Returns the symbolic links on the way to this file, in order, and the file if it is one.
    pub fn symbolic_links(&self) -> impl Iterator<Item = Self> {
        let all = self.passed.iter().chain([&self.inode]);
        all.filter(|i| i.metadata.is_symlink()).map(|inode| Self {
            inode: Arc::clone(inode),
            missing: vec![],
            passed: vec![],
            steering: self.steering.clone(),
        })
    }

    /// Returns the path without symbolic links. It no longer shows who influenced it, so call
    /// [`Self::require`] before passing it on.
    pub fn path(&self) -> PathBuf {
        let mut path = self.inode.path.clone();
        path.extend(&self.missing);
        path
    }

    /// Returns how many components at the end of the path do not exist.
    pub fn missing_components(&self) -> usize {
        self.missing.len()
    }

    fn existing(&self) -> io::Result<&Inode> {
        match self.missing.is_empty() {
            true => Ok(&self.inode),
            false => Err(Errno::NOENT.into()),
        }
    }

    /// Returns the metadata at the time of the lookup.
    ///
    /// # Errors
    /// If the file does not exist.
    pub fn metadata(&self) -> io::Result<&Metadata> {
        Ok(&self.existing()?.metadata)
    }

    /// Returns an `O_PATH` descriptor, for the `*at` system calls.
    ///
    /// # Errors
    /// If the file does not exist.
    pub fn fd(&self) -> io::Result<BorrowedFd<'_>> {
        Ok(self.existing()?.file.as_fd())
    }

    /// Returns a path that leads this process to the file for as long as `self` exists.
    ///
    /// # Errors
    /// If the access is refused or the file does not exist.
    pub fn pinned_path(&self, access: Access) -> io::Result<PathBuf> {
        self.require(access)?;
        Ok(self.existing()?.pinned_path())
    }

    /// Returns the text of a symbolic link.
    ///
    /// # Errors
    /// If the file is not a symbolic link.
    pub fn link_target(&self) -> io::Result<PathBuf> {
        let target = readlinkat(self.fd()?, "", vec![])?;
        Ok(OsString::from_vec(target.into_bytes()).into())
    }

    /// Opens a regular file for reading, without changing its access time.
    ///
    /// # Errors
    /// If reading is refused, or the file is missing or not regular. A FIFO or a device is never
    /// opened, so it cannot block the caller.
    pub fn open(&self) -> io::Result<File> {
        let pinned = self.pinned_path(Access::Read)?;
        if !self.metadata()?.is_file() {
            let kind = ErrorKind::InvalidInput;
            return Err(io::Error::new(kind, "it is not a regular file"));
        }
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let open = |flags| rustix::fs::open(&pinned, flags, Mode::empty());
        // Only root and the owner may ask for `NOATIME`.
        Ok(open(flags | OFlags::NOATIME)
            .or_else(|_| open(flags))?
            .into())
    }

    /// Reads a text file of at most 16 MiB. Invalid UTF-8 is replaced.
    ///
    /// # Errors
    /// As for [`Self::open`], or if the file is larger.
    pub fn read_to_string(&self) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&super::read_bounded(self.open()?)?).into_owned())
    }

    /// Lists a directory. Use the entries' names and metadata; their `path` has no meaning.
    ///
    /// # Errors
    /// If listing is refused, or the file is missing or not a directory.
    pub fn entries(&self) -> io::Result<impl Iterator<Item = DirEntry> + use<>> {
        if !self.metadata()?.is_dir() {
            return Err(Errno::NOTDIR.into());
        }
        Ok(fs::read_dir(self.pinned_path(Access::List)?)?.flatten())
    }
}

fn names(path: &Path) -> impl DoubleEndedIterator<Item = OsString> {
    let parts = path.components();
    let named = parts.filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    named.map(|part| part.as_os_str().to_owned())
}
