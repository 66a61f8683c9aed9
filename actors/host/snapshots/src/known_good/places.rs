//! Records the owner, mode and mount of what a service uses. Everything here blocks.

use super::{Attributes, Mount, Origin, Place, Purpose, Snapshot, layout};
use hale_host::path::{self, Account, Control, Last, Principal, Resolved};
use hale_host::proc::mounts;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(crate) const MAX_PLACES: usize = 512;
/// The entries of a directory are recorded only if it has at most this many.
const MAX_ENTRIES: usize = 40;
const TEMPORARY_DIRS: &str = "/tmp /var/tmp /dev/shm";

/// A path that the service may use.
pub struct Candidate {
    /// Its path.
    pub path: PathBuf,
    /// `None` if it is unknown whether the service writes there.
    pub(crate) purpose: Option<Purpose>,
    pub(super) named_by: Control,
    /// Whether it is only known from a descriptor, and so may be temporary.
    pub(super) is_open: bool,
}

impl Candidate {
    pub(crate) fn named(path: PathBuf, purpose: Option<Purpose>, by: &Control) -> Self {
        Self {
            path,
            purpose,
            named_by: by.clone(),
            is_open: false,
        }
    }
}

/// Returns the file system under a path without links, which need not exist.
pub(super) fn mount_under(path: &Path, table: &[mounts::Mount]) -> Option<Mount> {
    let above = table.iter().filter(|mount| path.starts_with(&mount.point));
    let mount = above.max_by_key(|mount| mount.point.as_os_str().len())?;
    Some(Mount {
        point: mount.point.clone(),
        source: mount.source.clone(),
        filesystem: mount.kind.clone(),
    })
}

/// Returns whether an owner and mode let an account write.
pub(super) fn is_writable(attributes: Attributes, account: &Account) -> bool {
    let bit = match account.uid {
        Some(0) => return true,
        Some(uid) if uid == attributes.uid => 0o200,
        _ if account.groups.contains(&attributes.gid) => 0o020,
        _ => 0o002,
    };
    attributes.mode & bit != 0
}

struct Places<'a> {
    snapshot: &'a mut Snapshot,
    table: &'a [mounts::Mount],
    account: Account,
}

/// Adds the candidates that exist, and the directories above them and above the files. `user` is
/// the account that does the service's work.
pub(crate) fn record(
    snapshot: &mut Snapshot,
    mut candidates: Vec<Candidate>,
    user: u32,
    table: &[mounts::Mount],
) {
    let account = Account::of(Principal::User(user));
    let mut places = Places {
        snapshot,
        table,
        account,
    };
    candidates.sort_by_key(|c| (c.is_open, !c.named_by.is_root_alone(), c.purpose.is_none()));
    for candidate in candidates.iter().filter(|c| layout::is_recordable(&c.path)) {
        places.add(candidate);
    }
    for file in Vec::from_iter(places.snapshot.files.keys().cloned()) {
        let is_known = |directory: &Path| places.snapshot.places.contains_key(directory);
        if !file.parent().is_some_and(is_known)
            && let Ok(found) = places.snapshot.resolve(&file, Last::Keep)
        {
            places.add_ancestors(&found);
        }
    }
}

