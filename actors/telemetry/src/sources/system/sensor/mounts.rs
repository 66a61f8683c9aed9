//! Reports the disk and inode usage of each file system. One that hangs, such as a dead NFS mount,
//! does not delay the others.

use crate::sensors::{Found, event};
use hale_host::proc::system::{self, StatVfs};
use hale_host::proc::{self, mounts as table};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// How long a cycle waits for the file systems. A healthy one takes microseconds.
const STAT_TIMEOUT: Duration = Duration::from_millis(500);
/// A file system is reported as unresponsive after this time.
const UNRESPONSIVE_DELAY: Duration = Duration::from_secs(2);
/// The maximum number of reported file systems.
const MAX_MOUNTS: usize = 64;
/// File systems that store no user data, or are always full.
const PSEUDO: [&str; 27] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "configfs",
    "debugfs",
    "devpts",
    "devtmpfs",
    "efivarfs",
    "fusectl",
    "hugetlbfs",
    "iso9660",
    "mqueue",
    "nsfs",
    "proc",
    "pstore",
    "ramfs",
    "rootfs",
    "rpc_pipefs",
    "securityfs",
    "selinuxfs",
    "squashfs",
    "sysfs",
    "tracefs",
    "fuse.lxcfs",
    "fuse.gvfsd-fuse",
];

#[derive(Default)]
pub(super) struct Mounts {
    pending: BTreeMap<String, (Instant, JoinHandle<Response>)>,
    writable: BTreeSet<String>,
    stuck: BTreeSet<String>,
}

enum Response {
    Usage(StatVfs),
    /// The NFS server rejects every request until the file system is mounted again.
    Stale,
    Unreadable,
}

