//! Edits of text files. The journal holds only the replaced lines, because the rest of a configuration file
//! may contain secrets.

use super::entry::{Entry, kind};
use crate::actions::ActionError::{self, Failed, Invalid};
use hale_host::path::{Access, Last};
use hale_model::Digest;
use regex::{Regex, RegexBuilder};
use rustix::fs::{
    AtFlags, FileType, Mode, OFlags, RenameFlags, XattrFlags, fgetxattr, flistxattr, fsetxattr,
    fsync, openat, renameat_with, unlinkat,
};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::PathBuf;

pub(super) const MAX_FILE_BYTES: u64 = 4 << 20;
/// The kernel's limit for the list of extended attributes, and for each value.
const MAX_XATTR_BYTES: usize = 64 << 10;

pub(super) enum Edit {
    Lines {
        pattern: Regex,
        line: String,
        append: bool,
    },
    /// Each part of the replacement has at most one group, in the syntax of
    /// [`regex::Captures::expand`].
    Matches {
        pattern: Regex,
        replacement: Vec<String>,
    },
    Whole(String),
}

/// The difference between two versions of a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Patch {
    path: PathBuf,
    from: Digest,
    to: Digest,
    /// The new text of lines by index, with their endings. An empty text removes the line.
    lines: Vec<(usize, String)>,
    /// The number of last lines that stay, and that the indices do not count.
    #[serde(default)]
    kept: usize,
}

impl Edit {
    pub(super) fn lines(pattern: &str, line: String, append: bool) -> Result<Self, ActionError> {
        if line.contains(['\n', '\r', '\0']) {
            return Err(Invalid("`line` contains a line break or a NUL byte".into()));
        }
        let pattern = compile(pattern)?;
        Ok(Self::Lines {
            pattern,
            line,
            append,
        })
    }

    pub(super) fn matches(pattern: &str, written: &str) -> Result<Self, ActionError> {
        let (pattern, mut replacement) = (compile(pattern)?, String::new());
        let mut letters = written.chars();
        while let Some(letter) = letters.next() {
            match (letter, (letter == '\\').then(|| letters.next()).flatten()) {
                ('$', _) => replacement.push_str("$$"),
                (_, Some(digit @ '0'..='9'))
                    if usize::from(digit as u8 - b'0') >= pattern.captures_len() =>
                {
                    return Err(Invalid(format!(
                        "`replacement` names group {digit}, which `pattern` lacks"
                    )));
                }
                (_, Some(digit @ '0'..='9')) => replacement.extend(['$', '{', digit, '}']),
                (_, Some('n')) => replacement.push('\n'),
                (_, Some('t')) => replacement.push('\t'),
                (_, Some('\\')) | (_, None) => replacement.push(letter),
                (_, Some(other)) => {
                    return Err(Invalid(format!(
                        "`replacement` has the unknown escape `\\{other}`"
                    )));
                }
            }
        }
        let replacement = replacement
            .split_inclusive('}')
            .map(str::to_owned)
            .collect();
        Ok(Self::Matches {
            pattern,
            replacement,
        })
    }

    /// Returns the patch that reverts the edit, and the one that applies it.
    pub(super) fn plan(&self, entry: &Entry) -> Result<(Patch, Patch), ActionError> {
        let (_, old) = read(entry)?;
        let new = self
            .applied_to(&old)
            .map_err(|why| entry.error("edit", why))?;
        if new.len() as u64 > MAX_FILE_BYTES {
            return Err(entry.error("edit", "the result is larger than 4 MiB"));
        }
        let patch = |from, to| Patch::between(entry.path.clone(), from, to);
        Ok((patch(&new, &old), patch(&old, &new)))
    }

    fn applied_to(&self, old: &str) -> Result<String, ActionError> {
        match self {
            Self::Whole(new) => Ok(new.clone()),
            Self::Lines {
                pattern,
                line,
                append,
            } => replace_lines(old, pattern, line, *append)
                .ok_or_else(|| Failed(format!("no line matches `{pattern}`"))),
            Self::Matches {
                pattern,
                replacement,
            } => replace_matches(old, pattern, replacement)
                .ok_or_else(|| Failed(format!("nothing matches `{pattern}`"))),
        }
    }
}

