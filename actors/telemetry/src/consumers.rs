//! Ranks and describes the largest consumers of a resource.

use hale_host::files::usage::Directory;
use hale_model::{Consumer, SeriesKey, ServiceName};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The maximum number of consumers in a response.
pub const MAX_CONSUMERS: usize = 20;
/// This many subdirectories suggest that a program creates one per job or user.
const MANY_SUBDIRECTORIES: usize = 200;

/// A query for the largest consumers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumersQuery {
    /// The resource: `disk`, `inodes`, `memory`, `cpu` or `connections`.
    pub resource: String,
    /// The mount or directory to search, for `disk` and `inodes`.
    pub within: Option<String>,
    /// The affected service, for `connections`.
    pub service: Option<ServiceName>,
    /// The number of results, at most [`MAX_CONSUMERS`].
    pub limit: usize,
}

impl ConsumersQuery {
    /// Returns the query for an anomalous series, or `None` if the series has no consumers.
    pub fn for_series(series: &SeriesKey, service: Option<&ServiceName>) -> Option<Self> {
        let metric = series.metric.as_str();
        let label = |name: &str| series.labels.get(name).cloned();
        let (resource, within) = if metric.starts_with("system.disk_inodes") {
            ("inodes", label("mount"))
        } else if metric == "disk.directory_files" {
            ("inodes", label("path"))
        } else if metric.starts_with("system.disk_usage") || metric.starts_with("system.disk_free")
        {
            ("disk", label("mount"))
        } else if metric.starts_with("disk.directory") {
            ("disk", label("path"))
        } else if metric.starts_with("database.wal") || metric.starts_with("database.archiver") {
            ("disk", None)
        } else if metric.starts_with("database.connections") {
            ("connections", None)
        } else if [
            "system.memory",
            "system.swap",
            "system.psi_memory",
            "process.memory",
        ]
        .iter()
        .any(|p| metric.starts_with(p))
        {
            ("memory", None)
        } else if ["system.cpu", "system.load", "system.psi_cpu", "process.cpu"]
            .iter()
            .any(|p| metric.starts_with(p))
        {
            ("cpu", None)
        } else {
            return None;
        };
        Some(Self {
            resource: resource.to_owned(),
            within,
            service: service.cloned(),
            limit: 5,
        })
    }
}

/// Formats bytes in decimal units, as `df -H` does: `8.3 GB`.
pub fn human_bytes(bytes: f64) -> String {
    let mut value = bytes;
    let mut unit = "B";
    for next in ["kB", "MB", "GB", "TB", "PB"] {
        if value < 1000.0 {
            break;
        }
        value /= 1000.0;
        unit = next;
    }
    if unit == "B" || value >= 100.0 {
        format!("{value:.0} {unit}")
    } else {
        format!("{value:.1} {unit}")
    }
}

/// Describes a directory: `WAL files 8.3 GB under pg_wal`, `app.log 3.2 GB under /var/tmp/x`.
pub fn of_directory(directory: &Directory) -> Consumer {
    let name = directory
        .path
        .rsplit('/')
        .find(|p| !p.is_empty())
        .unwrap_or("/");
    let size = human_bytes(directory.bytes as f64);
    let text = match (&directory.largest, name) {
        (_, "pg_wal" | "pg_xlog") => format!("WAL files {size} under {name}"),
        (Some((file, bytes)), _) if *bytes * 2 > directory.bytes => {
            let size = human_bytes(*bytes as f64);
            format!("{file} {size} under {}", directory.path)
        }
        (Some((file, _)), _) if is_log(file) => {
            format!("log files {size} under {}", directory.path)
        }
        (Some((file, _)), _) if is_core_dump(file) => {
            format!("core dumps {size} under {}", directory.path)
        }
        _ => format!("{} files {size} under {}", directory.files, directory.path),
    };
    Consumer {
        resource: "disk".to_owned(),
        name: directory.path.clone(),
        amount: directory.bytes as f64,
        unit: "bytes".to_owned(),
        text,
    }
}

/// Returns the `limit` largest directories, in descending order.
pub fn of_directories(mut all: Vec<Directory>, limit: usize) -> Vec<Consumer> {
    all.retain(|d| d.bytes > 0);
    all.sort_by(|a, b| b.bytes.cmp(&a.bytes).then_with(|| a.path.cmp(&b.path)));
    all.truncate(limit.min(MAX_CONSUMERS));
    all.iter().map(of_directory).collect()
}

/// Returns the `limit` directories with the most files. A directory with very many subdirectories,
/// such as one per job, includes everything below it.
pub fn of_directories_by_files(mut all: Vec<Directory>, limit: usize) -> Vec<Consumer> {
    let crowded_parents = crowded_parents(&all);
    for directory in &mut all {
        if let Some((entries, bytes)) = crowded_parents.get(Path::new(&directory.path)) {
            directory.files += entries;
            directory.bytes += bytes;
        }
    }
    all.retain(|d| d.files > 0);
    all.sort_by(|a, b| b.files.cmp(&a.files).then_with(|| a.path.cmp(&b.path)));
    all.truncate(limit.min(MAX_CONSUMERS));
    all.iter().map(of_directory).collect()
}

