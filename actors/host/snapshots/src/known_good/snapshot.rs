//! The stored form of a snapshot. A new field needs a default, so that older snapshots still open.

use super::data::Databases;
use super::layout;
use super::packages::Package;
use super::sources::Sources;
use super::tree::Tree;
use hale_host::path::{self, Control, Last, Resolved};
use hale_model::change::{Part, Skipped};
use hale_model::{Digest, Timestamp, redact};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A state that a service loaded and in which it passed its checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Snapshot {
    /// When the state was first seen to work.
    pub taken_at: Timestamp,
    /// The service's unit.
    pub unit: Option<String>,
    /// The files of its definition, release and configuration. All keys are paths without links.
    pub files: BTreeMap<PathBuf, File>,
    /// The symbolic links on the way to those files and to its working directory.
    pub links: BTreeMap<PathBuf, Link>,
    /// Its code and dependencies, by their directories.
    pub trees: BTreeMap<PathBuf, Tree>,
    /// Its databases.
    pub databases: Databases,
    /// The unit of the supervisor that runs it.
    pub manager_unit: Option<String>,
    /// The user of the processes that do its work.
    pub worker: Option<u32>,
    /// What it writes, and the directories on the way to what it reads.
    pub places: BTreeMap<PathBuf, Place>,
    /// The directories that its configuration names, as written. A server may publish their files.
    pub named_directories: BTreeSet<PathBuf>,
    /// The files whose content is not kept.
    pub skipped: Vec<Skipped>,
    /// The addresses on which it listens.
    pub listens: BTreeSet<String>,
    /// Whether it has only high ports, of which its settings name one, so that the kernel has not chosen it.
    pub has_fixed_high_port: bool,
    /// The name of the process that listens.
    pub server: Option<String>,
    /// The addresses, also with high ports, that it has had at every reading of its process.
    pub lasting_addresses: BTreeSet<std::net::SocketAddr>,
    /// The addresses to which it connects.
    pub peers: BTreeSet<String>,
    /// Its role, if it is a database.
    pub role: Option<DataRole>,
    /// How it usually behaves.
    pub habits: Habits,
    /// The addresses of the health checks that have passed, as in `facts.health.address`. An HTTP
    /// check with further settings is also listed with their digest, and a container's own check
    /// by the container's ID.
    pub passed_checks: BTreeSet<String>,
    /// How each file, link and place was found.
    pub origins: BTreeMap<PathBuf, Origin>,
    /// Where the search for its files starts.
    pub sources: Sources,
    /// The files and links that had already changed since they were loaded when Hale first saw
    /// them. Their good state is unknown.
    pub unloaded: BTreeSet<PathBuf>,
    /// The configuration files that its errors named although it worked.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub named_in_errors: BTreeSet<PathBuf>,
    /// The user of its main process.
    pub account: Option<u32>,
    /// Its program.
    pub program: Option<PathBuf>,
    /// The name and version of the program's package.
    pub package: Option<String>,
    /// The name and version of the package of each other file of its release, once they are read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owners: Option<BTreeMap<PathBuf, String>>,
    /// For each of its packages, all installed ones that were built from the same source.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<String, Vec<Package>>,
    /// The data files nearest the top of its directories that were not empty.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub data_files: BTreeSet<PathBuf>,
    /// The name and ID of its container's image.
    pub image: Option<String>,
    /// The settings of its container.
    pub container: Option<hale_host::container::Definition>,
    /// Its limit on open files.
    pub open_files_limit: Option<u64>,
    /// The ID and start ticks of the latest main process that was healthy.
    pub process: Option<(i32, u64)>,
    /// When that process started.
    pub started_at: Timestamp,
    /// When it last loaded its configuration.
    pub loaded_at: Timestamp,
    /// The latest reload that was examined, whether the service accepted it or not.
    pub reloaded_at: Timestamp,
}

impl Snapshot {
    /// Resolves a recorded path with the rights of the accounts that led Hale to it. Use this
    /// before changing the file: the path alone does not show that an account chose it.
    ///
    /// # Errors
    /// As for [`path::resolve`].
    pub fn resolve(&self, recorded: &Path, last: Last) -> io::Result<Resolved> {
        match self.origins.get(recorded) {
            Some(origin) => path::resolve_for(&origin.named_by, recorded, last),
            None => path::resolve(recorded, last),
        }
    }

    /// Returns its packages, each with the program or tree that it has installed.
    pub(super) fn packages(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        let of_trees = self
            .trees
            .iter()
            .filter_map(|(root, tree)| Some((root, tree.package.as_ref()?)));
        let mut all = BTreeMap::from_iter(of_trees);
        all.extend(self.program.as_ref().zip(self.package.as_ref()));
        all.into_iter()
    }

