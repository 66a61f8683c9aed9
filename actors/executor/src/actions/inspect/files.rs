//! The sources `files` and `lines`.

use super::{Collector, End, holds, prepare};
use crate::actions::file::Selection;
use crate::actions::path::mount_point;
use crate::actions::{MAX_TEXT_BYTES, now};
use hale_host::account::Names;
use hale_host::files::open::{self, Handle};
use hale_playbooks::language::inspect::{InspectStep, Source};
use hale_playbooks::{Env, Expr, Prepared};
use rustix::fs::{Mode, OFlags};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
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
                return Err(format!("{} is not an absolute path", path.display()).into());
            }
            walk.visit(path, 0, None, items)?;
        }
    }
    Ok(())
}

/// Returns the paths that a glob may match, in order. Not all of them need to exist.
fn expand(pattern: &str) -> Result<Vec<PathBuf>, String> {
    let is_split = |part: &str| part.contains('{') != part.contains('}');
    if pattern.contains("{,") || pattern.contains(",}") || pattern.split('/').any(is_split) {
        return Err(format!(
            "{pattern} has an empty alternative or one with `/`; list both paths"
        ));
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
            matching.extend(children(directory)?.into_iter().filter(is_match));
            check_count(matching.len())?;
        }
        paths = matching;
    }
    Ok(paths)
}

fn check_count(entries: usize) -> Result<(), String> {
    match entries > MAX_ENTRIES {
        true => Err(format!(
            "there are more than {MAX_ENTRIES} entries to examine"
        )),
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
fn if_present<T>(path: &Path, read: io::Result<T>) -> Result<Option<T>, String> {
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
            .map_err(|e| format!("failed to read {}: {e}", path.display())),
    }
}

fn children(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let listing = fs::read_dir(directory).and_then(|entries| {
        let paths = entries.map(|entry| Ok(entry?.path()));
        paths.take(MAX_ENTRIES + 1).collect::<io::Result<Vec<_>>>()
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
        depth: u32,
        device: Option<u64>,
        items: &mut Collector<'_>,
    ) -> Result<(), End> {
        items.check_stop()?;
        check_count(self.seen.len())?;
        let follows = depth == 0 && self.step.follow == Some(true);
        let metadata = if follows {
            fs::metadata(path)
        } else {
            fs::symlink_metadata(path)
        };
        let Some(metadata) = if_present(path, metadata)? else {
            return Ok(());
        };
        if let Some(skip) = &self.skip
            && holds(skip, &self.describe(path, &metadata, depth)?)?
        {
            return Ok(());
        }
        if self.seen.insert(path.to_owned()) {
            match self.step.source {
                Source::Lines if metadata.is_file() => self.lines(path, &metadata, items)?,
                Source::Files if items.matches(&path.to_string_lossy()) => {
                    items.offer(self.describe(path, &metadata, depth)?)?;
                }
                _ => {}
            }
        }
        let is_inside = metadata.is_dir() && device.is_none_or(|device| device == metadata.dev());
        if is_inside && depth < self.step.depth.unwrap_or(0) {
            for child in children(path)? {
                self.visit(&child, depth + 1, Some(metadata.dev()), items)?;
            }
        }
        Ok(())
    }

    fn describe(&self, path: &Path, metadata: &Metadata, depth: u32) -> Result<Value, String> {
        let text = |path: &Path| path.to_string_lossy().into_owned();
        let since = |seconds: i64| (now().as_millis() / 1000).saturating_sub(seconds).max(0);
        let right = |(at, letter): (usize, char)| {
            if metadata.mode() & 0o400 >> at != 0 {
                letter
            } else {
                '-'
            }
        };
        let target = metadata.is_symlink().then(|| fs::read_link(path).ok());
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
                "real_path" => text(&fs::canonicalize(path).unwrap_or_default()).into(),
                "is_open" => self.is_open(path, metadata).into(),
                "text" => self.read(path, metadata, 0, MAX_TEXT_BYTES as u64)?.into(),
                "entries" if metadata.is_dir() => children(path)?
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

    fn is_open(&self, path: &Path, metadata: &Metadata) -> bool {
        let directory = metadata
            .is_dir()
            .then(|| fs::canonicalize(path).ok())
            .flatten();
        self.open.iter().any(|handle| match &directory {
            Some(directory) => Path::new(&handle.path).starts_with(directory),
            None => handle.id == (metadata.dev(), metadata.ino()),
        })
    }

    /// Reads a part of a regular file. It is empty for other files, for one that has been replaced
    /// since `metadata` was read, and for the node's own.
    fn read(
        &self,
        path: &Path,
        metadata: &Metadata,
        offset: u64,
        length: u64,
    ) -> Result<String, String> {
        let mut bytes = vec![];
        let mut read = || {
            let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
            let open = |flags| rustix::fs::open(path, flags, Mode::empty());
            // Only root and the owner may ask for `NOATIME`.
            let mut file = File::from(open(flags | OFlags::NOATIME).or_else(|_| open(flags))?);
            let real = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
            let is_own =
                |own: &PathBuf| real.starts_with(own.canonicalize().as_ref().unwrap_or(own));
            let opened = file.metadata()?;
            // The inode numbers of /proc are not stable, and its files have no length.
            let is_same = opened.dev() == metadata.dev()
                && (opened.ino() == metadata.ino() || opened.len() == 0);
            let is_private = opened.uid() == 0 && opened.mode() & 0o004 == 0;
            if is_private && real != path && !is_reached_safely(path, &real) {
                return Err(io::Error::other(
                    "it is root's, and another user controls a link to it",
                ));
            }
            if is_same && !real.starts_with(OWN_CONFIG) && !self.protected.iter().any(is_own) {
                if offset > 0 {
                    file.seek(SeekFrom::Start(offset))?;
                }
                file.take(length).read_to_end(&mut bytes)?;
            }
            Ok(())
        };
        if metadata.is_file() {
            if_present(path, read())?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn lines(
        &self,
        path: &Path,
        metadata: &Metadata,
        items: &mut Collector<'_>,
    ) -> Result<(), End> {
        let offset = self
            .step
            .tail
            .map_or(0, |tail| metadata.len().saturating_sub(tail));
        if metadata.len() - offset > MAX_FILE_BYTES {
            return Err(format!("{} is larger than 16 MiB; use `tail`", path.display()).into());
        }
        // The byte before the tail shows whether its first line is whole.
        let text = self.read(path, metadata, offset.saturating_sub(1), MAX_FILE_BYTES + 1)?;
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

/// Returns whether a path leads to `real` only through links that no other user can have placed.
fn is_reached_safely(path: &Path, real: &Path) -> bool {
    mount_point(&path.to_string_lossy()).is_ok_and(|resolved| Path::new(&resolved) == real)
}

fn kind(metadata: &Metadata) -> &'static str {
    match metadata.file_type() {
        kind if kind.is_file() => "file",
        kind if kind.is_dir() => "directory",
        kind if kind.is_symlink() => "link",
        kind if kind.is_socket() => "socket",
        kind if kind.is_fifo() => "fifo",
        _ => "device",
    }
}
