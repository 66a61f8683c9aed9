//! Reads the files and links to which a service's sources lead. Everything here blocks.

use super::places::Candidate;
use super::snapshot::changed_at;
use super::sources::{Role, Source, Sources};
use super::store::Contents;
use super::{File, Link, Origin, Snapshot, layout};
use crate::watch::Watch;
use hale_host::config_test::includes;
use hale_host::path::{self, Control, Last, Refusal, Resolved};
use hale_model::change::{Part, Skipped};
use hale_model::{Digest, redact};
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_TOTAL_BYTES: u64 = 8 << 20;
const MAX_FILES: usize = 1000;
/// The limit for the paths that are tried, and for the entries of one directory.
const MAX_PATHS: usize = 5000;
/// The limit for the code files of one directory.
const MAX_CODE_FILES: usize = 64;
const MAX_SKIPPED: usize = 50;
const MAX_DEPTH: usize = 8;

/// The state of a service's files now.
#[derive(Default)]
pub struct Scan {
    /// Only the files, links, origins, sources and skipped files are set.
    pub state: Snapshot,
    /// The contents of the files.
    pub contents: Contents,
    /// The other paths that the configuration mentions.
    pub mentioned: Vec<Candidate>,
    /// The programs and configuration files that are named, but do not exist.
    pub missing: Vec<PathBuf>,
    /// The signs that one of the files has changed since.
    pub watch: Watch,
    queue: VecDeque<Visit>,
    tried: usize,
    bytes: u64,
}

#[derive(Clone)]
struct Visit {
    source: Source,
    /// The directory of the main file that led here.
    base: Option<PathBuf>,
    /// The links through which the including file was reached.
    links: Vec<PathBuf>,
    depth: usize,
}

impl Visit {
    fn next(&self, path: PathBuf, role: Role) -> Self {
        let mut next = self.clone();
        (next.source.path, next.source.role) = (path, role);
        next.depth += 1;
        next
    }

    fn part(&self) -> Part {
        match self.source.role {
            Role::Program | Role::CodeDirectory => Part::Release,
            Role::Unit | Role::Environment => Part::Definition,
            Role::Configuration | Role::MixedDirectory => Part::Configuration,
        }
    }
}

impl Scan {
    /// Reads the files and links to which the sources lead.
    pub fn of(sources: &Sources) -> Self {
        let mut scan = Self::default();
        scan.state.sources = sources.clone();
        // The first source that reaches a file determines its part and origin.
        let mut list = sources.list.clone();
        list.sort_by_key(|s| (!s.named_by.is_root_alone(), s.role == Role::CodeDirectory));
        for source in list {
            scan.enqueue(Visit {
                source,
                base: None,
                links: vec![],
                depth: 0,
            });
            while let Some(visit) = scan.queue.pop_front() {
                scan.visit(visit);
            }
        }
        scan
    }

    /// Returns the text of a file whose content is kept.
    pub fn text(&self, path: &Path) -> Option<String> {
        let bytes = self.contents.get(&self.state.files.get(path)?.content?)?;
        Some(String::from_utf8_lossy(bytes).into_owned())
    }