    /// Returns the name and version of every package that it runs from.
    pub fn package_labels(&self) -> BTreeSet<&String> {
        let of_files = self.owners.iter().flat_map(BTreeMap::values);
        of_files
            .chain(self.packages().map(|(_, one)| one))
            .collect()
    }

    /// Returns the ID of its container's image.
    pub fn image_id(&self) -> Option<&str> {
        super::versions::image_id(self.image.as_ref()?)
    }

    /// Returns the name under which its container got that image.
    pub fn image_name(&self) -> Option<&str> {
        Some(self.image.as_ref()?.rsplit_once(" (")?.0)
    }

    /// Returns the settings of its container, if that had the image with this ID.
    pub fn container_with(&self, image: &str) -> Option<&hale_host::container::Definition> {
        self.container
            .as_ref()
            .filter(|_| self.image_id() == Some(image))
    }

    /// Returns whether a change of this path is in force at once, without a start or a reload.
    pub fn is_live(&self, path: &Path) -> bool {
        let mut live = self.trees.iter().filter(|(_, tree)| tree.is_live);
        live.any(|(root, tree)| {
            root == path
                || layout::is_read_per_request(path)
                || tree.links.iter().any(|link| link == path)
        })
    }

    /// Returns whether this is a FastCGI server that runs the scripts of a web server.
    pub fn runs_scripts_of(&self, server: &Self) -> bool {
        let is_runner = |of: &Self| of.program.as_deref().is_some_and(layout::is_script_runner);
        let mut live = server.trees.iter().filter(|(_, tree)| tree.is_live);
        is_runner(self) && !is_runner(server) && live.any(|(root, _)| self.trees.contains_key(root))
    }

    /// Returns whether requests run scripts that may connect to a database.
    pub fn has_scripts_with_a_database(&self) -> bool {
        self.databases.sign.is_some() && self.trees.values().any(|tree| tree.is_live)
    }

    /// Returns whether a file in a code tree is configuration.
    pub fn holds_settings(&self, path: &Path) -> bool {
        let file = self.files.get(path);
        layout::is_settings(path)
            || layout::is_key(path)
            || layout::has_extension(path, "yaml yml htaccess htpasswd")
            || file.is_some_and(|file| file.part != Part::Release)
    }

    /// Returns the links on the way to a recorded path.
    pub fn links_to(&self, recorded: &Path) -> &[PathBuf] {
        self.origins.get(recorded).map_or(&[], |o| &o.links)
    }

    /// Returns whether both snapshots have a file, and with the same content.
    pub fn has_same_file(&self, other: &Self, path: &Path) -> bool {
        let version = |of: &Self| of.origins.get(path).map(|origin| origin.version);
        match [self, other].map(|of| of.files.get(path).map(|file| file.content)) {
            [Some(Some(own)), Some(Some(others))] => own == others,
            [Some(_), Some(_)] => version(self) == version(other),
            _ => false,
        }
    }

    /// Returns whether another snapshot has the same code, packages and image.
    pub(super) fn has_release_of(&self, other: &Self) -> bool {
        let versions = |of: &Self| {
            let trees = of.trees.iter();
            Vec::from_iter(trees.map(|(root, tree)| (root.clone(), tree.deployed_at)))
        };
        let mut files = self.files.iter();
        files.all(|(path, file)| file.part != Part::Release || self.has_same_file(other, path))
            && versions(self) == versions(other)
            && (self.image_id(), &self.package) == (other.image_id(), &other.package)
    }

    /// Returns whether a path is one of its trees, files or links.
    pub fn holds(&self, path: &Path) -> bool {
        self.trees.contains_key(path)
            || self.files.contains_key(path)
            || self.links.contains_key(path)
    }

    /// Returns whether this is the same state as an earlier snapshot, perhaps with more knowledge.
    pub fn repeats(&self, earlier: &Self) -> bool {
        let has_link = |(path, link): (&PathBuf, &Link)| {
            self.links
                .get(path)
                .is_some_and(|l| l.target == link.target)
        };
        // Rotation and restarts create written files again, often with another owner.
        let has_attributes = |(path, old): (&PathBuf, &Place)| {
            let is_lasting = old.is_directory || old.purpose == Purpose::Input;
            let new = self.places.get(path).filter(|_| is_lasting);
            new.is_none_or(|new| new.attributes == old.attributes)
        };
        let size = |of: &Self| of.files.len() + of.links.len();
        earlier.files.keys().all(|p| self.has_same_file(earlier, p))
            && earlier.places.iter().all(has_attributes)
            && earlier.links.iter().all(has_link)
            && earlier.trees.iter().all(|(root, old)| {
                self.trees
                    .get(root)
                    .is_some_and(|new| new.deployed_at == old.deployed_at)
            })
            && self.image == earlier.image
            && earlier.owners.iter().flatten().all(|(file, old)| {
                let new = self.owners.as_ref().and_then(|all| all.get(file));
                new.is_none_or(|new| new == old)
            })
            && earlier.container.as_ref().is_none_or(|old| {
                self.container
                    .as_ref()
                    .is_some_and(|new| new.changes_since(old).is_empty())
            })
            && (size(self) == size(earlier) || self.taken_at == earlier.taken_at)
    }
}

