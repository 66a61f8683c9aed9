//! What a revert would do besides undoing the fault. Every function blocks.

use super::{Goal, Revert, current};
use crate::known_good::tree::{self, Delta, Tree};
use crate::known_good::{Attributes, Snapshot, Store, data, layout, relocation, reopening};
use crate::safety::{Question, Safety};
use hale_host::path::{self, Last, Resolved};
use hale_model::change::Part;
use hale_model::pattern::Pattern;
use hale_model::{Digest, ServiceName};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The most files of a deploy whose text is examined.
const MAX_TEXTS: usize = 1000;

static VERSION: Pattern = Pattern::new(r"(\b|_)(?-i)(VERSION|RELEASE|IMAGE|Image|TAG)=");

/// Notes the credentials, access rules and addresses that would go back in one file.
fn examine(
    path: &Path,
    is_code: bool,
    texts: Option<(String, String)>,
    known: &Snapshot,
    safety: &mut Safety,
) {
    let Some((old, new)) = texts else {
        return safety.unknown(
            Question::Access,
            &format!(
                "Hale cannot read what it would take back in {}",
                path.display()
            ),
        );
    };
    safety.objects(
        Question::Access,
        reopening::of(path, is_code && !layout::is_settings(path), &old, &new),
    );
    safety.objects(
        Question::OtherData,
        relocation::of(path, layout::is_code(path), &old, &new, known),
    );
}

/// Returns whether an edit of settings has made the service run another release.
fn selects_code(old: &str, new: &str, known: &Snapshot) -> bool {
    let is_release = |word: &str| {
        let path = Path::new(word);
        let is_code = || match path::metadata(path) {
            Ok(found) if found.is_file() => layout::is_code(path) || found.mode() & 0o111 != 0,
            _ => path::list(path)
                .is_ok_and(|all| all.take(MAX_TEXTS).any(|entry| layout::is_code(&entry))),
        };
        path.is_absolute()
            && !layout::is_packaged(path)
            && !layout::is_shared(path)
            && !known.origins.contains_key(path)
            && !old.contains(word)
            && is_code()
    };
    let before = std::collections::BTreeSet::from_iter(old.lines());
    new.lines()
        .filter(|line| !line.starts_with('#') && !before.contains(line))
        .any(|line| {
            VERSION.matches(line)
                || known.image.is_some() && line.contains(':')
                || line
                    .split([' ', '\t', '=', '"', '\'', ';', ':'])
                    .any(is_release)
        })
}

impl Delta {
    /// Examines the application's own code and settings.
    pub fn add_hazards(
        &self,
        store: &Store,
        (root, tree): (&Path, &Tree),
        known: &Snapshot,
        safety: &mut Safety,
    ) {
        let mut examined = 0;
        for step in self
            .steps
            .iter()
            .filter(|step| !tree::is_dependency(&step.name))
        {
            let path = tree::at(root, &step.name);
            let is_setting = known.holds_settings(&path);
            if let [Goal::File(_, was), Goal::File(_, is)] = &step.states
                && ![Some(0), Some(is.uid), known.worker].contains(&Some(was.uid))
                && known.trees.contains_key(root)
            {
                safety.objects(
                    Question::Access,
                    Some(format!(
                        "it would return {} to another account",
                        path.display()
                    )),
                );
            }
            if let [Goal::Link(old, _), Goal::Link(..)] = &step.states {
                let leads_out =
                    path::resolve(path.with_file_name(old), Last::Follow).is_ok_and(|to| {
                        !to.path().starts_with(root) && to.metadata().is_ok_and(|m| m.is_dir())
                    });
                safety.objects(
                    Question::OtherData,
                    leads_out.then(|| {
                        format!(
                            "the link {} would lead to another directory",
                            path.display()
                        )
                    }),
                );
            } else if is_setting || layout::is_code(&path) {
                examined += 1;
                if examined > MAX_TEXTS {
                    return safety.unknown(
                        Question::Access,
                        "the deploy changed over 1,000 files, too many to examine for credentials",
                    );
                }
                let texts = step.texts(store, tree, root);
                if texts.iter().any(|(_, new)| data::names_a_store(new)) {
                    safety.suspects_a_store(&step.name);
                }
                if is_setting || texts.is_some() && step.states[0] != Goal::Absent {
                    examine(&path, !is_setting, texts, known, safety);
                }
            }
        }
    }
}

impl Revert {
    /// Returns the text that it would restore, and the current one.
    pub fn texts(&self, store: &Store, service: &ServiceName) -> Option<(String, String)> {
        let old = match &self.goal {
            Goal::File(digest, _) => stored(store, service, digest)?,
            Goal::Absent => String::new(),
            _ => return None,
        };
        Some((old, present(&self.path)?))
    }

