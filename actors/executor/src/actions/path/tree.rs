//! Moves a code tree to another version, all or nothing. Every file is written beside its place
//! before the first one is renamed. Everything here blocks.

use super::entry::Entry;
use super::{content, create, revert};
use crate::actions::ActionError;
use hale_model::Digest;
use hale_snapshots::known_good::tree::{Delta, Step, at};
use hale_snapshots::known_good::{Attributes, Goal, Objects};
use rustix::fs::{
    AtFlags, Mode, OFlags, fstat, fsync, mkdirat, openat, renameat, symlinkat, unlinkat,
};
use std::collections::BTreeSet;
use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// Git rewrites this file whenever it reads the checkout.
const INDEX: &str = ".git/index";

pub(in crate::actions) struct Switch<'a> {
    pub(in crate::actions) root: &'a Path,
    pub(in crate::actions) objects: &'a Objects,
    pub(in crate::actions) protected: &'a [PathBuf],
}

impl Switch<'_> {
    /// Gives each path the first of its two states. It completes an interrupted switch in either
    /// direction, and returns whether anything was left to do.
    pub(in crate::actions) fn apply(&self, delta: &Delta) -> Result<bool, ActionError> {
        let mut due = vec![];
        let staged = self
            .stage(delta, &mut due)
            .and_then(|()| due.iter().try_for_each(|step| self.is_due(step).map(drop)));
        if let Err(error) = staged.and_then(|()| self.commit(&due)) {
            for entry in due.iter().filter_map(|step| self.find(&step.name).ok()?) {
                content::temporary(&entry);
            }
            self.remove_empty(delta.directories[0].keys());
            return Err(error);
        }
        self.remove_empty(delta.directories[1].keys());
        Ok(!due.is_empty())
    }

    fn find(&self, name: &str) -> Result<Option<Entry>, ActionError> {
        Entry::in_code(&at(self.root, name), self.protected)
    }

    fn open(&self, name: &str) -> Result<Entry, ActionError> {
        self.find(name)?.ok_or_else(|| {
            ActionError::Failed(format!(
                "the directory of {} is gone",
                at(self.root, name).display()
            ))
        })
    }

    fn is_due(&self, step: &Step) -> Result<bool, ActionError> {
        let now = match self.find(&step.name)? {
            Some(entry) => state(&entry).map_err(|e| entry.error("read", e))?,
            None => Goal::Absent,
        };
        let is_executable = |state: &Goal| state.attributes().map(|known| known.mode & 0o100);
        let is_now = |state: &Goal| {
            state.has_content_of(&now)
                && (!step.changes_execution() || is_executable(state) == is_executable(&now))
        };
        match step.states.iter().position(is_now) {
            None if step.name != INDEX => Err(self
                .open(&step.name)?
                .error("restore", revert::CHANGED_MEANWHILE)),
            side => Ok(side != Some(0)),
        }
    }

    fn stage<'s>(&self, delta: &'s Delta, due: &mut Vec<&'s Step>) -> Result<(), ActionError> {
        for (name, attributes) in &delta.directories[0] {
            let entry = self.open(name)?;
            if entry.resolved.metadata().is_err() {
                create_directory(&entry, *attributes).map_err(|e| entry.error("create", e))?;
            }
        }
        for step in &delta.steps {
            if self.is_due(step)? {
                due.push(step);
                let entry = self.open(&step.name)?;
                self.write(&entry, step)
                    .map_err(|e| entry.error("restore", e))?;
            } else if let Some(entry) = self.find(&step.name)? {
                content::temporary(&entry);
            }
        }
        Ok(())
    }

    fn write(&self, entry: &Entry, step: &Step) -> io::Result<()> {
        let temporary = content::temporary(entry);
        let (digest, known) = match &step.states[0] {
            Goal::File(digest, known) => (digest, *known),
            Goal::Link(target, known) => {
                symlinkat(target, &entry.directory, &temporary)?;
                return Ok(create::set_link_owner(
                    entry, &temporary, known.uid, known.gid,
                )?);
            }
            _ => return Ok(()),
        };
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = File::from(openat(
            &entry.directory,
            &temporary,
            flags,
            Mode::RUSR | Mode::WUSR,
        )?);
        self.objects.copy(digest, &file)?;
        // Content returns only under the owner that it had, so that no account's text becomes root's.
        let now = entry.resolved.metadata().ok().filter(|now| now.is_file());
        let mode = now.map_or(known.mode, |now| {
            known
                .narrowed_to(
                    Attributes {
                        uid: known.uid,
                        gid: known.gid,
                        mode: now.mode(),
                    },
                    None,
                )
                .mode
        });
        // Git records whether a file is executable, and would take the other mode for a local change.
        let mode = match step.changes_execution() {
            true => mode & !0o111 | known.mode & 0o111 & (mode >> 2 | 0o100),
            false => mode,
        };
        revert::drop_foreign_acl(&file, fstat(&entry.directory)?.st_uid, known.uid)?;
        fchown(&file, Some(known.uid), Some(known.gid))?;
        if now.is_some_and(|now| now.uid() == known.uid) {
            let mut extended = content::extended_attributes(&entry.resolved.open()?)?;
            // Root has granted a capability to the new content, and vouches only for its own old one.
            extended.retain(|(name, _)| known.uid == 0 || name != b"security.capability");
            content::set_extended_attributes(&file, &extended)?;
        }
        file.set_permissions(Permissions::from_mode(mode & 0o777))?;
        // Compiled caches compare whole seconds.
        if let [Some(at), other] = step
            .modified_at
            .map(|at| at.map(|at| at.as_millis().unsigned_abs()))
            && other.is_none_or(|other| other / 1000 != at / 1000)
        {
            file.set_modified(UNIX_EPOCH + Duration::from_millis(at))?;
        }
        file.sync_all()
    }

    fn commit(&self, due: &[&Step]) -> Result<(), ActionError> {
        for step in due {
            let entry = self.open(&step.name)?;
            let done = match step.states[0] {
                Goal::Absent => unlinkat(&entry.directory, &entry.name, AtFlags::empty()),
                _ => renameat(
                    &entry.directory,
                    content::temporary_name(&entry),
                    &entry.directory,
                    &entry.name,
                ),
            };
            done.map_err(|e| entry.error("restore", e))?;
        }
        let mut synced = BTreeSet::new();
        for step in due
            .iter()
            .filter(|step| synced.insert(Path::new(&step.name).parent()))
        {
            let entry = self.open(&step.name)?;
            openat(
                &entry.directory,
                ".",
                OFlags::RDONLY | OFlags::CLOEXEC,
                Mode::empty(),
            )
            .and_then(fsync)
            .map_err(|e| entry.error("sync", e))?;
        }
        Ok(())
    }

    /// A directory that still holds data or compiled files stays.
    fn remove_empty<'n>(&self, names: impl DoubleEndedIterator<Item = &'n String>) {
        for entry in names.rev().filter_map(|name| self.find(name).ok()?) {
            let _ = unlinkat(&entry.directory, &entry.name, AtFlags::REMOVEDIR);
        }
    }
}

fn state(entry: &Entry) -> io::Result<Goal> {
    Ok(match entry.resolved.metadata() {
        Err(_) => Goal::Absent,
        Ok(now) if now.is_symlink() => Goal::Link(entry.resolved.link_target()?, now.into()),
        Ok(now) => Goal::File(
            Digest::of_copy(entry.resolved.open()?, io::sink())?,
            now.into(),
        ),
    })
}

fn create_directory(entry: &Entry, known: Attributes) -> io::Result<()> {
    mkdirat(&entry.directory, &entry.name, Mode::RWXU)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let new = File::from(openat(&entry.directory, &entry.name, flags, Mode::empty())?);
    // An account may have put another directory in its place.
    if rustix::fs::Dir::read_from(&new)?.count() > 2 {
        return Err(io::Error::other(revert::CHANGED_MEANWHILE));
    }
    revert::drop_foreign_acl(&new, fstat(&entry.directory)?.st_uid, known.uid)?;
    fchown(&new, Some(known.uid), Some(known.gid))?;
    new.set_permissions(Permissions::from_mode(known.mode))
}