/// How a path was found.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The accounts that named it or placed a link to it.
    pub named_by: Control,
    /// The symbolic links on the way to it.
    pub links: Vec<PathBuf>,
    /// When a file or link last changed. Unlike the modification time, this cannot be set back.
    pub changed_at: Timestamp,
    /// A file's inode, size and modification time, which stand in for content that is not kept.
    pub version: (u64, u64, i64, i64),
    /// Whether it is an environment file.
    pub is_environment: bool,
}

/// Returns the time of the last change to a file's content, name or attributes.
pub fn changed_at(metadata: &Metadata) -> Timestamp {
    let millis = metadata.ctime().saturating_mul(1000);
    Timestamp::from_millis(millis.saturating_add(metadata.ctime_nsec() / 1_000_000))
}

pub(crate) fn modified_at(metadata: &Metadata) -> Timestamp {
    metadata
        .modified()
        .map(hale_host::time::timestamp)
        .unwrap_or_default()
}

impl From<&Metadata> for Attributes {
    fn from(metadata: &Metadata) -> Self {
        Self {
            uid: metadata.uid(),
            gid: metadata.gid(),
            mode: metadata.mode() & 0o7777,
        }
    }
}

/// The owner and mode of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
    /// The permission bits.
    pub mode: u32,
}

/// A regular file that the service reads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct File {
    /// `Release`, `Definition` or `Configuration`.
    pub part: Part,
    /// Its owner and mode.
    pub attributes: Attributes,
    /// The digest under which its content is stored, if it is. It never leaves the host.
    pub content: Option<Digest>,
}

/// A symbolic link.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Link {
    /// The part to which it leads.
    pub part: Part,
    /// Its target, as written.
    pub target: PathBuf,
    /// Its owner.
    pub attributes: Attributes,
}

/// A directory or file whose content is not recorded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Place {
    /// What the service uses it for.
    pub purpose: Purpose,
    /// Whether it is a directory.
    pub is_directory: bool,
    /// Its owner and mode.
    pub attributes: Attributes,
    /// The file system under it.
    pub mount: Option<Mount>,
}

/// What a service uses a place for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// It only reads it, or passes through it.
    Input,
    /// Logs.
    Log,
    /// Sockets, PID files and temporary files.
    Runtime,
    /// Stored data, or anything else that it writes.
    Data,
}

/// A mounted file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The mount point.
    pub point: PathBuf,
    /// The device or export.
    pub source: String,
    /// The type, such as `ext4`.
    pub filesystem: String,
}

/// A database's role in replication.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataRole {
    /// Whether it follows no other server.
    pub is_primary: bool,
    /// The servers that follow it.
    pub replicas: BTreeSet<String>,
    /// Whether its data survives a restart.
    pub persists: bool,
}

/// A service's usual timing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Habits {
    /// The time from a start until the checks pass. If Hale saw no start, it is the age of the
    /// process when Hale first saw it healthy, which is an upper bound.
    pub start_ms: Option<u64>,
    /// The longest start whose end Hale has seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_start_ms: Option<u64>,
    /// The response time of its health check.
    pub response_ms: Option<u64>,
}

const FIRST_COPY: &str = "its first copy is not complete yet";

impl Snapshot {
    /// Returns whether its code trees are still being copied.
    pub fn awaits_trees(&self) -> bool {
        self.skipped.iter().any(|file| file.reason == FIRST_COPY)
    }
}

/// Returns a first snapshot that lists the trees as skipped, so that a deploy during their first copy
/// does not pass for no change.
///
/// The trees are added together. With the code alone, a restore would miss a change of the
/// dependencies, and the SQL driver among them.
pub fn awaiting_trees(first: &Snapshot, found: &BTreeMap<PathBuf, Tree>) -> Snapshot {
    let mut snapshot = first.clone();
    snapshot.skipped.extend(found.keys().map(|root| Skipped {
        path: redact::text(&root.to_string_lossy()).into_owned(),
        reason: FIRST_COPY.into(),
    }));
    snapshot
}