/// Returns the directories that have very many subdirectories, with their total entries and bytes.
fn crowded_parents(all: &[Directory]) -> BTreeMap<PathBuf, (u64, u64)> {
    let mut children: BTreeMap<&Path, usize> = BTreeMap::new();
    for parent in all.iter().filter_map(|d| Path::new(&d.path).parent()) {
        *children.entry(parent).or_default() += 1;
    }
    let is_crowded = |path: &&Path| {
        children
            .get(path)
            .is_some_and(|n| *n >= MANY_SUBDIRECTORIES)
    };
    let mut crowded_parents: BTreeMap<PathBuf, (u64, u64)> = BTreeMap::new();
    for directory in all {
        let mut above = Path::new(&directory.path).ancestors().skip(1);
        if let Some(crowded) = above.find(is_crowded) {
            let (entries, bytes) = crowded_parents.entry(crowded.to_owned()).or_default();
            *entries += directory.files + 1;
            *bytes += directory.bytes;
        }
    }
    crowded_parents
}

/// Describes the memory use of a process.
pub fn of_memory(name: &str, pid: i32, bytes: f64) -> Consumer {
    Consumer {
        resource: "memory".to_owned(),
        name: format!("{name}[{pid}]"),
        amount: bytes,
        unit: "bytes".to_owned(),
        text: format!("{name} (pid {pid}) holds {}", human_bytes(bytes)),
    }
}

/// Describes the CPU use of a process, in percent of one core.
pub fn of_cpu(name: &str, pid: i32, percent: f64) -> Consumer {
    Consumer {
        resource: "cpu".to_owned(),
        name: format!("{name}[{pid}]"),
        amount: percent,
        unit: "percent".to_owned(),
        text: format!("{name} (pid {pid}) uses {percent:.0} % of a core"),
    }
}

/// Describes the connections of one application in one state.
pub fn of_connections(application: &str, state: &str, count: f64) -> Consumer {
    let name = if application.is_empty() {
        "(unnamed)"
    } else {
        application
    };
    let state = if state.is_empty() { "unknown" } else { state };
    Consumer {
        resource: "connections".to_owned(),
        name: name.to_owned(),
        amount: count,
        unit: "connections".to_owned(),
        text: format!("{name} holds {count} connections that are {state}"),
    }
}

/// Recognizes the kernel's default names (core(5)).
fn is_core_dump(file: &str) -> bool {
    let pid = file.strip_prefix("core.");
    file == "core" || pid.is_some_and(|pid| pid.parse::<u32>().is_ok())
}

fn is_log(file: &str) -> bool {
    file.ends_with(".log") || file.contains(".log.") || file.ends_with(".gz")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_directories_count_toward_their_parent() {
        let directory = |path: String, files| Directory {
            path,
            bytes: 0,
            files,
            largest: None,
        };
        let top = |jobs| {
            let jobs = (0..jobs).map(|n| directory(format!("/srv/tmp/job{n}"), 1));
            let others = [("/srv", 0), ("/srv/tmp", 0), ("/srv/originals", 40)];
            let others = others.map(|(path, files)| directory(path.into(), files));
            of_directories_by_files(jobs.chain(others).collect(), 1)
                .remove(0)
                .text
        };
        assert_eq!(top(MANY_SUBDIRECTORIES), "400 files 0 B under /srv/tmp");
        assert_eq!(
            top(MANY_SUBDIRECTORIES - 1),
            "40 files 0 B under /srv/originals"
        );
    }

    fn directory(path: &str, bytes: u64, largest: (&str, u64)) -> Directory {
        Directory {
            path: path.to_owned(),
            bytes,
            files: 9,
            largest: Some((largest.0.to_owned(), largest.1)),
        }
    }

    #[test]
    fn consumers_have_readable_descriptions() {
        for (d, text) in [
            (
                directory(
                    "/var/lib/postgresql/15/main/pg_wal",
                    8_300_000_000,
                    ("0001", 16 << 20),
                ),
                "WAL files 8.3 GB under pg_wal",
            ),
            (
                directory("/var/tmp/x", 3_300_000_000, ("app.log", 3_200_000_000)),
                "app.log 3.2 GB under /var/tmp/x",
            ),
            (
                directory("/var/log", 900_000, ("syslog.1.gz", 100_000)),
                "log files 900 kB under /var/log",
            ),
            (
                directory("/srv", 999, ("a", 10)),
                "9 files 999 B under /srv",
            ),
        ] {
            assert_eq!(of_directory(&d).text, text);
        }
    }

    #[test]
    fn an_anomalous_series_selects_the_query() {
        let q = |s: &str| {
            let q = ConsumersQuery::for_series(&SeriesKey::parse(s)?, None)?;
            Some((q.resource, q.within))
        };
        let some = |r: &str, w: Option<&str>| Some((r.to_owned(), w.map(str::to_owned)));
        assert_eq!(
            q("system.disk_usage_percent{mount=\"/var\"}"),
            some("disk", Some("/var"))
        );
        assert_eq!(
            q("system.disk_inodes_percent{mount=\"/srv\"}"),
            some("inodes", Some("/srv"))
        );
        assert_eq!(
            q("disk.directory_bytes{path=\"/tmp/x\"}"),
            some("disk", Some("/tmp/x"))
        );
        assert_eq!(
            q("database.connections_utilization"),
            some("connections", None)
        );
        assert_eq!(q("system.memory_percent"), some("memory", None));
        assert_eq!(q("system.load_average_1m"), some("cpu", None));
        assert_eq!(q("custom.x"), None);
    }
}
