//! Disk usage and inodes of each mounted file system. One that hangs (a dead NFS server, a
//! frozen disk) is left alone and never holds up the others.

use crate::sensors::{Found, event};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// How long a round waits for the file systems. A healthy one takes microseconds.
const STAT_TIMEOUT: Duration = Duration::from_millis(500);
/// One that has not answered for so long is told of.
const STUCK: Duration = Duration::from_secs(2);
/// The most file systems told of.
const MAX_MOUNTS: usize = 64;
/// File systems that hold no files of anybody, or that are full by nature.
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

/// The host's file systems.
#[derive(Debug, Default)]
pub(super) struct Mounts {
    asked: BTreeMap<String, (Instant, JoinHandle<Option<Usage>>)>,
    writable: BTreeSet<String>,
    stuck: BTreeSet<String>,
}

/// A file system's answer, in blocks and inodes.
#[derive(Debug)]
struct Usage {
    block_bytes: f64,
    used: u64,
    /// What anybody may still use, root's reserve left out.
    free: u64,
    inodes: u64,
    inodes_free: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Mount {
    point: String,
    /// The mount point, which need not be UTF-8.
    path: PathBuf,
    read_only: bool,
}

impl Mounts {
    /// Asks every file system how full it is, all at once.
    pub(super) async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let table = tokio::task::spawn_blocking(table).await.unwrap_or_default();
        let mut mounts = list(&table, &self.writable);
        let excess = mounts.len().saturating_sub(MAX_MOUNTS);
        found.drops.add("mounts", excess as u64);
        mounts.truncate(MAX_MOUNTS);
        self.asked.retain(|_, (_, asked)| !asked.is_finished());
        let deadline = tokio::time::Instant::now() + STAT_TIMEOUT;
        for mount in &mounts {
            self.tell_read_only(mount, at, &mut found);
            if !self.asked.contains_key(&mount.point) {
                let path = mount.path.clone();
                let ask = tokio::task::spawn_blocking(move || usage(&path));
                let asked = (Instant::now(), ask);
                self.asked.insert(mount.point.clone(), asked);
            }
        }
        let (mut late, mut has_answer) = (vec![], mounts.len() == 1);
        for mount in &mounts {
            if self.hidden(mount) {
                continue;
            }
            let Some((since, asked)) = self.asked.get_mut(&mount.point) else {
                continue;
            };
            let since = *since;
            match tokio::time::timeout_at(deadline, asked).await {
                Ok(answer) => {
                    self.asked.remove(&mount.point);
                    self.stuck.remove(&mount.point);
                    has_answer = true;
                    if let Ok(Some(usage)) = answer {
                        found.samples.extend(samples(&mount.point, &usage));
                    }
                }
                // Its thread waits on; nobody asks again until it has come back.
                Err(_) if since.elapsed() >= STUCK => late.push(&mount.point),
                Err(_) => {}
            }
        }
        // Where none answers the machine is busy, and its file systems are not the cause.
        for point in late.into_iter().filter(|_| has_answer) {
            if self.stuck.insert(point.clone()) {
                let message = format!("the file system at {point} does not answer");
                let kind = EventKind::FilesystemUnresponsive;
                found.events.push(mount_event(at, kind, &message, point));
            }
        }
        found
    }

    /// Read-only from the start: an image, which is as full as it is.
    fn hidden(&self, mount: &Mount) -> bool {
        mount.read_only && !self.writable.contains(&mount.point)
    }

