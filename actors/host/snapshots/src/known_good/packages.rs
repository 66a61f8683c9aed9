//! Reads which Debian packages a service runs from.

pub mod apt;
pub(super) mod history;
mod keeper;

pub use keeper::PackageKeeper;

use super::snapshot::changed_at;
use super::{Snapshot, layout};
use hale_host::ReadError;
use hale_host::tool::Tool;
use hale_model::Timestamp;
use hale_model::change::{Change, Part};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The file that dpkg replaces whenever a package changes.
pub const DATABASE: &str = "/var/lib/dpkg/status";
/// The most files of one service whose package is looked up.
const MAX_FILES: usize = 256;
const FORMAT: &str = "--showformat=${binary:Package} ${Version} ${Architecture} ${source:Package} \
    ${source:Version} ${db:Status-Want} ${db:Status-Status}\n";

/// Why there is no way back to a package or an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Obstacle(String);

impl<T: Into<String>> From<T> for Obstacle {
    fn from(why: T) -> Self {
        Self(why.into())
    }
}

/// One version of a Debian package.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Package {
    /// Its name, with the architecture if several can be installed.
    pub(super) name: String,
    pub(super) version: String,
    pub(super) architecture: String,
    /// The source package that it was built from. Its siblings have the same.
    pub(super) source: String,
    /// The version in the changelog, which lacks the suffix of a rebuild.
    pub(super) source_version: String,
}

/// Returns a package's name without its architecture.
pub(super) fn bare(name: &str) -> &str {
    name.split(':').next().unwrap_or(name)
}

impl Package {
    /// Returns `NAME VERSION`, as in [`Snapshot::package`].
    pub(super) fn label(&self) -> String {
        format!("{} {}", self.name, self.version)
    }

    /// Returns `NAME=VERSION`, as apt takes it.
    pub(super) fn argument(&self) -> String {
        format!("{}={}", self.name, self.version)
    }

    /// Returns the name that apt gives its file.
    pub(super) fn file_name(&self) -> String {
        let version = self.version.replace(':', "%3a");
        format!("{}_{version}_{}.deb", bare(&self.name), self.architecture)
    }
}

/// A package whose files are on the host.
#[derive(Debug, Clone)]
pub struct Installed {
    pub(super) package: Package,
    /// Whether it is on hold, so that apt must not change it.
    pub(super) is_held: bool,
    is_configured: bool,
}

/// Returns the host's packages.
pub async fn installed() -> Result<Vec<Installed>, ReadError> {
    let listed = Box::pin(Tool::DpkgShow.run(&[FORMAT])).await?.checked()?;
    Ok(parse(&listed.stdout))
}

/// Parses lines of [`FORMAT`].
pub(super) fn parse(listed: &str) -> Vec<Installed> {
    let parse_line = |line: &str| {
        let fields = <[&str; 7]>::try_from(Vec::from_iter(line.split(' '))).ok()?;
        let [
            name,
            version,
            architecture,
            source,
            source_version,
            want,
            status,
        ] = fields;

        (!matches!(status, "not-installed" | "config-files")).then(|| Installed {
            package: Package {
                name: name.into(),
                version: version.into(),
                architecture: architecture.into(),
                source: source.into(),
                source_version: source_version.into(),
            },
            is_held: want == "hold",
            is_configured: status == "installed",
        })
    };
    listed.lines().filter_map(parse_line).collect()
}

/// Returns each package of a snapshot with its siblings. One that is no longer installed in that
/// version keeps those that it had.
pub fn builds(known: &Snapshot, installed: &[Installed]) -> BTreeMap<String, Vec<Package>> {
    let current = |label: &str| {
        let own = installed.iter().find(|one| one.package.label() == label)?;
        let siblings = installed
            .iter()
            .filter(|one| one.package.source == own.package.source);

        // An upgrade in progress may have replaced only some of them.
        let is_whole = siblings.clone().all(|one| one.is_configured);
        is_whole.then(|| siblings.map(|one| one.package.clone()).collect())
    };

    let labels = known.package_labels().into_iter();
    let found = labels.filter_map(|label| {
        let build = current(label).or_else(|| known.builds.get(label).cloned())?;
        Some((label.clone(), build))
    });
    found.collect()
}

