//! Acts on files that a step lists by their exact paths. The list is older than the step, so each
//! file is examined again.

use super::walk::{self, Directory, Found, Walked};
use super::{Done, Selection, Wanted};
use crate::actions::ActionError::{self, Refused};
use crate::actions::targets::{Allowance, Files};
use hale_host::files::open::{self, Handle};
use hale_model::Timestamp;
use hale_playbooks::steps::file::FileOperation;
use rustix::fs::{Mode, OFlags, fstat, ftruncate};
use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::path::{Path, PathBuf};

/// Returns the listed files that are still regular files, with no symbolic link in their path. A
/// file that is open is not deleted.
///
/// # Errors
/// If a path is not absolute, is protected, or would lend an account more access than it has.
pub(super) fn find(
    paths: &[String],
    operation: &FileOperation,
    protected: &[PathBuf],
) -> Result<Walked, ActionError> {
    let mut walked = Walked::default();
    let access = super::access(operation);
    let mut directories = BTreeMap::new();
    for path in paths {
        walk::split(path)?;
        let parent = Path::new(path).parent().unwrap_or(Path::new("/"));
        let directory = match directories.entry(parent) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let found = walk::start(parent, access, protected)?;
                new.insert(
                    found
                        .filter(|found| found.path() == parent)
                        .map(Directory::new)
                        .transpose()?,
                )
            }
        };
        if let Some(directory) = directory {
            let name = hale_host::files::name(path);
            walked.files.extend(directory.file(name.as_ref(), access)?);
        }
    }
    if *operation == FileOperation::Delete && !walked.files.is_empty() {
        let open = open::all()?;
        let is_open = |f: &Found| open.iter().any(|h| h.id == (f.stat.st_dev, f.stat.st_ino));
        walked.files.retain(|file| !is_open(file));
    }
    walked.skipped = paths.len() - walked.files.len();
    Ok(walked)
}

/// Empties the listed descriptors that still belong to deleted logs that may be emptied. Also
/// returns how many were skipped.
pub(super) fn release(
    wanted: &Wanted,
    protected: &[PathBuf],
) -> Result<(Done, usize), ActionError> {
    let links = links(wanted);
    if links.len() > wanted.limit as usize {
        let (count, limit) = (links.len(), wanted.limit);
        return Err(Refused(format!(
            "{count} files are listed, but the limit is {limit}; nothing was changed"
        )));
    }
    let all = open::all()?;
    let listed = all
        .iter()
        .filter(|h| links.contains(&h.link) && h.is_deleted && h.writes());
    let large = listed.filter(|h| wanted.min_bytes.is_none_or(|min| h.bytes >= min));
    let mut done = Done::default();
    let mut allowance = Allowance::new(wanted.approved.as_ref());
    for handle in large.filter(|handle| handle.hold(&all, protected).is_none()) {
        if allowance.take(Path::new(&handle.path), Timestamp::from_secs(0)) {
            done.note(handle.path.clone().into(), empty(handle));
        }
    }
    let skipped = links
        .len()
        .saturating_sub(done.touched.len() + done.failed.len());
    Ok((done, skipped))
}

/// Returns the former paths of the deleted files behind the listed descriptors.
pub(super) fn deleted_logs(wanted: &Wanted) -> Result<Files, ActionError> {
    let all = open::all()?;
    let listed = all
        .iter()
        .filter(|h| links(wanted).contains(&h.link) && h.is_deleted);
    Ok(listed
        .map(|h| (h.path.clone().into(), Timestamp::from_secs(0)))
        .collect())
}

fn links(wanted: &Wanted) -> &[String] {
    match &wanted.path {
        Selection::List(links) => links,
        Selection::Glob(link) => std::slice::from_ref(link),
    }
}

fn empty(handle: &Handle) -> io::Result<u64> {
    let flags = OFlags::WRONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = rustix::fs::open(&handle.link, flags, Mode::empty())?;
    let now = fstat(&file)?;
    if (now.st_dev, now.st_ino) != handle.id || now.st_nlink != 0 {
        return Err(io::Error::other(
            "skipped: the descriptor now refers to another file",
        ));
    }
    ftruncate(&file, 0)?;
    Ok(handle.bytes)
}
