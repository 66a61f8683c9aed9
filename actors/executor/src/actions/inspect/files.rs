//! The sources `files` and `lines`.

use super::{Collector, End, holds, prepare};
use crate::actions::ActionError::{self, Invalid, Refused};
use crate::actions::file::Selection;
use crate::actions::{MAX_TEXT_BYTES, now};
use hale_host::account::Names;
use hale_host::files::open::{self, Handle};
use hale_host::path::{self, Last, Resolved};
use hale_playbooks::steps::inspect::{InspectStep, Source};
use hale_playbooks::{Env, Expr, Prepared};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

const MAX_ENTRIES: usize = 200_000;
const MAX_FILE_BYTES: u64 = 16 << 20;
const OWN_CONFIG: &str = "/etc/hale";
const MAX_NAMES: usize = 1000;

pub(super) fn list(
    step: &InspectStep,
    env: &Env,
    protected: &[PathBuf],
    items: &mut Collector<'_>,
) -> Result<(), End> {
    let of_items = [&step.filter, &step.sort, &step.select].into_iter();
    let of_files = of_items.filter(|_| step.source == Source::Files);
    let reads = of_files.chain([&step.skip]).flatten().flat_map(Expr::paths);
    let requested: BTreeSet<String> = reads
        .filter(|path| path[0] == "item")
        .filter_map(|path| path.get(1).cloned())
        .collect();
    let mut walk = Walk {
        step,
        protected,
        skip: prepare(step.skip.as_ref(), env)?,
        open: if requested.contains("is_open") {
            open::all()?
        } else {
            vec![]
        },
        requested,
        users: Names::of_users(),
        groups: Names::of_groups(),
        seen: BTreeSet::new(),
    };
    for template in &step.path {
        let paths = match Selection::render(template, env)? {
            Selection::Glob(pattern) => expand(&pattern)?,
            Selection::List(paths) => paths.into_iter().map(PathBuf::from).collect(),
        };
        for path in paths.iter().filter(|path| **path != Path::new("")) {
            if !path.is_absolute() {
                return Err(Invalid(format!("{} is not an absolute path", path.display())).into());
            }
            let last = if step.follow == Some(true)
                || path.as_os_str().as_encoded_bytes().ends_with(b"/")
            {
                Last::Enter
            } else {
                Last::Keep
            };
            if let Some(file) = if_present(path, path::resolve(path, last))? {
                walk.visit(path, &file, 0, None, items)?;
            }
        }
    }
    Ok(())
}

/// Returns the paths that a glob may match, in order. Not all of them need to exist.
fn expand(pattern: &str) -> Result<Vec<PathBuf>, ActionError> {
    let is_split = |part: &str| part.contains('{') != part.contains('}');
    if pattern.contains("{,") || pattern.contains(",}") || pattern.split('/').any(is_split) {
        return Err(Invalid(format!(
            "{pattern} has an empty alternative or one with `/`; list both paths"
        )));
    }
    let mut paths = vec![PathBuf::new()];
    for part in Path::new(pattern) {
        let glob = part.to_string_lossy();
        if !glob.contains(['*', '?', '[', '{']) || paths == [PathBuf::new()] {
            paths.iter_mut().for_each(|path| path.push(part));
            continue;
        }
        let mut matching = vec![];
        for directory in &paths {
            let is_match = |path: &PathBuf| glob_match::glob_match(&glob, &name(path));
            if let Some(found) = if_present(directory, path::resolve(directory, Last::Enter))? {
                matching.extend(children(directory, &found)?.into_iter().filter(is_match));
            }
            check_count(matching.len())?;
        }
        paths = matching;
    }
    Ok(paths)
}

fn check_count(entries: usize) -> Result<(), ActionError> {
    match entries > MAX_ENTRIES {
        true => Err(Refused(format!(
            "there are more than {MAX_ENTRIES} entries to examine"
        ))),
        false => Ok(()),
    }
}