fn compile(pattern: &str) -> Result<Regex, ActionError> {
    let compiled = RegexBuilder::new(pattern).multi_line(true).build();
    compiled.map_err(|e| Invalid(format!("invalid `pattern`: {e}")))
}

/// Like [`replace_lines`], it stops adding text once the result is too large.
fn replace_matches(old: &str, pattern: &Regex, replacement: &[String]) -> Option<String> {
    let (mut new, mut end) = (String::new(), None);
    for found in pattern.captures_iter(old) {
        new.push_str(&old[end.unwrap_or(0)..found.get(0)?.start()]);
        end = Some(found.get(0)?.end());
        for part in replacement {
            if new.len() as u64 <= MAX_FILE_BYTES {
                found.expand(part, &mut new);
            }
        }
    }
    Some(new + &old[end?..])
}

fn replace_lines(old: &str, pattern: &Regex, new_line: &str, append: bool) -> Option<String> {
    let (mut new, mut is_found) = (String::new(), false);
    for line in old.split_inclusive('\n') {
        let (text, ending) = line.split_at(line.trim_end_matches(['\n', '\r']).len());
        let is_match = text == new_line || pattern.is_match(text);
        new.extend([if is_match { new_line } else { text }, ending]);
        is_found |= is_match;
        if new.len() as u64 > MAX_FILE_BYTES {
            break;
        }
    }
    if !is_found && append {
        let is_terminated = new.is_empty() || new.ends_with('\n');
        new.extend([if is_terminated { "" } else { "\n" }, new_line, "\n"]);
    }
    (is_found || append).then_some(new)
}

impl Patch {
    fn between(path: PathBuf, from: &str, to: &str) -> Self {
        let [old, new] = [from, to].map(|text| Vec::from_iter(text.split_inclusive('\n')));
        let ends = old.iter().rev().zip(new.iter().rev());
        let kept = ends.take_while(|(a, b)| a == b).count();
        let (old, new) = (&old[..old.len() - kept], &new[..new.len() - kept]);
        let differing = (0..old.len().max(new.len())).filter(|at| old.get(*at) != new.get(*at));
        let line = |at: usize| (at, new.get(at).copied().unwrap_or_default().to_owned());
        Self {
            path,
            from: Digest::of(from.as_bytes()),
            to: Digest::of(to.as_bytes()),
            lines: differing.map(line).collect(),
            kept,
        }
    }

    /// Returns whether the entry is this patch's file, with the content that it starts from.
    pub(super) fn applies_to(&self, entry: &Entry) -> bool {
        entry.path == self.path
            && read(entry).is_ok_and(|(_, text)| Digest::of(text.as_bytes()) == self.from)
    }

    pub(super) fn line_count(&self) -> usize {
        self.lines.len()
    }

    fn applied_to(&self, old: &str) -> String {
        let mut lines = Vec::from_iter(old.split_inclusive('\n'));
        let kept = lines.split_off(lines.len().saturating_sub(self.kept));
        for (at, text) in &self.lines {
            match lines.get_mut(*at) {
                Some(line) => *line = text,
                None => lines.push(text),
            }
        }
        lines.concat() + &kept.concat()
    }

    pub(super) fn apply(&self, protected: &[PathBuf]) -> Result<bool, ActionError> {
        let entry = Entry::open(&self.path, Last::Keep, Access::Write, protected)?;
        let (file, old) = read(&entry)?;
        match Digest::of(old.as_bytes()) {
            digest if digest == self.to => return Ok(false),
            digest if digest == self.from => {}
            _ => return Err(entry.error("write", "another program has changed it")),
        }
        let written = replace(&entry, &file, &self.applied_to(&old));
        written.map(|()| true).map_err(|e| entry.error("write", e))
    }
}

fn read(entry: &Entry) -> Result<(File, String), ActionError> {
    let (file, bytes) = read_bytes(entry)?;
    let text =
        String::from_utf8(bytes).map_err(|_| entry.error("read", "it is not valid UTF-8"))?;
    Ok((file, text))
}

