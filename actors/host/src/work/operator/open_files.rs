//! Finds processes that have a unit's files open.
//!
//! Any manually started program counts. A process that a service or timer started counts if it is a
//! known file tool, or if it started after the unit went down and writes to the unit's data
//! directory, such as a release agent or a repair job. The second rule ignores the main process of
//! a unit, which could be an unrelated server, and sees only its children.

use super::scripts;
use super::unit_paths::UnitPaths;
use crate::actions::process;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Programs that read or rewrite whole directories. They count even if a timer or service started
/// them.
const FILE_TOOLS: &str = " 7z aria2c aws bar borg bsdtar bzip2 cat cp cpio criu curl dd ddrescue dump duplicity \
    gsutil gzip lftp lz4 mbuffer mv nc ncat pax pigz pv rclone rdiff-backup restic rsync s3cmd scp sftp-server \
    sha256sum socat ssh tar tee unzip wget xfsdump xz zip zstd \
    aria_chk innochecksum mariabackup mariadb-backup myisamchk xtrabackup \
    initdb pg_checksums pg_combinebackup pg_filedump pg_resetwal pg_rewind pg_upgrade pgbackrest \
    redis-check-aof redis-check-rdb influx_inspect promtool etcdutl sqlite3 ";

/// Describes what a process does with a unit's files. For a unit that is active without a process,
/// only known file tools count, because its servers may have been started manually.
pub(super) fn activity(pid: i32, line: &str, paths: &UnitPaths) -> Option<String> {
    if line.is_empty() || paths.predates_outage(process::start_time(pid)) {
        return None;
    }
    let is_in_service =
        || process::groups(pid).lines().any(is_in_service) || process::is_started_by_cron(pid);
    let owner = |fd: &Path| fs::metadata(fd).ok().map(|m| m.uid());
    let counts: &dyn Fn(&Path, &Path) -> bool = if is_file_tool(line) {
        &|file, fd| paths.is_data_file(file, owner(fd))
    } else if paths.is_active {
        return None;
    } else if !is_in_service() {
        &|file, fd| paths.is_data_file(file, owner(fd))
    } else if started_after_outage(pid, paths) {
        &|file, fd| paths.is_primary_data(file) && process::is_open_for_writing(fd)
    } else {
        return None;
    };
    let open = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    let mut open = open.filter_map(|fd| Some((fs::read_link(fd.path()).ok()?, fd.path())));
    let (file, _) = open.find(|(file, fd)| counts(file, fd))?;
    Some(format!("has {} open", file.display()))
}

/// Returns whether a process and its parent started after the unit went down. An unrelated server,
/// or the parent of its worker, is older.
fn started_after_outage(pid: i32, paths: &UnitPaths) -> bool {
    process::parent(pid).is_some_and(|parent| {
        parent > 2
            && paths.follows_outage(process::start_time(pid))
            && !paths.predates_outage(process::start_time(parent))
    })
}

/// Returns whether a command line runs a known file tool, directly or through an interpreter.
pub(super) fn is_file_tool(line: &str) -> bool {
    let words = line.split(' ').filter(|word| !word.starts_with('-'));
    let mut programs = words.map(|word| word.rsplit('/').next().unwrap_or_default());
    let is_known =
        |program: &str| !program.is_empty() && FILE_TOOLS.contains(&format!(" {program} "));
    let first = programs.next().unwrap_or_default();
    is_known(first) || scripts::language(first).is_some() && programs.next().is_some_and(is_known)
}

/// User sessions are services too, but their processes were started manually.
fn is_in_service(group: &str) -> bool {
    let mut parts = group.split('/').skip(1);
    parts.any(|part| part.ends_with(".service") && !part.starts_with("user@"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn file_tools_are_distinguished_from_servers() {
        for line in [
            "tar --create --file=- /var/lib/redis",
            "/usr/bin/rsync -a /var/lib/mysql/ backup:/mysql",
            "/usr/bin/python3 -u /usr/bin/borg create ::now /srv",
            "/usr/lib/postgresql/15/bin/pg_checksums --enable",
        ] {
            assert!(is_file_tool(line), "{line}");
        }
        for line in [
            "",
            "/",
            "postgres: checkpointer",
            "python3 /srv/shop.py tar",
            "tar-server",
            "a tar",
        ] {
            assert!(!is_file_tool(line), "{line}");
        }
        assert!(is_in_service("0::/system.slice/cron.service"));
        for group in [
            "0::/",
            "0::/user.slice/user-1000.slice/session-3.scope",
            "0::/user.slice/user-1000.slice/user@1000.service/app.slice/term.scope",
        ] {
            assert!(!is_in_service(group), "{group}");
        }
    }

    #[test]
    fn a_file_that_is_being_copied_is_found_open() {
        // The temporary directory may be under a path whose files never count as data.
        let directory = tempfile::tempdir_in(".").unwrap();
        let its = directory.path().join("shop");
        fs::create_dir(&its).unwrap();
        fs::write(its.join("orders"), "1").unwrap();
        let orders = fs::File::open(its.join("orders")).unwrap();
        let mut copier = Command::new("sleep")
            .arg("60")
            .stdin(orders)
            .spawn()
            .unwrap();
        let activity = |line, unit, shown| {
            let paths = UnitPaths::parse(unit, shown, "");
            activity(copier.id() as i32, line, &paths)
        };
        let copied = activity("cp -a shop /srv", "shop.service", "");
        let others = [
            activity("cp -a shop /srv", "stock.service", ""),
            activity("shopd", "shop.service", "ActiveState=active\n"),
        ];
        copier.kill().unwrap();
        copier.wait().unwrap();
        assert!(copied.is_some_and(|activity| activity.ends_with("shop/orders open")));
        assert_eq!(others, [None, None]);
    }
}