fn name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Returns `None` for a path that does not exist, or no longer does.
fn if_present<T>(path: &Path, read: io::Result<T>) -> Result<Option<T>, ActionError> {
    let no_process = Some(rustix::io::Errno::SRCH.raw_os_error());
    match read {
        Err(e)
            if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
                || e.raw_os_error() == no_process =>
        {
            Ok(None)
        }
        read => read
            .map(Some)
            .map_err(|e| hale_host::ReadError::io(path.display(), &e).into()),
    }
}

fn children(directory: &Path, found: &Resolved) -> Result<Vec<PathBuf>, ActionError> {
    let listing = found.entries().map(|entries| {
        let paths = entries.map(|entry| directory.join(entry.file_name()));
        paths.take(MAX_ENTRIES + 1).collect::<Vec<_>>()
    });
    let mut paths = if_present(directory, listing)?.unwrap_or_default();
    check_count(paths.len())?;
    paths.sort();
    Ok(paths)
}

struct Walk<'a> {
    step: &'a InspectStep,
    protected: &'a [PathBuf],
    skip: Option<Prepared<'a>>,
    /// The fields that the step's expressions name.
    requested: BTreeSet<String>,
    open: Vec<Handle>,
    users: Names,
    groups: Names,
    seen: BTreeSet<PathBuf>,
}

