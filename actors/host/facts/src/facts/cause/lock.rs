//! Decides whether a lock or PID file is stale. Anything in doubt counts as held.

use super::evidence::Evidence;
use super::{Cause, Kind};
use crate::facts::Read;
use hale_host::files::open;
use hale_host::manager::CLOCK_MARGIN;
use hale_host::{Optional, ReadError, Target, account, proc};
use hale_model::pattern::Pattern;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const MAX_BYTES: u64 = 64;
/// NFS, SMB, SMB2, CIFS, Ceph, FUSE, GFS2 and OCFS2 (statfs(2)): another host may hold the lock.
const SHARED_FILE_SYSTEMS: [u32; 8] = [
    0x6969,
    0x517b,
    0xfe53_4d42,
    0xff53_4d42,
    0x00c3_6400,
    0x6573_5546,
    0x0116_1970,
    0x7461_636f,
];

static LOCK_PATH: Pattern = Pattern::new(
    r"([\w./@-]*(?:\w\.(?:pid|lock|lck)|/\.?(?:pid|lock)(?:file)?))(?:[^\w/.-]|\.?$|\. )",
);
static CONTENT: Pattern = Pattern::new(r"^\s*(?:pid\W*)?(\d{1,9})\s*$");

/// Adds the lock's path to a cause, and makes the cause `locked` unless the lock is stale. Returns
/// whether the lock is in place, or `None` if that or its staleness is unknown.
pub(super) fn examine(
    cause: &mut Cause,
    line: &str,
    evidence: &Evidence,
    target: &Target,
) -> Option<bool> {
    let path = path(line, evidence, target)?;
    cause.path = Some(path.to_string_lossy().into_owned());
    let found = match fs::symlink_metadata(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Some(false),
        found => found.ok()?,
    };
    if let Some(why) = objection(&path, &found, evidence) {
        cause.kind = Kind::Locked;
        cause.summary = format!("{} {why}", path.display());
    }
    Some(true)
}

/// Returns the file that the line names, the configured one, or the only one that the service wrote.
fn path(line: &str, evidence: &Evidence, target: &Target) -> Option<PathBuf> {
    let setting =
        |name: &str| Some(evidence.unit.as_ref()?.shown.get(name)).filter(|s| !s.is_empty());
    let name = LOCK_PATH.groups(line).first().copied();
    let named = name.and_then(|name| {
        if name.starts_with('/') {
            return Some(PathBuf::from(name));
        }
        let directory = setting("WorkingDirectory")?.trim_start_matches(['!', '-']);
        Some(Path::new(directory).join(name)).filter(|path| path.exists())
    });
    let lock_file = target
        .text("lock_file")
        .filter(|path| path.starts_with('/'));
    // systemd deletes this file after a failed start, so its absence shows nothing.
    let of_unit = setting("PIDFile").filter(|path| Path::new(path).exists());
    let configured = lock_file.or(target.text("pid_file")).or(of_unit);
    // The absence of another file does not show that the named one is gone.
    let is_named = |path: &PathBuf| name.is_none_or(|name| path.ends_with(name));
    let is_lock = |path: &PathBuf| {
        LOCK_PATH.matches(&path.to_string_lossy()) && hale_host::path::is_file(path)
    };
    let mut learned = super::findings::written_places(evidence)
        .into_iter()
        .filter(is_lock)
        .filter(is_named);
    named
        .or(configured.map(PathBuf::from).filter(is_named))
        .or_else(|| learned.next().filter(|_| learned.next().is_none()))
}

/// Returns why the file may still be in use.
fn objection(path: &Path, found: &Metadata, evidence: &Evidence) -> Option<String> {
    let is_local = |kind| !SHARED_FILE_SYSTEMS.contains(&kind);
    let is_plain = found.is_file() && found.len() <= MAX_BYTES;
    let Some(text) = is_plain
        .then(|| hale_host::path::read_to_string(path).ok())
        .flatten()
    else {
        return Some("is not a plain lock file".into());
    };
    let pid = CONTENT
        .groups(&text)
        .first()
        .and_then(|pid| pid.parse().ok());
    let own = rustix::process::geteuid();
    let user = evidence.unit.as_ref().map(|unit| unit.user.clone());
    let is_services = user.is_none()
        || user == account::name(found.uid())
        || user == Some(found.uid().to_string());
    let why = if pid.is_none() && !text.trim().is_empty() {
        "contains more than a process ID"
    } else if !is_services && (found.uid() != 0 || pid.is_none()) {
        "was created by another user"
    } else if !own.is_root() && own.as_raw() != found.uid() {
        "can be examined only by root"
    } else if !proc::system::file_system_type(path).is_ok_and(is_local) {
        "is on a file system that other hosts share"
    } else {
        let unknown = |error| Some(format!("may be in use: {error}"));
        return use_by_process(found, pid, evidence).unwrap_or_else(unknown);
    };
    Some(why.into())
}

