//! `facts.disk`: the file system that the target or incident is about.

use super::{Facts, Read};
use hale_host::path::{self, Last};
use hale_host::proc::mounts;
use hale_host::{ReadError, Target, blocking, fstab};
use rustix::fs::StatVfsMountFlags;
use serde::Serialize;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The file system of the target's `path`. Without one, that of the incident's mount or directory,
/// the service's `data_dir` or `log_dir`, or `/`. It always applies.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Disk {
    /// The path that selects the file system. The facts about files describe this path.
    pub path: String,
    /// The mount point.
    pub mount: String,
    /// The used space, as `df` shows it.
    pub used_percent: f64,
    /// The used space.
    pub used_bytes: u64,
    /// The space available to users other than root.
    pub free_bytes: u64,
    /// The used inodes; 0 if the file system has no limit.
    pub inodes_used_percent: f64,
    /// Whether it is mounted read-only.
    pub is_read_only: bool,
    /// Whether the incident is about this file system, or names none.
    pub is_affected: bool,
    /// A mount point at or above `path` that `/etc/fstab` lists, but that is not mounted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_mount: Option<String>,
    #[serde(skip)]
    pub(super) device: u64,
    /// The size of the largest directory that the incident names.
    #[serde(skip)]
    largest_bytes: Option<u64>,
}

impl Disk {
    /// Returns whether `bytes` explain the incident: they are a third of the used space, or half
    /// as much as the largest directory.
    pub(super) fn is_significant(&self, bytes: u64) -> bool {
        let of_largest = self.largest_bytes.map_or(u64::MAX, |largest| largest / 2);
        self.is_affected && bytes > 0 && bytes >= of_largest.min(self.used_bytes / 3)
    }
}

pub(super) async fn read(facts: &Facts) -> Read<Disk> {
    let target = facts.target().clone();
    blocking(move || inspect(&target).map(Some)).await?
}

pub(super) fn inspect(target: &Target) -> Result<Disk, ReadError> {
    let label = |name: &str| target.incident["labels"][name].as_str();
    let choices = [target.text("path"), label("mount"), label("path")];
    let choices = choices
        .into_iter()
        .chain([target.text("data_dir"), target.text("log_dir")]);
    let path = choices
        .flatten()
        .find(|p| p.starts_with('/'))
        .unwrap_or("/");
    let existing = Path::new(path)
        .ancestors()
        .filter_map(|p| path::resolve(p, Last::Follow).ok())
        .find(|found| found.missing_components() == 0);
    let existing = existing.map_or_else(|| "/".into(), |found| found.path());
    let stat = rustix::fs::statvfs(&existing);
    let stat = stat.map_err(|e| ReadError::io(format!("the file system of {path}"), &e.into()))?;
    let device_of = |path: &Path| path.metadata().ok().map(|m| m.dev());
    let device = device_of(&existing);
    let mount = existing
        .ancestors()
        .take_while(|p| device_of(p) == device)
        .last();
    let used = stat.f_blocks.saturating_sub(stat.f_bfree);
    let consumers = target.incident["top_consumers"]
        .as_array()
        .into_iter()
        .flatten();
    let directories = consumers.filter(|c| c["name"].as_str().is_some_and(|n| n.starts_with('/')));
    Ok(Disk {
        path: path.to_owned(),
        mount: mount.unwrap_or(&existing).to_string_lossy().into_owned(),
        used_percent: percent(used, used.saturating_add(stat.f_bavail)),
        used_bytes: used.saturating_mul(stat.f_frsize),
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        inodes_used_percent: percent(stat.f_files.saturating_sub(stat.f_ffree), stat.f_files),
        is_read_only: stat.f_flag.contains(StatVfsMountFlags::RDONLY),
        is_affected: label("mount").is_none_or(|mount| device_of(Path::new(mount)) == device),
        missing_mount: missing_mount(path, &fstab::read(&mounts::all()?)?),
        device: device.unwrap_or_default(),
        largest_bytes: directories
            .filter_map(|c| Some(c["amount"].as_f64()? as u64))
            .max(),
    })
}

fn percent(part: u64, whole: u64) -> f64 {
    (1000.0 * part as f64 / whole.max(1) as f64).round() / 10.0
}

fn missing_mount(path: &str, entries: &[fstab::Entry]) -> Option<String> {
    let real = fstab::without_links(Path::new(path));
    let is_above = |entry: &fstab::Entry| {
        Path::new(path).starts_with(&entry.written) || real.starts_with(&entry.point)
    };
    let missing = entries.iter().find(|e| !e.is_mounted && is_above(e))?;
    Some(missing.written.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_mount_is_missing_if_fstab_expects_it_above_the_path() {
        let fstab = "UUID=1 / ext4 defaults 0 1\n/dev/sdb /srv/my\\040data/ xfs defaults\n\
                     /dev/sr0 /media iso9660 ro,noauto 0 0\n";
        let mounts = mounts::parse(b"1 1 8:1 / / rw - ext4 /dev/sda1 rw");
        let missing = |path| missing_mount(path, &fstab::entries(fstab, &mounts));
        assert_eq!(missing("/srv/my data/a").as_deref(), Some("/srv/my data/"));
        assert_eq!(
            (missing("/srv/my database"), missing("/media/a")),
            (None, None)
        );
    }

    #[test]
    fn an_entry_may_lead_through_a_link_and_have_a_hash_sign_in_its_source() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        std::fs::create_dir_all(root.join("real/data")).unwrap();
        std::os::unix::fs::symlink("real", root.join("link")).unwrap();
        let root = root.display();

        let fstab = format!(
            "s3fs#bucket {root}/link/data fuse _netdev 0 0\r\n  #/dev/sdb {root} ext4 defaults\n"
        );
        let mounted = format!("1 1 8:1 / {root}/real/data rw - fuse s3fs rw");
        for path in ["link/data/a", "real/data/a"].map(|below| format!("{root}/{below}")) {
            let missing = |table: &str| {
                missing_mount(
                    &path,
                    &fstab::entries(&fstab, &mounts::parse(table.as_bytes())),
                )
            };
            assert_eq!(missing(&mounted), None);
            assert_eq!(missing(""), Some(format!("{root}/link/data")));
        }
    }

    #[test]
    fn files_on_another_file_system_do_not_explain_an_incident() {
        let on = |mount: &str| {
            let consumers = json!([{"name": "/data", "amount": 1000.0}]);
            let target = Target {
                settings: json!({"path": "/no/such/path"})
                    .as_object()
                    .unwrap()
                    .clone(),
                incident: json!({"labels": {"mount": mount}, "top_consumers": consumers}),
            };
            inspect(&target).unwrap()
        };
        assert_eq!(on("/").mount, "/");
        assert!(on("/").is_significant(500) && !on("/").is_significant(499));
        assert!(!on("/proc").is_significant(500));
    }
}