/// Sets the packages of the release files that a service has loaded, and adds their upgrades to `good`.
pub async fn add_owners(
    next: &mut Snapshot,
    old: &Snapshot,
    (good, pending): (&mut Vec<Change>, &[Change]),
    service: &hale_model::ServiceName,
) {
    let is_release = |change: &Change| change.part == Part::Release;
    let files = release_files(next);
    let is_newer = |file: &PathBuf, than| {
        let origin = next.origins.get(file);
        origin.is_some_and(|origin| origin.changed_at > than)
    };

    // dpkg already has the version of a file that the service has not loaded.
    let is_due = old.owners.is_none()
        || good.iter().any(is_release)
        || next.started_at != old.started_at && files.iter().any(|f| is_newer(f, old.started_at));
    if !is_due || pending.iter().any(is_release) {
        return;
    }
    let Ok(mut found) = Box::pin(owners(&files)).await else {
        return;
    };
    let is_adopted = |file: &Path| super::versions::replaced_at(file, good).is_some();
    found.retain(|file, _| !is_newer(file, next.started_at) || is_adopted(file));
    for (file, label) in old.owners.iter().flatten() {
        if files.contains(file) && is_newer(file, next.started_at) && !is_adopted(file) {
            found.insert(file.clone(), label.clone());
        }
    }

    for (file, label) in old.owners.iter().flatten() {
        let [was, is] = [Some(label), found.get(file)];
        let change = super::versions::differing(service, super::versions::PACKAGE, &was, &is);
        if let Some(change) = change.filter(|new| good.iter().all(|c| c.summary != new.summary)) {
            next.taken_at = hale_host::time::now();
            good.push(Change {
                at: next.started_at,
                ..change
            });
        }
    }
    next.owners = Some(found);
}

/// Returns the scripts and links of a release. The program has a package of its own, and dpkg lets
/// an operator change what is in `/etc`.
fn release_files(known: &Snapshot) -> BTreeSet<PathBuf> {
    let files = known.files.iter().map(|(path, file)| (path, file.part));
    let links = known.links.iter().map(|(path, link)| (path, link.part));
    let own = files.chain(links).filter(|(path, part)| {
        *part == Part::Release
            && known.program.as_ref() != Some(*path)
            && !known.unloaded.contains(*path)
            && !layout::is_below(path, "/etc")
            && !layout::is_shared(path)
    });
    own.map(|(path, _)| path.clone()).take(MAX_FILES).collect()
}

/// Returns the name and version of the package of each file that has one.
async fn owners(files: &BTreeSet<PathBuf>) -> Result<BTreeMap<PathBuf, String>, ReadError> {
    // dpkg takes patterns, and may know a file by its name from before `/bin` was merged into `/usr`.
    let names = files.iter().filter_map(|file| file.to_str());
    let names = names.filter(|name| !name.contains(['*', '?', '[', '\\']));
    let unmerged = names.clone().filter_map(|name| name.strip_prefix("/usr"));
    let names = BTreeSet::from_iter(names.chain(unmerged.filter(|name| is_merged(name))));
    if names.is_empty() || !hale_host::path::is_file(DATABASE) {
        return Ok(BTreeMap::new());
    }

    let arguments = Vec::from_iter(["--"].into_iter().chain(names));
    let found = Box::pin(Tool::DpkgSearch.run(&arguments)).await?.stdout;
    match found.is_empty() {
        true => Ok(BTreeMap::new()),
        false => Ok(parse_owners(&found, files, &installed().await?)),
    }
}

fn is_merged(name: &str) -> bool {
    layout::is_below(name.as_ref(), "/bin /sbin /lib")
}