/// Describes how a process may be using a file, which names `pid`.
fn use_by_process(found: &Metadata, pid: Option<i32>, evidence: &Evidence) -> Read<String> {
    let id = (found.dev(), found.ino());
    if open::all()?.iter().any(|handle| handle.id == id) {
        return Ok(Some("is open in a running process".into()));
    }
    let age = found.modified().ok().and_then(|at| at.elapsed().ok());
    let age = age.unwrap_or_default();
    let holder = match pid {
        Some(pid) if may_hold(pid, age, evidence).optional()? == Some(true) => Some(pid),
        _ => other_instance(evidence)?,
    };
    Ok(holder.map(|holder| format!("may belong to process {holder}")))
}

/// Returns whether the process that a file names may have written it. After a crash or a reboot, the
/// kernel gives its ID to an unrelated process.
fn may_hold(pid: i32, file_age: Duration, evidence: &Evidence) -> Result<bool, ReadError> {
    let process = proc::of(pid).stat()?;
    if !process.is_running() {
        return Ok(false);
    }
    let (age, unit) = (process.elapsed(), proc::of(pid).unit()?);
    let cmdline = proc::of(pid).cmdline()?;
    let description = format!("{} {cmdline}", unit.as_deref().unwrap_or_default());
    let is_named = |name: &String| description.contains(name.as_str());
    if evidence.service.names.iter().any(is_named) {
        return Ok(true);
    }
    // The main process of another installed service, which was running well before the file appeared.
    let is_installed = |unit: String| !Path::new("/run/systemd/transient").join(unit).exists();
    let is_daemon = process.parent == 1 && unit.is_some_and(is_installed);
    let is_unrelated = is_daemon && age > file_age + CLOCK_MARGIN;
    Ok(!(is_unrelated || age + CLOCK_MARGIN < file_age))
}

/// Returns a process that the unit has left behind, or that runs its command outside of it.
fn other_instance(evidence: &Evidence) -> Read<i32> {
    let Some(unit) = &evidence.unit else {
        return Ok(None);
    };
    let command = unit.shown.get("ExecStart").split_once("argv[]=");
    let command = command.and_then(|(_, rest)| rest.split(" ; ").next());
    let is_instance = |pid| {
        let process = proc::of(pid);
        let is_match = match (process.is_in_unit(&unit.name)?, command) {
            // A younger process is systemd's next attempt.
            (true, _) => process.stat()?.elapsed() > CLOCK_MARGIN,
            (false, Some(command)) => process.cmdline()?.ends_with(command),
            (false, None) => false,
        };
        Ok(is_match && process.stat()?.is_running())
    };
    Ok(proc::select(is_instance)?.first().copied())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    /// Higher than any `pid_max`.
    const DEAD: &str = "99999999\n";

    fn examined(path: &Path) -> (Kind, Option<bool>) {
        let mut cause = Cause::suspected(Kind::StaleLock);
        let line = format!("A server is already running. Check {}.", path.display());
        let holds = examine(&mut cause, &line, &Evidence::default(), &Target::default());
        assert_eq!(cause.path.as_deref(), path.to_str());
        (cause.kind, holds)
    }

    #[test]
    fn a_lock_is_stale_only_if_no_process_can_hold_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("server.pid");
        assert_eq!(examined(&path), (Kind::StaleLock, Some(false)));
        let with = |content: &str| {
            fs::write(&path, content).unwrap();
            examined(&path).0
        };
        assert_eq!(with(DEAD), Kind::StaleLock);
        assert_eq!(with(""), Kind::StaleLock);
        assert_eq!(with("db-2.example:612"), Kind::Locked);
        assert_eq!(with(&std::process::id().to_string()), Kind::Locked);

        let file = fs::File::open(&path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(
            examined(&path),
            (Kind::StaleLock, Some(true)),
            "the ID was reused"
        );

        let mut holder = std::process::Command::new("sleep")
            .arg("30")
            .stdin(file)
            .spawn()
            .unwrap();
        let held = examined(&path).0;
        holder.kill().and_then(|()| holder.wait()).unwrap();
        assert_eq!(held, Kind::Locked, "it is open");
    }

    #[test]
    fn a_configured_file_stands_in_only_for_a_lock_of_its_name() {
        let mut target = Target::default();
        let configured = "/run/shop/shop.pid";
        target.settings.insert("pid_file".into(), configured.into());
        let found = |line| path(line, &Evidence::default(), &target);
        assert_eq!(found("Pidfile (shop.pid) exists"), Some(configured.into()));
        assert_eq!(found("already running"), Some(configured.into()));
        assert_eq!(found("lock file \"postmaster.pid\" already exists"), None);
    }

    #[test]
    fn a_link_is_never_stale_and_other_files_are_not_locks() {
        let directory = tempfile::tempdir().unwrap();
        let [link, file] = ["a.lock", "b"].map(|name| directory.path().join(name));
        fs::write(&file, DEAD).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert_eq!(examined(&link).0, Kind::Locked);
        for line in [
            "pid file /etc/shadow exists",
            "/srv/a.pid.bak exists",
            "/run/lock/a exists",
        ] {
            assert_eq!(
                path(line, &Evidence::default(), &Target::default()),
                None,
                "{line}"
            );
        }
    }
}