    /// Tells of one that was writable and is no longer: the kernel does that after an I/O error.
    fn tell_read_only(&mut self, mount: &Mount, at: Timestamp, found: &mut Found) {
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

fn mount_event(at: Timestamp, kind: EventKind, message: &str, point: &str) -> Event {
    event(at, kind, None, Level::Critical, message, point).with("mount", point)
}

fn table() -> Vec<u8> {
    std::fs::read("/proc/self/mountinfo").unwrap_or_default()
}

/// Returns each file system of a `proc_pid_mountinfo(5)` table once: at a point in `watched`, or else
/// at its first writable one. Writable file systems come first.
fn list(table: &[u8], watched: &BTreeSet<String>) -> Vec<Mount> {
    let all: Vec<_> = table
        .split(|byte| *byte == b'\n')
        .filter_map(parse)
        .collect();
    // A later mount at the same point hides the earlier one.
    let top: BTreeMap<_, _> = all
        .iter()
        .enumerate()
        .map(|(i, (.., m))| (&m.path, i))
        .collect();
    let rank = |mount: &Mount| (!watched.contains(&mount.point), mount.read_only);
    let mut visible = Vec::new();
    for (i, (device, kind, mount)) in all.iter().enumerate() {
        // A container's root is an overlay; others are the inside of this host's containers.
        let is_inside = *kind == "overlay" && mount.point != "/";
        let is_kernels = mount.point.starts_with("/sys/") || mount.point.starts_with("/proc/");
        if top.get(&mount.path) == Some(&i) && !PSEUDO.contains(kind) && !is_inside && !is_kernels {
            visible.push((device, mount));
        }
    }
    visible.sort_by_key(|(_, mount)| rank(mount));
    let mut devices = BTreeSet::new();
    visible.retain(|(device, _)| devices.insert(*device));
    visible
        .into_iter()
        .map(|(_, mount)| mount.clone())
        .collect()
}

/// Returns a line's device, file system type and mount.
fn parse(line: &[u8]) -> Option<(&[u8], &str, Mount)> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let separator = fields.iter().position(|field| *field == b"-")?;
    let is_read_only = |options: &[u8]| options.split(|byte| *byte == b',').any(|o| o == b"ro");
    let path = PathBuf::from(OsString::from_vec(unescape(fields.get(4)?)));
    let mount = Mount {
        point: path.to_string_lossy().into_owned(),
        path,
        read_only: is_read_only(fields.get(5)?) || is_read_only(fields.get(separator + 3)?),
    };
    let kind = str::from_utf8(fields.get(separator + 1)?).ok()?;
    Some((fields.get(2)?, kind, mount))
}

/// Decodes the octal escapes with which the kernel writes a space, tab, newline or backslash.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let octal = part.get(..3).and_then(|digits| str::from_utf8(digits).ok());
        match octal.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) => bytes.extend([&[byte], &part[3..]].concat()),
            None => bytes.extend([b"\\", part].concat()),
        }
    }
    bytes
}

fn usage(path: &Path) -> Option<Usage> {
    let stat = rustix::fs::statvfs(path).ok()?;
    let block = if stat.f_frsize > 0 {
        stat.f_frsize
    } else {
        stat.f_bsize
    };
    Some(Usage {
        block_bytes: block as f64,
        used: stat.f_blocks.saturating_sub(stat.f_bfree),
        free: stat.f_bavail,
        inodes: stat.f_files,
        inodes_free: stat.f_ffree,
    })
}

/// Percent as `df` shows them: of what anybody may use.
fn samples(point: &str, usage: &Usage) -> Vec<Sample> {
    let series = |name: &str| SeriesKey::new(format!("system.{name}")).with("mount", point);
    let (used, free) = (usage.used as f64, usage.free as f64);
    let mut out = Vec::new();
    if used + free > 0.0 {
        let percent = 100.0 * used / (used + free);
        out.push(Sample::percent(series("disk_usage_percent"), percent));
        let free_bytes = Sample::gauge(series("disk_free_bytes"), free * usage.block_bytes);
        out.push(
            free_bytes
                .up_to((used + free) * usage.block_bytes)
                .harm(Harm::Low),
        );
    }
    if usage.inodes > 0 {
        let used = usage.inodes.saturating_sub(usage.inodes_free) as f64;
        let percent = 100.0 * used / usage.inodes as f64;
        out.push(Sample::percent(series("disk_inodes_percent"), percent));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_system_that_hangs_is_told_once_and_holds_up_nobody() {
        let mut mounts = Mounts::default();
        let root = list(&table(), &BTreeSet::new())
            .into_iter()
            .find(|m| m.point == "/")
            .map(|m| m.point);
        let Some(root) = root else {
            hale_hostile::skipped("no root file system to be seen here");
            return;
        };
        // A question that never comes back stands in for a frozen disk.
        let hang = tokio::spawn(std::future::pending::<Option<Usage>>());
        let since = Instant::now() - STUCK;
        mounts.asked.insert(root.clone(), (since, hang));
        let first = mounts.read(Timestamp::from_secs(1)).await;
        assert!(
            first
                .events
                .iter()
                .any(|e| e.message.contains("does not answer"))
        );
        let second = mounts.read(Timestamp::from_secs(2)).await;
        assert!(second.events.is_empty());
        let told = |f: &Found| {
            f.samples
                .iter()
                .any(|s| s.series.labels.get("mount") == Some(&root))
        };
        assert!(!told(&first) && !told(&second));
        if let Some((_, asked)) = mounts.asked.get(&root) {
            asked.abort();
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
            list(table, &watched)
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
    fn a_file_system_that_turns_read_only_is_told() {
        let mut mounts = Mounts::default();
        let mut found = Found::default();
        let mut mount = Mount {
            point: "/data".into(),
            path: "/data".into(),
            read_only: false,
        };
        mounts.tell_read_only(&mount, Timestamp::from_secs(1), &mut found);
        assert!(found.events.is_empty());
        mount.read_only = true;
        mounts.tell_read_only(&mount, Timestamp::from_secs(2), &mut found);
        assert_eq!(found.events[0].check_against_kind(), Ok(()));
        assert_eq!(
            found.events[0].message,
            "the file system at /data has become read-only"
        );
        assert!(!mounts.hidden(&mount));
    }
}
