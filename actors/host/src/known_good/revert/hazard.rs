//! What a revert would do besides undoing the fault. Every function blocks.

use super::{Goal, Revert, current};
use crate::known_good::{Snapshot, Store, layout, reopening};
use crate::path::{self, Last};
use hale_model::change::Part;
use hale_model::{Digest, ServiceName};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

impl Revert {
    /// Returns the text that it would restore, and the current one.
    pub(crate) fn texts(&self, store: &Store, service: &ServiceName) -> Option<(String, String)> {
        let old = match &self.goal {
            Goal::File(digest, _) => stored(store, service, digest)?,
            Goal::Absent => String::new(),
            Goal::Link(..) | Goal::Attributes(_) | Goal::Directory => return None,
        };
        Some((old, present(&self.path)?))
    }

    /// Returns why it needs approval, whatever the mode and the service's settings allow.
    pub(crate) fn hazard(
        &self,
        store: &Store,
        service: &ServiceName,
        known: &Snapshot,
    ) -> Option<String> {
        let (name, found) = (
            self.path.display(),
            path::resolve(&self.path, Last::Keep).ok()?,
        );
        let compare = |path: &Path, part, texts: Option<(String, String)>| match texts {
            Some((old, new)) => reopening::of(
                path,
                part == Part::Release && !layout::is_settings(path),
                &old,
                &new,
            ),
            None => Some(format!(
                "Hale cannot read what it would take back in {}",
                path.display()
            )),
        };
        match &self.goal {
            Goal::Directory => None,
            // An account can give any file in its directory this name.
            Goal::Attributes(goal) => {
                let (file, now) = (known.files.get(&self.path)?, found.metadata().ok()?);
                let is_same = match file.content {
                    Some(digest) => current(&found) == Some(Goal::File(digest, now.into())),
                    None => known
                        .origins
                        .get(&self.path)
                        .is_some_and(|o| o.version.0 == now.ino()),
                };
                (!is_same && goal.exceeds(now.into(), None)).then(|| {
                    format!("{name} has new content, which it would open to another account")
                })
            }
            // A mask is a withdrawal, and has no text.
            _ if found
                .link_target()
                .is_ok_and(|target| target == Path::new("/dev/null")) =>
            {
                None
            }
            Goal::File(..) | Goal::Absent => {
                let has_other_names = found.metadata().is_ok_and(|now| now.nlink() > 1);
                let split =
                    || format!("{name} has other hard links, which would keep the rejected text");
                compare(&self.path, self.part, self.texts(store, service))
                    .or_else(|| has_other_names.then(split))
            }
            Goal::Link(target, _) => {
                let target = path::resolve(self.path.parent()?.join(target), Last::Follow)
                    .ok()?
                    .path();
                let mut settings = known
                    .files
                    .iter()
                    .filter(|(_, file)| file.part != Part::Release);
                settings.find_map(|(path, file)| {
                    let mut counterpart = self.path.clone();
                    counterpart.extend(path.strip_prefix(&target).ok()?);
                    let old = stored(store, service, &file.content?);
                    compare(&counterpart, file.part, old.zip(present(&counterpart)))
                })
            }
        }
    }
}

fn stored(store: &Store, service: &ServiceName, digest: &Digest) -> Option<String> {
    Some(String::from_utf8_lossy(&store.content(service, digest).ok()?).into_owned())
}

fn present(path: &Path) -> Option<String> {
    match path::is_absent(path) {
        true => Some(String::new()),
        false => Some(String::from_utf8_lossy(&path::read(path).ok()?).into_owned()),
    }
}
