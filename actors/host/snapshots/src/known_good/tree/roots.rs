//! Finds where a service's code is, from its programs, directories and configuration.

use super::{Tree, git};
use crate::known_good::places::{Candidate, mount_under};
use crate::known_good::sources::Role;
use crate::known_good::{Snapshot, layout};
use hale_host::path::{self, Control, Last, Resolved};
use hale_host::proc::mounts::Mount;
use hale_model::change::Part;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const MAX_TREES: usize = 8;
/// How many entries of a directory are examined for code.
const MAX_ENTRIES: usize = 500;
const VIRTUAL_ENVIRONMENT: &str = "pyvenv.cfg";
/// The files at the top of a project.
const MARKERS: &str = ".git composer.json package.json pyproject.toml manage.py Gemfile pyvenv.cfg";
/// The entry points that an application server's configuration names.
const ENTRY_POINTS: &str = "py wsgi psgi ru";
/// Other hosts may run the code on these.
const SHARED_FILE_SYSTEMS: &str = "nfs nfs4 cifs smb3 ceph fuse.glusterfs gfs2 ocfs2";

fn has(directory: &Resolved, test: impl Fn(&Path) -> bool) -> bool {
    directory
        .entries()
        .into_iter()
        .flatten()
        .take(MAX_ENTRIES)
        .any(|entry| test(entry.file_name().as_ref()))
}

fn is_project(directory: &Resolved) -> bool {
    MARKERS.split(' ').any(|name| {
        directory
            .child(name.as_ref())
            .is_ok_and(|found| found.metadata().is_ok())
    })
}

/// Returns whether a path can be one application's own.
fn is_eligible(path: &Path, is_live: bool) -> bool {
    let is_system = layout::is_packaged(path) && !(is_live && path.starts_with("/usr/share"));
    layout::is_recordable(path)
        && !layout::is_shared(path)
        && !is_system
        && !layout::is_home(path)
        && !layout::is_below(path, "/etc /run /boot /snap /nix")
}

struct Roots<'a> {
    state: &'a Snapshot,
    all: BTreeMap<PathBuf, Tree>,
}

/// Returns the trees, without their files.
pub(crate) fn find(
    state: &Snapshot,
    mentioned: &[Candidate],
    table: &[Mount],
) -> BTreeMap<PathBuf, Tree> {
    let mut roots = Roots {
        state,
        all: BTreeMap::new(),
    };
    let mut sources = Vec::from_iter(&state.sources.list);
    sources.sort_by_key(|source| !source.named_by.is_root_alone());
    for source in sources {
        match source.role {
            Role::Program => roots.add_program(&source.path, &source.named_by),
            Role::CodeDirectory => roots.add_directory(&source.path, &source.named_by),
            _ => None,
        };
    }
    for candidate in mentioned {
        roots.add_mention(&candidate.path, &candidate.named_by);
    }
    let mut all = roots.all;
    // A directory of releases is not a release.
    let links = Vec::from_iter(all.values().flat_map(|tree| tree.links.clone()));
    all.retain(|root, _| {
        links
            .iter()
            .all(|link| !link.starts_with(root) || path::is_file(link))
    });
    let tops = Vec::from_iter(all.keys().cloned());
    all.retain(|root, _| {
        let is_local = mount_under(root, table)
            .is_none_or(|mount| !layout::is_in(SHARED_FILE_SYSTEMS, &mount.filesystem));
        is_local && tops.iter().all(|top| top == root || !root.starts_with(top))
    });
    all.into_iter().take(MAX_TREES).collect()
}

impl Roots<'_> {
    fn add_program(&mut self, path: &Path, by: &Control) -> Option<()> {
        if let Some(prefix) = path
            .ancestors()
            .nth(2)
            .filter(|prefix| path::is_file(prefix.join(VIRTUAL_ENVIRONMENT)))
        {
            return self.add_directory(prefix, by);
        }
        let found = path::resolve_for(by, path, Last::Follow).ok()?;
        let real = found.path();
        let is_held =
            self.state.files.get(&real)?.content.is_some() && !real.starts_with("/usr/local");
        (!is_held && std::env::current_exe().ok() != Some(real)).then(|| self.add(&found, None))
    }

    fn add_directory(&mut self, path: &Path, by: &Control) -> Option<()> {
        let found = path::resolve_for(by, path, Last::Follow).ok()?;
        let real = found.path();
        let has_code = self
            .state
            .files
            .iter()
            .any(|(path, file)| file.part == Part::Release && path.starts_with(&real));
        (has_code || is_project(&found)).then(|| self.add(&found, None))
    }

    /// Adds a document root with scripts, or the application that a server loads.
    fn add_mention(&mut self, path: &Path, by: &Control) -> Option<()> {
        let is_entry = |path: &Path| {
            layout::has_extension(path, ENTRY_POINTS) || path.ends_with(VIRTUAL_ENVIRONMENT)
        };
        let found = path::resolve_for(
            by,
            if is_entry(path) { path.parent()? } else { path },
            Last::Follow,
        )
        .ok()?;
        let is_live = has(&found, layout::is_read_per_request);
        let is_data = super::classify::is_data_directory(layout::name(path));
        (!is_data && (is_live || has(&found, is_entry)))
            .then(|| self.add(&found, is_live.then_some(path)))
    }

    fn add(&mut self, found: &Resolved, document_root: Option<&Path>) {
        let is_live = document_root.is_some();
        let depth = if found.metadata().is_ok_and(|m| m.is_dir()) {
            3
        } else {
            1
        };
        let lineage = std::iter::successors(Some(found.clone()), Resolved::parent).take(depth);
        let eligible =
            Vec::from_iter(lineage.take_while(|above| is_eligible(&above.path(), is_live)));
        let project = eligible.iter().rfind(|above| is_project(above));
        let project = project.or(eligible.first());

        // A commit goes back as a whole, however deep in the checkout the application is.
        let checkout = project
            .and_then(git::enclosing)
            .filter(|checkout| checkout.is_certain && is_eligible(&checkout.top.path(), is_live));
        if let Some(top) = checkout.as_ref().map(|checkout| &checkout.top).or(project) {
            let tree = self.all.entry(top.path()).or_insert_with(|| Tree {
                named_by: found.named_by(),
                ..Tree::default()
            });
            tree.is_live |= is_live;
            tree.named_as = tree.named_as.take().or(document_root.map(Path::to_owned));
            for link in found.symbolic_links().map(|link| link.path()) {
                if !tree.links.contains(&link) && !link.starts_with(top.path()) {
                    tree.links.push(link);
                }
            }
        }
    }
}