impl Response {
    fn of(path: &Path) -> Self {
        match system::file_system(path) {
            Ok(usage) => Self::Usage(usage),
            Err(_) if system::is_stale(path) => Self::Stale,
            Err(_) => Self::Unreadable,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Mount {
    point: String,
    /// The mount point, which need not be UTF-8.
    path: PathBuf,
    read_only: bool,
}

impl Mounts {
    /// Queries all file systems concurrently.
    pub(super) async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let table = tokio::task::spawn_blocking(table::all).await;
        let table = table.ok().and_then(Result::ok).unwrap_or_default();
        let mut mounts = list(&table, &self.writable);
        let excess = mounts.len().saturating_sub(MAX_MOUNTS);
        found.drops.add("mounts", excess as u64);
        mounts.truncate(MAX_MOUNTS);
        self.pending
            .retain(|_, (_, pending)| !pending.is_finished());
        let deadline = tokio::time::Instant::now() + STAT_TIMEOUT;
        for mount in &mounts {
            self.report_read_only(mount, at, &mut found);
            if !self.pending.contains_key(&mount.point) {
                let path = mount.path.clone();
                let query = tokio::task::spawn_blocking(move || Response::of(&path));
                let pending = (Instant::now(), query);
                self.pending.insert(mount.point.clone(), pending);
            }
        }
        let (mut late, mut has_response) = (vec![], mounts.len() == 1);
        for mount in &mounts {
            if self.hidden(mount) {
                continue;
            }
            let Some((since, pending)) = self.pending.get_mut(&mount.point) else {
                continue;
            };
            let since = *since;
            match tokio::time::timeout_at(deadline, pending).await {
                Ok(response) => {
                    self.pending.remove(&mount.point);
                    has_response = true;
                    if matches!(response, Ok(Response::Stale)) {
                        late.push((&mount.point, ": Stale file handle"));
                        continue;
                    }
                    self.stuck.remove(&mount.point);
                    if let Ok(Response::Usage(usage)) = response {
                        found.samples.extend(samples(&mount.point, &usage));
                    }
                }
                // The thread stays blocked, and no new query starts until it returns.
                Err(_) if since.elapsed() >= UNRESPONSIVE_DELAY => late.push((&mount.point, "")),
                Err(_) => {}
            }
        }
        // If none responds, the cause is an overloaded host.
        for (point, cause) in late.into_iter().filter(|_| has_response) {
            if self.stuck.insert(point.clone()) {
                let protocol = protocol_note(&table, point);
                let message =
                    format!("the file system at {point} does not answer{protocol}{cause}");
                let kind = EventKind::FilesystemUnresponsive;
                found.events.push(mount_event(at, kind, &message, point));
            }
        }
        found
    }

    /// Returns whether a mount has always been read-only, like an image whose usage cannot change.
    fn hidden(&self, mount: &Mount) -> bool {
        mount.read_only && !self.writable.contains(&mount.point)
    }

    /// Reports a file system that has become read-only, as after an I/O error.
    fn report_read_only(&mut self, mount: &Mount, at: Timestamp, found: &mut Found) {
        if !mount.read_only {
            self.writable.insert(mount.point.clone());
        } else if self.writable.contains(&mount.point) {
            let message = format!("the file system at {} has become read-only", mount.point);
            let kind = EventKind::FilesystemReadOnly;
            found
                .events
                .push(mount_event(at, kind, &message, &mount.point));
        }
    }
}

/// Names NFS for the topmost mount at a point, so that its playbooks count as this product's.
fn protocol_note(table: &[table::Mount], point: &str) -> &'static str {
    let top = table.iter().rfind(|entry| entry.point == Path::new(point));
    match top.map(|entry| entry.kind.as_str()) {
        Some("nfs" | "nfs4") => " over NFS",
        _ => "",
    }
}

fn mount_event(at: Timestamp, kind: EventKind, message: &str, point: &str) -> Event {
    event(at, kind, None, Level::Critical, message, point).with("mount", point)
}

/// Returns each file system of a `proc_pid_mountinfo(5)` table once: at a point in `watched`, or else
/// at its first writable one. Writable file systems come first.
fn list(table: &[table::Mount], watched: &BTreeSet<String>) -> Vec<Mount> {
    // A later mount at the same point hides the earlier one.
    let top: BTreeMap<_, _> = table.iter().map(|entry| &entry.point).zip(0..).collect();
    let mut visible = Vec::new();
    for (i, entry) in table.iter().enumerate() {
        // A container's root is an overlay. Other overlays belong to this host's containers.
        let is_container = entry.kind == "overlay" && entry.point != Path::new("/");
        let is_pseudo = PSEUDO.contains(&&*entry.kind) || proc::is_kernel_path(&entry.point);
        if top.get(&entry.point) == Some(&i) && !is_pseudo && !is_container {
            let mount = Mount {
                point: entry.point.to_string_lossy().into_owned(),
                path: entry.point.clone(),
                read_only: entry.is_read_only(),
            };
            visible.push((&entry.device, mount));
        }
    }
    visible.sort_by_key(|(_, mount)| (!watched.contains(&mount.point), mount.read_only));
    let mut devices = BTreeSet::new();
    visible.retain(|(device, _)| devices.insert(*device));
    visible.into_iter().map(|(_, mount)| mount).collect()
}

/// Computes usage as `df` does, excluding the blocks reserved for root.
fn samples(point: &str, usage: &StatVfs) -> Vec<Sample> {
    let series = |name: &str| SeriesKey::new(format!("system.{name}")).with("mount", point);
    let block_bytes = match usage.f_frsize {
        0 => usage.f_bsize as f64,
        size => size as f64,
    };
    let used = usage.f_blocks.saturating_sub(usage.f_bfree) as f64;
    let free = usage.f_bavail as f64;
    let mut out = Vec::new();
    if used + free > 0.0 {
        let percent = 100.0 * used / (used + free);
        out.push(Sample::percent(series("disk_usage_percent"), percent));
        let free_bytes = Sample::gauge(series("disk_free_bytes"), free * block_bytes);
        out.push(
            free_bytes
                .up_to((used + free) * block_bytes)
                .harm(Harm::Low),
        );
    }
    if usage.f_files > 0 {
        let used = usage.f_files.saturating_sub(usage.f_ffree) as f64;
        let percent = 100.0 * used / usage.f_files as f64;
        out.push(Sample::percent(series("disk_inodes_percent"), percent));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_hung_file_system_is_reported_once_and_does_not_block_the_read() {
        let mut mounts = Mounts::default();
        let root = list(&table::all().unwrap(), &BTreeSet::new())
            .into_iter()
            .find(|m| m.point == "/")
            .map(|m| m.point);
        let Some(root) = root else {
            hale_hostile::skipped("no root file system to be seen here");
            return;
        };
        // A query that never returns simulates a frozen disk.
        let hang = tokio::spawn(std::future::pending::<Response>());
        let since = Instant::now() - UNRESPONSIVE_DELAY;
        mounts.pending.insert(root.clone(), (since, hang));
        let first = mounts.read(Timestamp::from_secs(1)).await;
        assert!(
            first
                .events
                .iter()
                .any(|e| e.message.contains("does not answer"))
        );
        let second = mounts.read(Timestamp::from_secs(2)).await;
        assert!(second.events.is_empty());
        let has_root = |f: &Found| {
            f.samples
                .iter()
                .any(|s| s.series.labels.get("mount") == Some(&root))
        };
        assert!(!has_root(&first) && !has_root(&second));
        if let Some((_, pending)) = mounts.pending.get(&root) {
            pending.abort();
        }
    }

    #[test]
    fn each_visible_file_system_is_listed_once_at_a_writable_point() {
        let table =
            b"1 0 8:1 / / ro - ext4 /dev/a rw\n2 1 8:1 /var /var rw shared:1 - ext4 /dev/a rw\n\
            3 1 8:2 / /mnt rw - xfs /dev/b rw\n4 1 8:3 / /mnt rw - xfs /dev/c rw\n\
            5 1 8:2 / /Backup\\040Disk\xe9 rw - xfs /dev/b rw\n6 1 0:5 / /proc rw - proc proc rw\n";
        let points = |watched: &[&str]| -> Vec<String> {
            let watched = watched.iter().map(|point| (*point).to_owned()).collect();
            list(&table::parse(table), &watched)
                .into_iter()
                .map(|mount| mount.point)
                .collect()
        };
        assert_eq!(points(&[]), ["/var", "/mnt", "/Backup Disk\u{fffd}"]);
        assert_eq!(
            points(&["/"])[0],
            "/",
            "one that turned read-only stays watched"
        );
    }

    #[test]
    fn only_an_nfs_mount_is_named_as_one() {
        let table = table::parse(
            b"1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 0:5 / /mnt rw - autofs systemd-1 rw\n\
            3 2 0:6 / /mnt rw - nfs4 files:/a rw\n",
        );
        assert_eq!(protocol_note(&table, "/mnt"), " over NFS");
        assert_eq!(protocol_note(&table, "/"), "");
    }

    #[test]
    fn a_file_system_that_turns_read_only_is_reported() {
        let mut mounts = Mounts::default();
        let mut found = Found::default();
        let mut mount = Mount {
            point: "/data".into(),
            path: "/data".into(),
            read_only: false,
        };
        mounts.report_read_only(&mount, Timestamp::from_secs(1), &mut found);
        assert!(found.events.is_empty());
        mount.read_only = true;
        mounts.report_read_only(&mount, Timestamp::from_secs(2), &mut found);
        assert_eq!(found.events[0].check_against_kind(), Ok(()));
        assert_eq!(
            found.events[0].message,
            "the file system at /data has become read-only"
        );
        assert!(!mounts.hidden(&mount));
    }
}