pub(super) fn read_bytes(entry: &Entry) -> Result<(File, Vec<u8>), ActionError> {
    let (fd, stat) = entry.pin()?;
    if kind(&stat) != FileType::RegularFile {
        return Err(entry.error("read", "it is not a regular file"));
    }
    let file = File::open(hale_host::proc::fd_link(&fd));
    let file = file.map_err(|e| entry.error("open", e))?;
    let mut bytes = vec![];
    match (&file).take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes) {
        Ok(count) if count as u64 > MAX_FILE_BYTES => {
            Err(entry.error("read", "it is larger than 4 MiB"))
        }
        Ok(_) => Ok((file, bytes)),
        Err(e) => Err(entry.error("read", e)),
    }
}

/// Replaces the file atomically by one with the same owner, mode and extended attributes.
fn replace(entry: &Entry, old: &File, text: &str) -> io::Result<()> {
    install(entry, text.as_bytes(), RenameFlags::empty(), |new| {
        let metadata = old.metadata()?;
        fchown(new, Some(metadata.uid()), Some(metadata.gid()))?;
        set_extended_attributes(new, &extended_attributes(old)?)?;
        new.set_permissions(metadata.permissions())
    })
}

/// Returns a free name beside an entry.
pub(super) fn temporary(entry: &Entry) -> OsString {
    let name = temporary_name(entry);
    // A crash may have left one behind.
    let _ = unlinkat(&entry.directory, &name, AtFlags::empty());
    name
}

pub(super) fn temporary_name(entry: &Entry) -> OsString {
    [".".as_ref(), entry.name.as_os_str(), ".hale-tmp".as_ref()]
        .into_iter()
        .collect()
}

/// Writes a temporary file, lets `finish` set its attributes, and renames it to the entry.
pub(super) fn install(
    entry: &Entry,
    bytes: &[u8],
    rename: RenameFlags,
    finish: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    let (directory, temporary) = (&entry.directory, temporary(entry));
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut new = File::from(openat(
        directory,
        &temporary,
        flags,
        Mode::RUSR | Mode::WUSR,
    )?);
    let write = || {
        new.write_all(bytes)?;
        finish(&new)?;
        new.sync_all()?;
        Ok(renameat_with(
            directory,
            &temporary,
            directory,
            &entry.name,
            rename,
        )?)
    };
    let written: io::Result<()> = write();
    if written.is_err() {
        let _ = unlinkat(directory, &temporary, AtFlags::empty());
    }
    written?;
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    Ok(fsync(openat(directory, ".", flags, Mode::empty())?)?)
}

/// The names and values of ACLs, security labels and other extended attributes.
pub(super) type ExtendedAttributes = Vec<(Vec<u8>, Vec<u8>)>;

pub(super) fn extended_attributes(from: &File) -> io::Result<ExtendedAttributes> {
    let mut all = vec![];
    let (mut names, mut value) = (vec![0_u8; MAX_XATTR_BYTES], vec![0_u8; MAX_XATTR_BYTES]);
    // The file system may not support them.
    let length = flistxattr(from, &mut names[..]).unwrap_or(0);
    for name in names[..length]
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty())
    {
        let length = fgetxattr(from, name, &mut value[..])?;
        all.push((name.to_vec(), value[..length].to_vec()));
    }
    Ok(all)
}

pub(super) fn set_extended_attributes(to: &File, all: &[(Vec<u8>, Vec<u8>)]) -> io::Result<()> {
    for (name, value) in all {
        fsetxattr(to, &name[..], value, XattrFlags::empty())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_patch_leads_from_any_text_to_any_other(old in "[ab\n]{0,12}", new in "[ab\n]{0,12}") {
            prop_assert_eq!(&Patch::between(PathBuf::new(), &old, &new).applied_to(&old), &new);
        }

        #[test]
        fn an_edit_can_be_repeated_and_reverted(old in "[ab\r\n]{0,12}", line in "[ac]{1,2}") {
            let edit = Edit::lines("^b", line, true).unwrap();
            let new = edit.applied_to(&old).unwrap();
            prop_assert_eq!(&edit.applied_to(&new).unwrap(), &new);
            prop_assert_eq!(&Patch::between(PathBuf::new(), &old, &new).applied_to(&old), &new);
            prop_assert_eq!(&Patch::between(PathBuf::new(), &new, &old).applied_to(&new), &old);
        }
    }
}
