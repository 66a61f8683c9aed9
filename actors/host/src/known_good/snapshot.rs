//! The stored form of a snapshot. A new field needs a default, so that older snapshots still open.

use hale_model::change::{Part, Skipped};
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// A state that a service loaded and in which it passed its checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Snapshot {
    /// When the state was first seen to work.
    pub taken_at: Timestamp,
    /// The service's unit.
    pub unit: Option<String>,
    /// The files of its definition, release and configuration.
    pub files: BTreeMap<PathBuf, File>,
    /// The symbolic links on the way to those files and to its working directory.
    pub links: BTreeMap<PathBuf, Link>,
    /// What it writes, and the directories on the way to what it reads.
    pub places: BTreeMap<PathBuf, Place>,
    /// The files whose content is not kept.
    pub skipped: Vec<Skipped>,
    /// The addresses on which it listens.
    pub listens: BTreeSet<String>,
    /// The addresses to which it connects.
    pub peers: BTreeSet<String>,
    /// Its role, if it is a database.
    pub role: Option<DataRole>,
    /// How it usually behaves.
    pub habits: Habits,
    /// The addresses of the health checks that have passed, as in `facts.health.address`.
    pub passed_checks: BTreeSet<String>,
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
    /// The response time of its health check.
    pub response_ms: Option<u64>,
}
