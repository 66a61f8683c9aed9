//! Checks that the data directory can be written, has space and survives a reboot.

use super::{Finding, Verdict};
use crate::cli::out::size;
use hale_host::proc::system;
use hale_storage::ballast::{RELEASE_BELOW_BYTES, RESERVE_ABOVE_BYTES};
use rustix::fs::{Access, access};
use rustix::io::Errno;
use std::path::Path;

/// File system types from `linux/magic.h`.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58f6;
const NFS: u32 = 0x6969;
/// A new node creates a few dozen files.
const MIN_FREE_INODES: u64 = 100;
const MOVE: &str = "set `node.data_dir` to a directory on a local disk";

pub(super) fn check(data_dir: &Path) -> Vec<Finding> {
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    // A node creates the directories that are missing.
    let dir = data_dir
        .ancestors()
        .find(|path| path.exists())
        .unwrap_or(&data_dir);
    let findings = [not_writable(dir), not_durable(dir), Some(space(dir))];
    findings.into_iter().flatten().collect()
}

fn not_writable(dir: &Path) -> Option<Finding> {
    let error = match dir.is_dir() {
        true => access(dir, Access::WRITE_OK | Access::EXEC_OK).err()?,
        false => Errno::NOTDIR,
    };
    let fix = match error {
        Errno::ACCESS => {
            "run this as the node's user, usually with sudo, or choose another --data-dir"
        }
        Errno::ROFS => "remount the file system read-write, or choose another --data-dir",
        _ => "choose another --data-dir",
    };
    let message = format!("cannot write to {}: {error}", dir.display());
    Some(Finding::new(Verdict::Failed, message, fix))
}

fn not_durable(dir: &Path) -> Option<Finding> {
    let risk = match system::file_system_type(dir).ok()? {
        TMPFS | RAMFS => "in memory, so a reboot loses the node's key and audit log",
        NFS => "on NFS, so a network fault stops the node from remediating",
        _ => return None,
    };
    Some(Finding::new(
        Verdict::Warning,
        format!("{} is {risk}", dir.display()),
        MOVE,
    ))
}

fn space(dir: &Path) -> Finding {
    let shown = dir.display();
    let disk = match system::file_system(dir) {
        Ok(disk) => disk,
        Err(error) => {
            let message = format!("the free space is unknown: {error}");
            return Finding::new(
                Verdict::Skipped,
                message,
                format!("check it with `df {shown}`"),
            );
        }
    };
    let bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
    let free = format!("{shown} has {} free", size(bytes));
    let fix = format!(
        "free at least {} there, or {MOVE} with more space",
        size(RESERVE_ABOVE_BYTES)
    );
    // A file system that allocates inodes on demand reports a total of 0.
    if disk.f_files > 0 && disk.f_favail < MIN_FREE_INODES {
        let message = format!("{shown} has only {} free inodes", disk.f_favail);
        Finding::new(
            Verdict::Failed,
            message,
            "delete files there; `du --inodes` finds them",
        )
    } else if bytes < RELEASE_BELOW_BYTES {
        Finding::new(
            Verdict::Failed,
            format!("{free}, too little to record runs"),
            fix,
        )
    } else if bytes < RESERVE_ABOVE_BYTES {
        let message = format!("{free}, too little to reserve space for repairing a full disk");
        Finding::new(Verdict::Warning, message, fix)
    } else {
        Finding::ok(free)
    }
}