/// Parses the lines `PACKAGE: FILE` of `dpkg-query --search`. A diversion names no package.
fn parse_owners(
    found: &str,
    files: &BTreeSet<PathBuf>,
    installed: &[Installed],
) -> BTreeMap<PathBuf, String> {
    let parse_line = |line: &str| {
        let (owners, name) = line.split_once(": ")?;
        let owner = owners.split(", ").next()?;
        let own = installed.iter().find(|one| one.package.name == owner)?;

        let spellings = [name.to_owned(), format!("/usr{name}")].map(PathBuf::from);
        let file = spellings.into_iter().find(|file| files.contains(file))?;
        Some((file, own.package.label()))
    };
    found.lines().filter_map(parse_line).collect()
}

/// Returns the files that an installed package has brought, apart from the settings that an
/// operator may edit. This blocks.
pub(super) fn files_of(name: &str) -> BTreeSet<PathBuf> {
    let read = |kind: &str| {
        let text = hale_host::path::read_to_string(format!("/var/lib/dpkg/info/{name}.{kind}"));
        BTreeSet::from_iter(text.unwrap_or_default().lines().map(PathBuf::from))
    };
    &read("list") - &read("conffiles")
}

/// Returns the files of a snapshot whose package dpkg has unpacked again or removed since a time,
/// whatever its version is. This blocks.
pub(super) fn touched_since(known: &Snapshot, at: Timestamp) -> Vec<PathBuf> {
    let is_touched = |label: &str| {
        let name = label.split(' ').next().unwrap_or_default();
        match hale_host::path::metadata(format!("/var/lib/dpkg/info/{name}.list")) {
            Ok(list) => changed_at(&list) > at,
            Err(error) => error.kind() == ErrorKind::NotFound,
        }
    };
    let owned = known.owners.iter().flatten();
    let touched = owned.filter(|(_, label)| is_touched(label));
    touched.map(|(file, _)| file.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NGINX: &str = "nginx 1.22-9+b1 amd64 nginx 1.22-9 install installed\n\
        nginx-common 1.22-9 all nginx 1.22-9 install installed\n\
        nginx-doc 1.20-1 all nginx 1.20-1 deinstall config-files\n\
        libc6:amd64 1:2.36 amd64 glibc 1:2.36 hold installed\n";

    #[test]
    fn a_build_has_each_siblings_own_version_and_outlasts_an_upgrade() {
        let mut known = Snapshot {
            program: Some("/usr/sbin/nginx".into()),
            package: Some("nginx 1.22-9+b1".into()),
            ..Snapshot::default()
        };
        known.builds = builds(&known, &parse(NGINX));
        let labels = known.builds.values().flatten().map(Package::label);
        assert_eq!(
            Vec::from_iter(labels),
            ["nginx 1.22-9+b1", "nginx-common 1.22-9"]
        );

        let upgraded = NGINX.replace("1.22", "1.24");
        let halfway = NGINX.replace(
            "1.22-9 all nginx 1.22-9 install installed",
            "1.24-9 all nginx 1.24-9 install unpacked",
        );
        for listed in [upgraded, halfway] {
            assert_eq!(builds(&known, &parse(&listed)), known.builds);
        }
    }

    #[test]
    fn a_file_name_has_the_epoch_escaped_and_the_architecture_once() {
        let libc = parse(NGINX).pop().unwrap();
        assert!(libc.is_held);
        assert_eq!(libc.package.argument(), "libc6:amd64=1:2.36");
        assert_eq!(libc.package.file_name(), "libc6_1%3a2.36_amd64.deb");
    }

    #[test]
    fn a_script_has_its_package_under_either_name() {
        let files = ["/usr/bin/front", "/opt/front/run.py", "/srv/own.py"].map(PathBuf::from);
        let found = "diversion by a from: /srv/own.py\nnginx: /bin/front\n\
            nginx-common, other: /opt/front/run.py\n";
        assert_eq!(
            Vec::from_iter(parse_owners(found, &files.into(), &parse(NGINX))),
            [
                ("/opt/front/run.py".into(), "nginx-common 1.22-9".into()),
                ("/usr/bin/front".into(), "nginx 1.22-9+b1".into())
            ]
        );
    }
}
