//! Reads the version of a service's package and the image and settings of its container.

use super::running::Running;
use super::snapshot::changed_at;
use super::{Snapshot, compare, layout};
use hale_host::container::Container;
use hale_host::proc::{self, View};
use hale_host::tool::Tool;
use hale_host::{blocking, path};
use hale_model::change::{Change, Kind, Part, State};
use hale_model::{ServiceName, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const MAX_LIBRARIES: usize = 16;

async fn first_line(tool: Tool, arguments: &[&str]) -> Option<String> {
    let output = Box::pin(tool.run(arguments)).await.ok()?.checked().ok()?;
    first_answer(&output.stdout)
}

/// dpkg lists the diversions of a file before its owner.
fn first_answer(output: &str) -> Option<String> {
    let is_diversion =
        |line: &str| line.starts_with("diversion by ") || line.starts_with("local diversion ");
    Some(
        output
            .lines()
            .find(|line| !is_diversion(line))?
            .replace('\t', " "),
    )
}

/// Returns the name and version of the package that installed a program.
pub async fn package(program: &Path) -> Option<String> {
    let is_packaged = layout::is_below(program, "/usr /bin /sbin /lib /opt");
    let program = program.to_str().filter(|_| is_packaged)?;
    // dpkg may know a file by its name from before `/bin` was merged into `/usr`.
    for name in [program, program.trim_start_matches("/usr")] {
        if let Some(owner) = first_line(Tool::DpkgSearch, &["--", name]).await {
            let package = owner.split([':', ',']).next()?;
            return first_line(Tool::DpkgShow, &["--", package]).await;
        }
    }
    first_line(Tool::RpmOwner, &["--", program]).await
}

/// Returns the ID in the description of a container's image.
pub(super) fn image_id(image: &str) -> Option<&str> {
    image.rsplit_once(" (")?.1.strip_suffix(')')
}

/// Reports how a container's image and settings differ from a snapshot.
pub(crate) fn of_container(service: &ServiceName, old: &Snapshot, new: &Container) -> Vec<Change> {
    let image = differing(service, IMAGE, &old.image, &Some(new.image.clone()));
    let image = image.filter(|_| old.image_id() != image_id(&new.image));
    let settings = old
        .container
        .iter()
        .flat_map(|old| new.definition.changes_since(old));
    let describe = |(subject, predicate): (String, String)| {
        compare::change(service, Part::Definition, &subject, &predicate)
    };
    image.into_iter().chain(settings.map(describe)).collect()
}

/// Reports a value that differs, if both are known.
pub(crate) fn differing<T: PartialEq + std::fmt::Display>(
    service: &ServiceName,
    (part, subject): (Part, &str),
    old: &Option<T>,
    new: &Option<T>,
) -> Option<Change> {
    let (old, new) = old.as_ref().zip(new.as_ref()).filter(|(a, b)| a != b)?;
    let predicate = format!("changed from {old} to {new}");
    Some(compare::change(service, part, subject, &predicate))
}

pub(crate) const PACKAGE: (Part, &str) = (Part::Release, hale_model::change::PACKAGE);
pub(super) const IMAGE: (Part, &str) = (Part::Definition, hale_model::change::IMAGE);

/// A package of a snapshot that has another version now.
pub(super) struct Upgraded {
    /// Its earlier name and version.
    pub(super) known: String,
    now: String,
    /// The snapshot's program, trees and files that it had installed.
    pub(super) paths: Vec<PathBuf>,
    pub(super) at: Timestamp,
}

impl Upgraded {
    pub(super) fn name(&self) -> &str {
        self.known.split(' ').next().unwrap_or_default()
    }
}

/// Returns the packages that have been upgraded, given the changed `files`.
pub(super) async fn upgraded(old: &Snapshot, files: &[Change]) -> Vec<Upgraded> {
    let mut installed: BTreeMap<&String, Vec<PathBuf>> = BTreeMap::new();
    for (path, known) in old.packages().chain(old.owners.iter().flatten()) {
        installed.entry(known).or_default().push(path.clone());
    }

    let mut all = vec![];
    for (known, paths) in installed {
        let changed_at = paths.iter().find_map(|path| replaced_at(path, files));
        let at = match changed_at {
            Some(at) => Some(at),
            None => rewritten_at(old, &paths).await,
        };
        let Some(at) = at else { continue };

        // A script may be gone from the new version, and a program may have moved to another package.
        let now = match old.packages().find(|(_, own)| *own == known) {
            Some((path, _)) => package(path).await,
            None => {
                let name = known.split(' ').next().unwrap_or_default();
                first_line(Tool::DpkgShow, &["--", name]).await
            }
        };
        let now = now.filter(|now| now != known && !now.ends_with(' '));
        all.extend(now.map(|now| Upgraded {
            known: known.clone(),
            now,
            paths,
            at,
        }));
    }
    all
}

/// Returns when a package's script was written again since the service started. An upgrade often
/// leaves its text as it was, and changes only the modules that it loads.
async fn rewritten_at(old: &Snapshot, paths: &[PathBuf]) -> Option<Timestamp> {
    let is_script = |path: &&PathBuf| {
        let mut trees = old.trees.iter();
        old.owners.iter().any(|all| all.contains_key(*path))
            && !trees.any(|(root, tree)| tree.is_live && path.starts_with(root))
    };
    let script = paths.iter().find(is_script)?.clone();
    let found = blocking(move || path::identify(script)).await.ok()?.ok()?;
    Some(changed_at(&found)).filter(|at| *at > old.started_at)
}

/// Compares the container, and the packages of the changed `files`. It awaits `container` only if
/// the snapshot has an image.
pub async fn changes(
    service: &ServiceName,
    old: &Snapshot,
    container: impl Future<Output = Option<Container>>,
    files: &[Change],
) -> Vec<Change> {
    let mut found = vec![];
    for Upgraded { known, now, at, .. } in Box::pin(upgraded(old, files)).await {
        let change = differing(service, PACKAGE, &Some(known), &Some(now));
        found.extend(change.map(|change| Change { at, ..change }));
    }
    if old.image.is_some()
        && let Some(container) = container.await
    {
        let (state, changes) = (State::Unverified, of_container(service, old, &container));
        found.extend(changes.into_iter().map(|change| Change { state, ..change }));
    }
    found
}

/// Reports the shared libraries that a new process has loaded, and that were replaced since the
/// snapshot's process started. One library stands for its package.
pub async fn libraries(service: &ServiceName, old: &Snapshot, running: &Running) -> Vec<Change> {
    let pids = Vec::from_iter(
        running
            .main()
            .into_iter()
            .chain(&running.server)
            .map(|p| p.pid),
    );
    let since = old.started_at;
    let replaced = blocking(move || replaced_libraries(&pids, since)).await;

    let (mut changes, mut packages) = (vec![], BTreeSet::new());
    for (library, at) in replaced.unwrap_or_default() {
        // A deploy already stands for the libraries in its tree.
        if old.trees.keys().any(|root| library.starts_with(root)) {
            continue;
        }
        let predicate = match package(&library).await {
            Some(label) if !packages.insert(label.clone()) => continue,
            Some(label) => format!("was replaced by that of {label}"),
            None => "was replaced".into(),
        };
        let change = compare::change(
            service,
            Part::Release,
            &library.to_string_lossy(),
            &predicate,
        );
        changes.push(Change { at, ..change });
    }
    changes
}

/// Returns the newest libraries that these processes have mapped, with their times. This blocks.
fn replaced_libraries(pids: &[i32], since: Timestamp) -> Vec<(PathBuf, Timestamp)> {
    let processes = pids.iter().map(|pid| proc::of(*pid));
    let of_host = processes.filter(|process| process.shares(View::Root) != Ok(false));
    let maps = String::from_iter(of_host.filter_map(|process| process.maps().ok()));
    let files = maps.lines().filter_map(|line| line.get(line.find('/')?..));
    let libraries = files.filter(|file| file.ends_with(".so") || file.contains(".so."));

    let dated = BTreeSet::from_iter(libraries)
        .into_iter()
        .filter_map(|library| {
            let at = changed_at(&path::metadata(library).ok()?);
            (at > since).then(|| (PathBuf::from(library), at))
        });
    let mut replaced = Vec::from_iter(dated);
    replaced.sort_by_key(|(_, at)| std::cmp::Reverse(*at));
    replaced.truncate(MAX_LIBRARIES);
    replaced
}

/// Reports the package of a snapshot's program if both are gone.
pub(crate) async fn removal(service: &ServiceName, old: &Snapshot) -> Option<Change> {
    let (program, known) = old.program.as_ref().zip(old.package.as_ref())?;
    let owned = program.clone();
    let removed_at = move || {
        let directory = path::metadata(owned.parent()?).ok()?;
        path::is_absent(&owned).then(|| changed_at(&directory))
    };
    let at = blocking(removed_at).await.ok()??;

    // A package manager that does not respond has not said that the package is gone.
    let name = known.split(' ').next()?;
    let status = ["--showformat=${db:Status-Status}", "--", name];
    let is_installed = match Box::pin(Tool::DpkgShow.run(&status)).await {
        Ok(shown) => shown.stdout == "installed",
        Err(_) => {
            let arguments = ["--", program.to_str()?];
            Box::pin(Tool::RpmOwner.run(&arguments)).await.ok()?.exit == Some(0)
        }
    };

    let change = compare::change(
        service,
        PACKAGE.0,
        PACKAGE.1,
        &format!("{known} was removed"),
    );
    (!is_installed).then_some(Change {
        at,
        kind: Kind::Removed,
        state: State::Unverified,
        ..change
    })
}

pub(crate) fn replaced_at(program: &Path, changes: &[Change]) -> Option<Timestamp> {
    let is_it = |c: &&Change| c.part == Part::Release && program.starts_with(&c.subject);
    changes.iter().find(is_it).map(|change| change.at)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_diversion_is_not_a_package() {
        let output = "diversion by a from: /bin/x\ndiversion by a to: /bin/x.b\na, b: /bin/x\n";
        assert_eq!(super::first_answer(output).unwrap(), "a, b: /bin/x");
    }
}