impl Places<'_> {
    fn add(&mut self, candidate: &Candidate) -> Option<()> {
        let found = path::resolve_for(&candidate.named_by, &candidate.path, Last::Follow).ok()?;
        let (real, metadata) = (found.path(), found.metadata().ok());
        let purpose = candidate.purpose.unwrap_or_else(|| self.guess(&found));
        if metadata.is_some_and(|metadata| metadata.is_dir()) {
            if layout::is_shared(&real) {
                return None;
            }
            if candidate.purpose.is_none() && self.snapshot.named_directories.len() < MAX_PLACES {
                let named = candidate.path.clone();
                self.snapshot.named_directories.insert(named);
            }
            self.insert(&found, purpose);
            self.add_contents(&found, purpose);
            self.add_ancestors(&found);
            return Some(());
        }
        // A named file may not have been created yet. An open one has been deleted, or is in
        // another mount namespace.
        if metadata.is_none() && (candidate.is_open || found.missing_components() > 1) {
            return None;
        }
        let mut directory = found.parent()?;
        let is_new = |d: &Resolved| !self.snapshot.places.contains_key(&d.path());
        if candidate.is_open && is_new(&directory) && layout::is_below(&real, TEMPORARY_DIRS) {
            return None;
        }
        let mut is_lasting = !layout::is_generated(&real);
        while candidate.is_open && is_new(&directory) && layout::is_generated(&directory.path()) {
            (directory, is_lasting) = (directory.parent()?, false);
        }
        if is_lasting && metadata.is_some_and(|metadata| metadata.is_file()) {
            self.insert(&found, purpose);
        }
        // A directory with a log or a socket may hold data too.
        let purpose = match candidate.purpose {
            Some(_) => layout::purpose(&directory.path()),
            None => self.guess(&directory),
        };
        if metadata.is_some() || purpose != Purpose::Input {
            self.insert(&directory, purpose);
            self.add_ancestors(&directory);
        }
        Some(())
    }

    fn guess(&self, found: &Resolved) -> Purpose {
        let real = found.path();
        let has_code = self.snapshot.files.iter().any(|(path, file)| {
            file.part == hale_model::change::Part::Release && path.starts_with(&real)
        });
        let is_static =
            has_code || layout::is_shared(&real) || layout::is_below(&real, "/etc /usr");
        let writes = found
            .metadata()
            .is_ok_and(|m| is_writable(m.into(), &self.account));
        match writes && !is_static {
            true => layout::purpose(&real),
            false => Purpose::Input,
        }
    }

    /// Adds the entries of a directory and the mounts below it, which the service may open only
    /// for a moment.
    fn add_contents(&mut self, directory: &Resolved, purpose: Purpose) {
        let (real, table) = (directory.path(), self.table);
        let below = table
            .iter()
            .filter(|m| m.point.starts_with(&real) && m.point != real);
        // Deeper ones are typically those of containers, which come and go.
        for mount in below.filter(|m| m.point.iter().count() <= real.iter().count() + 2) {
            if purpose != Purpose::Runtime
                && let Ok(found) =
                    path::resolve_for(&directory.named_by(), &mount.point, Last::Keep)
            {
                self.insert(&found, self.guess(&found));
            }
        }
        let entries = directory.entries().into_iter().flatten();
        let names: Vec<_> = entries
            .map(|e| e.file_name())
            .take(MAX_ENTRIES + 1)
            .collect();
        if names.len() > MAX_ENTRIES {
            return;
        }
        for entry in names.iter().filter_map(|name| directory.child(name).ok()) {
            let (path, own) = (entry.path(), self.guess(&entry));
            let is_plain = entry.metadata().is_ok_and(|m| m.is_dir() || m.is_file());
            let is_used = match purpose {
                Purpose::Input => layout::is_in(
                    "data log logs run tmp var storage uploads",
                    layout::name(&path),
                ),
                _ => !layout::is_generated(&path),
            };
            if is_plain && is_used && own != Purpose::Input {
                self.insert(&entry, own);
            }
        }
    }

    fn add_ancestors(&mut self, found: &Resolved) {
        for directory in std::iter::successors(found.parent(), Resolved::parent) {
            let purpose = match layout::is_below(&directory.path(), "/var/log") {
                true => Purpose::Log,
                false => Purpose::Input,
            };
            self.insert(&directory, purpose);
        }
    }

    fn insert(&mut self, found: &Resolved, purpose: Purpose) {
        let (real, snapshot) = (found.path(), &mut *self.snapshot);
        let purpose = if layout::is_shared(&real) {
            Purpose::Input
        } else {
            purpose
        };
        if let Some(known) = snapshot.places.get_mut(&real) {
            if known.purpose == Purpose::Input {
                known.purpose = purpose;
            }
        } else if let Ok(metadata) = found.metadata()
            && layout::is_recordable(&real)
            && !snapshot.origins.contains_key(&real)
            && snapshot.places.len() < MAX_PLACES
        {
            let place = Place {
                purpose,
                is_directory: metadata.is_dir(),
                attributes: metadata.into(),
                mount: mount_under(&real, self.table),
            };
            let origin = Origin {
                named_by: found.named_by(),
                version: (metadata.ino(), 0, 0, 0),
                ..Origin::default()
            };
            snapshot.origins.insert(real.clone(), origin);
            snapshot.places.insert(real, place);
        }
    }
}