    fn skip(&mut self, path: &Path, error: &io::Error) {
        let reason = match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename => return,
            _ if Refusal::is(error) => {
                "an account that cannot read it has a say in its path".into()
            }
            _ => error.to_string(),
        };
        let path = redact::text(&path.to_string_lossy()).into_owned();
        let skipped = &mut self.state.skipped;
        if skipped.len() < MAX_SKIPPED && skipped.iter().all(|known| known.path != path) {
            skipped.push(Skipped { path, reason });
        }
    }

    fn enqueue(&mut self, visit: Visit) {
        self.tried += 1;
        if self.tried <= MAX_PATHS && visit.depth <= MAX_DEPTH {
            self.queue.push_back(visit);
        } else if self.state.skipped.len() < MAX_SKIPPED
            && path::resolve_for(&visit.source.named_by, &visit.source.path, Last::Follow)
                .is_ok_and(|found| found.metadata().is_ok())
        {
            let error = io::Error::other("the configuration is too large or too deeply nested");
            self.skip(&visit.source.path, &error);
        }
    }

    /// Returns the sorted entries of a directory, below the path as it was given.
    fn list(&mut self, directory: &Path, by: &Control) -> Vec<PathBuf> {
        if self.tried > MAX_PATHS {
            self.skip(
                directory,
                &io::Error::other("the configuration is too large"),
            );
            return vec![];
        }
        let entries = path::resolve_for(by, directory, Last::Enter).and_then(|d| d.entries());
        let entries = entries.inspect_err(|error| self.skip(directory, error));
        let entries = entries.into_iter().flatten().take(MAX_PATHS);
        let mut paths: Vec<_> = entries.map(|e| directory.join(e.file_name())).collect();
        paths.sort();
        paths
    }

    /// Expands the first wildcard of a glob, which is in the component after `directory`.
    fn expand(&mut self, visit: &Visit, directory: &Path) {
        let mut rest = visit.source.path.iter().skip(directory.iter().count());
        let pattern = rest.next().unwrap_or_default().to_string_lossy();
        self.watch.add(directory);
        for mut entry in self.list(directory, &visit.source.named_by) {
            let name = layout::name(&entry);
            let is_hidden = name.starts_with('.') && !pattern.starts_with('.');
            if !is_hidden && glob_match::glob_match(&pattern, name) {
                entry.extend(rest.clone());
                let mut next = visit.next(entry, visit.source.role);
                next.depth = visit.depth;
                self.enqueue(next);
            }
        }
    }

    fn visit(&mut self, mut visit: Visit) {
        let Source { path, named_by, .. } = visit.source.clone();
        let literal = path::before_wildcards(&path);
        if !layout::is_recordable(&path) {
            return;
        } else if literal != path && path::metadata(&path).is_err() {
            return self.expand(&visit, &literal);
        }
        let found = match path::resolve_for(&named_by, &path, Last::Follow) {
            Ok(found) => found,
            Err(error) => {
                if let Ok(link) = path::resolve_for(&named_by, &path, Last::Keep) {
                    self.add_links(&link, &mut visit);
                }
                return self.skip(&path, &error);
            }
        };
        if visit.source.role != Role::MixedDirectory {
            self.add_links(&found, &mut visit);
        }
        let real = found.path();
        if !layout::is_recordable(&real) || layout::is_shared(&real) {
            return;
        }
        match found.metadata() {
            Ok(metadata) if metadata.is_dir() => self.add_directory(&visit, &real),
            Ok(_) => self.add_file(&found, visit),
            Err(_) => {
                self.watch.add(&real);
                if matches!(visit.source.role, Role::Program | Role::Configuration) {
                    self.missing.extend([real, path]);
                }
            }
        }
    }

    fn add_links(&mut self, found: &Resolved, visit: &mut Visit) {
        let mut named_by = visit.source.named_by.clone();
        for link in found.symbolic_links() {
            let (Ok(metadata), Ok(target)) = (link.metadata(), link.link_target()) else {
                continue;
            };
            let (path, part) = (link.path(), visit.part());
            if let Some(known) = self.state.links.get_mut(&path) {
                known.part = known.part.min(part);
            } else if layout::is_recordable(&path)
                && !layout::is_shared(&path)
                && target.to_str().is_some()
                && self.state.links.len() < MAX_FILES
            {
                self.watch.add(&path);
                let origin = Origin {
                    named_by: named_by.clone(),
                    links: visit.links.clone(),
                    changed_at: changed_at(metadata),
                    ..Origin::default()
                };
                let attributes = metadata.into();
                self.state.origins.insert(path.clone(), origin);
                self.state.links.insert(
                    path.clone(),
                    Link {
                        part,
                        target,
                        attributes,
                    },
                );
            }
            named_by.merge(&Control::of_user(metadata.uid()));
            if self.state.links.contains_key(&path) && !visit.links.contains(&path) {
                visit.links.push(path);
            }
        }
    }

    fn add_directory(&mut self, visit: &Visit, real: &Path) {
        let role = visit.source.role;
        match role {
            Role::Configuration => self.watch.add(real),
            Role::CodeDirectory | Role::MixedDirectory => {}
            Role::Program | Role::Unit | Role::Environment => return,
        }
        let has_code = role == Role::CodeDirectory && !real.starts_with("/var/lib");
        let mut code_files = 0;
        for entry in self.list(&visit.source.path, &visit.source.named_by) {
            let accompanies_code = layout::has_extension(&entry, "yaml yml")
                || layout::is_in("config conf etc", layout::name(&entry));
            if layout::is_leftover(&entry) {
                continue;
            }
            if role == Role::Configuration
                || layout::is_settings(&entry)
                || has_code && accompanies_code
            {
                self.enqueue(visit.next(entry, Role::Configuration));
            } else if has_code && layout::is_code(&entry) && code_files < MAX_CODE_FILES {
                code_files += 1;
                self.enqueue(visit.next(entry, Role::Program));
            }
        }
    }

    fn add_file(&mut self, found: &Resolved, mut visit: Visit) {
        let (real, role) = (found.path(), visit.source.role);
        let Ok(metadata) = found.metadata() else {
            return;
        };
        if self.state.files.contains_key(&real) || self.state.sources.written.contains(&real) {
            return;
        } else if self.state.files.len() >= MAX_FILES {
            let error = io::Error::other("the snapshot already has 1,000 files");
            return self.skip(&real, &error);
        }
        self.watch.add(&real);
        let content = self.read(found);
        let content = content
            .inspect_err(|e| self.skip(&visit.source.path, e))
            .ok();
        let origin = Origin {
            named_by: found.named_by(),
            links: visit.links.clone(),
            changed_at: changed_at(metadata),
            version: (
                metadata.ino(),
                metadata.len(),
                metadata.mtime(),
                metadata.mtime_nsec(),
            ),
            is_environment: role == Role::Environment
                || role == Role::Configuration && layout::is_environment(&visit.source.path),
        };
        let (part, attributes) = (visit.part(), metadata.into());
        self.state.origins.insert(real.clone(), origin);
        self.state.files.insert(
            real.clone(),
            File {
                part,
                attributes,
                content,
            },
        );
        if role != Role::Unit
            && let Some(text) = self.text(&real)
        {
            visit.source.named_by = found.authors();
            if role == Role::Configuration && !layout::is_code(&real) {
                self.add_includes(&text, &mut visit);
            }
            if !layout::is_key(&real)
                && !layout::is_below(&real, "/usr/bin /usr/sbin /usr/lib /usr/share")
            {
                self.add_mentions(&text, &visit);
            }
        }
    }

    fn read(&mut self, found: &Resolved) -> io::Result<Digest> {
        let (file, before, mut bytes) = (found.open()?, found.metadata()?, vec![]);
        if before.len() > MAX_FILE_BYTES {
            return Err(io::Error::other("it is larger than 1 MiB"));
        } else if self.bytes + before.len() > MAX_TOTAL_BYTES {
            return Err(io::Error::other("the snapshot would exceed 8 MiB"));
        }
        (&file).take(before.len()).read_to_end(&mut bytes)?;
        if bytes.contains(&0) {
            return Err(io::Error::other("it is binary"));
        } else if changed_at(&file.metadata()?) != changed_at(before) {
            return Err(io::Error::other("it changed while it was read"));
        }
        self.bytes += before.len();
        let digest = Digest::of(&bytes);
        self.contents.insert(digest, bytes.into());
        Ok(digest)
    }

    fn add_includes(&mut self, text: &str, visit: &mut Visit) {
        let found = includes::parse(text);
        let own = visit.source.path.with_file_name("");
        let base = visit.base.as_ref().unwrap_or(&own);
        let base = base.join(found.server_root.unwrap_or_default());
        visit.base = Some(base.clone());
        for name in found.paths.into_iter().take(MAX_FILES) {
            // Products differ in the directory to which an include is relative.
            for path in BTreeSet::from([base.join(name), own.join(name)]) {
                self.enqueue(visit.next(path, Role::Configuration));
            }
        }
    }

    /// Follows the absolute paths in a file, such as those of certificates and data directories.
    fn add_mentions(&mut self, text: &str, visit: &Visit) {
        let lines = text
            .lines()
            .filter(|l| l.contains('/') && !l.trim_start().starts_with(';'));
        let words = lines
            .flat_map(includes::statements)
            .flat_map(includes::words);
        let paths = words.map(|word| Path::new(word.trim_start_matches("sqlite://")));
        let paths: BTreeSet<&Path> = paths.filter(|p| p.is_absolute()).take(MAX_FILES).collect();
        for path in paths {
            let is_text_in_etc = visit.source.role == Role::Configuration
                && path.starts_with("/etc")
                && path.iter().count() > 3
                && path::is_file(path);
            if layout::is_settings(path) || layout::is_key(path) || is_text_in_etc {
                self.enqueue(visit.next(path.to_owned(), Role::Configuration));
            } else if self.mentioned.len() < MAX_FILES {
                let by = &visit.source.named_by;
                self.mentioned
                    .push(Candidate::named(path.to_owned(), None, by));
            }
        }
    }
}