    /// Returns the text of the file to which a link would return, and of the one that it leads to now.
    pub fn linked_texts(&self, target: &Path) -> Option<(String, String)> {
        present(&self.path.parent()?.join(target)).zip(present(&self.path))
    }

    /// Notes what it would take back besides the fault.
    pub fn add_hazards(
        &self,
        store: &Store,
        service: &ServiceName,
        known: &Snapshot,
        safety: &mut Safety,
    ) -> Option<()> {
        if let Some(upgrade) = &self.upgrade {
            safety.objects(Question::Access, upgrade.objection.clone());
            return None;
        }
        let (name, found) = (
            self.path.display(),
            path::resolve(&self.path, Last::Keep).ok()?,
        );
        match &self.goal {
            Goal::Attributes(goal) => {
                safety.objects(Question::Access, self.exposure(*goal, &found, known))
            }
            // A mask is a withdrawal, and has no text.
            _ if found
                .link_target()
                .is_ok_and(|target| target == Path::new("/dev/null")) => {}
            Goal::File(..) | Goal::Absent => {
                examine(
                    &self.path,
                    self.part == Part::Release,
                    self.texts(store, service),
                    known,
                    safety,
                );
                if self.part != Part::Release
                    && self
                        .texts(store, service)
                        .is_some_and(|(old, new)| selects_code(&old, &new, known))
                {
                    let question = if known.image.is_some() {
                        Question::Access
                    } else {
                        Question::Data
                    };
                    safety.unknown(question, &format!("the edit of {name} selects another release, which Hale has not compared with the previous one"));
                }
                let has_other_names = found.metadata().is_ok_and(|now| now.nlink() > 1);
                safety.objects(
                    Question::Undo,
                    has_other_names.then(|| {
                        format!("{name} has other hard links, which would keep the rejected text")
                    }),
                );
            }
            Goal::Link(target, _) => {
                let target = path::resolve(self.path.parent()?.join(target), Last::Follow)
                    .ok()?
                    .path();
                for (path, file) in known
                    .files
                    .iter()
                    .filter(|(_, file)| file.part != Part::Release)
                {
                    if let Some((below, digest)) = path.strip_prefix(&target).ok().zip(file.content)
                    {
                        let mut counterpart = self.path.clone();
                        counterpart.extend(below);
                        examine(
                            &counterpart,
                            false,
                            stored(store, service, &digest).zip(present(&counterpart)),
                            known,
                            safety,
                        );
                    }
                }
            }
            _ => {}
        }
        Some(())
    }

    /// An account can give any file in its directory this name.
    fn exposure(&self, goal: Attributes, found: &Resolved, known: &Snapshot) -> Option<String> {
        let (file, now) = (known.files.get(&self.path)?, found.metadata().ok()?);
        let is_same = match file.content {
            Some(digest) => current(found) == Some(Goal::File(digest, now.into())),
            None => known
                .origins
                .get(&self.path)
                .is_some_and(|o| o.version.0 == now.ino()),
        };
        (!is_same && goal.exceeds(now.into(), None)).then(|| {
            format!(
                "{} has new content, which it would open to another account",
                self.path.display()
            )
        })
    }

    /// Describes the access that an owner or mode would return to an account other than the service's, or
    /// give to a file that is not the one that the snapshot saw.
    pub fn widening(&self, known: &Snapshot) -> Option<String> {
        let (Goal::Attributes(mut goal), Some(Goal::Attributes(now))) =
            (self.goal.clone(), &self.from)
        else {
            return None;
        };
        let (name, found) = (
            self.path.display(),
            path::resolve(&self.path, Last::Keep).ok()?,
        );
        let inode = found.metadata().ok().map(MetadataExt::ino);
        let is_other = known.places.contains_key(&self.path)
            && known.origins.get(&self.path).map(|origin| origin.version.0) != inode;
        if is_other
            && found
                .parent()
                .is_some_and(|parent| !parent.control().is_root_alone())
            && goal.exceeds(*now, None)
        {
            return Some(format!(
                "{name} has been replaced, and the service may never have had access to its content"
            ));
        }
        if known.worker.is_some() && path::Control::of_group(goal.gid).sole_user() == known.worker {
            goal.mode &= !0o070;
        }
        goal.exceeds(*now, known.worker)
            .then(|| format!("it would open {name} again to accounts other than the service's"))
    }

    /// Returns whether the change of an owner or mode has taken a right from the service's account.
    pub fn locks_out(&self, known: &Snapshot) -> bool {
        let (Goal::Attributes(was), Some(Goal::Attributes(is)), Some(user @ 1..)) =
            (&self.goal, &self.from, known.worker)
        else {
            return false;
        };
        let account = path::Account::of(path::Principal::User(user));
        was.rights_of(&account) & !is.rights_of(&account) != 0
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