impl Walk<'_> {
    /// Visits a path and what is below it. `device` is that of its parent.
    fn visit(
        &mut self,
        path: &Path,
        file: &Resolved,
        depth: u32,
        device: Option<u64>,
        items: &mut Collector<'_>,
    ) -> Result<(), End> {
        items.check_stop()?;
        check_count(self.seen.len())?;
        let Ok(metadata) = file.metadata() else {
            return Ok(());
        };
        if let Some(skip) = &self.skip
            && holds(skip, &self.describe(path, file, metadata, depth)?)?
        {
            return Ok(());
        }
        if self.seen.insert(path.to_owned()) {
            match self.step.source {
                Source::Lines if metadata.is_file() => self.lines(path, file, metadata, items)?,
                Source::Files if items.matches(&path.to_string_lossy()) => {
                    items.offer(self.describe(path, file, metadata, depth)?)?;
                }
                _ => {}
            }
        }
        let is_inside = metadata.is_dir() && device.is_none_or(|device| device == metadata.dev());
        if is_inside && depth < self.step.depth.unwrap_or(0) {
            for child in children(path, file)? {
                let found = file.child(child.file_name().unwrap_or_default());
                if let Some(found) = if_present(&child, found)? {
                    self.visit(&child, &found, depth + 1, Some(metadata.dev()), items)?;
                }
            }
        }
        Ok(())
    }

    fn describe(
        &self,
        path: &Path,
        file: &Resolved,
        metadata: &Metadata,
        depth: u32,
    ) -> Result<Value, ActionError> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let since = |seconds: i64| (now().as_millis() / 1000).saturating_sub(seconds).max(0);
        let right = |(at, letter): (usize, char)| {
            if metadata.mode() & 0o400 >> at != 0 {
                letter
            } else {
                '-'
            }
        };
        let target = metadata.is_symlink().then(|| file.link_target().ok());
        let mut item = json!({
            "path": text(path),
            "name": name(path),
            "directory": text(path.parent().unwrap_or(path)),
            "depth": depth,
            "type": kind(metadata),
            "size_bytes": metadata.len(),
            "disk_bytes": metadata.blocks().saturating_mul(512),
            "age_seconds": since(metadata.mtime()),
            "changed_seconds": since(metadata.ctime()),
            "owner": self.users.get(metadata.uid()),
            "group": self.groups.get(metadata.gid()),
            "uid": metadata.uid(),
            "gid": metadata.gid(),
            "mode": format!("{:04o}", metadata.mode() & 0o7777),
            "permissions": String::from_iter("rwxrwxrwx".char_indices().map(right)),
            "links": metadata.nlink(),
            "target": text(&target.flatten().unwrap_or_default()),
        });
        for field in &self.requested {
            item[field] = match field.as_str() {
                "real_path" => text(&real_path(path).unwrap_or_default()).into(),
                "is_open" => self.is_open(file, metadata).into(),
                "text" => self.read(path, file, 0, MAX_TEXT_BYTES as u64)?.into(),
                "entries" if metadata.is_dir() => children(path, file)?
                    .iter()
                    .take(MAX_NAMES)
                    .map(|child| name(child))
                    .collect(),
                "entries" => json!([]),
                _ => continue,
            };
        }
        Ok(item)
    }

    fn is_open(&self, file: &Resolved, metadata: &Metadata) -> bool {
        let directory = metadata.is_dir().then(|| file.path());
        self.open.iter().any(|handle| match &directory {
            Some(directory) => Path::new(&handle.path).starts_with(directory),
            None => handle.id == (metadata.dev(), metadata.ino()),
        })
    }

    /// Reads a part of a regular file. It is empty for other files and for the node's own.
    fn read(
        &self,
        path: &Path,
        found: &Resolved,
        offset: u64,
        length: u64,
    ) -> Result<String, ActionError> {
        let mut bytes = vec![];
        let mut read = || {
            let mut file = found.open()?;
            let real = hale_host::path::link_target(hale_host::proc::fd_link(&file))?;
            let is_own =
                |own: &PathBuf| real.starts_with(own.canonicalize().as_ref().unwrap_or(own));
            if !real.starts_with(OWN_CONFIG) && !self.protected.iter().any(is_own) {
                if offset > 0 {
                    file.seek(SeekFrom::Start(offset))?;
                }
                file.take(length).read_to_end(&mut bytes)?;
            }
            Ok(())
        };
        if found.metadata().is_ok_and(Metadata::is_file) {
            if_present(path, read())?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn lines(
        &self,
        path: &Path,
        file: &Resolved,
        metadata: &Metadata,
        items: &mut Collector<'_>,
    ) -> Result<(), End> {
        let offset = self
            .step
            .tail
            .map_or(0, |tail| metadata.len().saturating_sub(tail));
        if metadata.len() - offset > MAX_FILE_BYTES {
            return Err(Refused(format!(
                "{} is larger than 16 MiB; use `tail`",
                path.display()
            ))
            .into());
        }
        // The byte before the tail shows whether its first line is whole.
        let text = self.read(path, file, offset.saturating_sub(1), MAX_FILE_BYTES + 1)?;
        let mut previous = "";
        for (line, number) in text.lines().skip(usize::from(offset > 0)).zip(1_u64..) {
            if items.matches(line) {
                let found = items
                    .pattern
                    .as_ref()
                    .and_then(|regex| regex.captures(line));
                let groups = found.iter().flat_map(|found| found.iter().skip(1));
                let groups: Vec<&str> = groups
                    .map(|group| group.map_or("", |g| g.as_str()))
                    .collect();
                items.offer(json!({
                    "path": path.to_string_lossy(),
                    "number": number,
                    "text": line,
                    "groups": groups,
                    "previous": previous,
                }))?;
            }
            previous = line;
        }
        Ok(())
    }
}

/// Returns the path without links, unless a later step could change through it what the accounts
/// behind those links could not.
fn real_path(path: &Path) -> Option<PathBuf> {
    let found = path::resolve(path, Last::Follow).ok()?;
    (found.missing_components() == 0 && found.may_be_passed_on()).then(|| found.path())
}

pub(in crate::actions) fn kind(metadata: &Metadata) -> &'static str {
    match metadata.file_type() {
        kind if kind.is_file() => "file",
        kind if kind.is_dir() => "directory",
        kind if kind.is_symlink() => "link",
        kind if kind.is_socket() => "socket",
        kind if kind.is_fifo() => "fifo",
        _ => "device",
    }
}
