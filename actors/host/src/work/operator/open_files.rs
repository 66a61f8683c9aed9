//! Finds processes that have a unit's files open.
//!
//! Any manually started program counts. A process that a service or timer started counts if it is a
//! known file tool, or if it started after the unit went down and writes to the unit's data
//! directory, such as a release agent or a repair job. The second rule ignores the main process of
//! a unit, which could be an unrelated server, and sees only its children.

use super::scripts;
use super::unit_paths::UnitPaths;
use crate::proc::{self, Process};
use crate::{Optional, ReadError};
use hale_model::products::roles;

/// Describes what a process does with a unit's files. For a unit that is active without a process,
/// only known file tools count, because its servers may have been started manually.
pub(super) fn activity(
    process: &Process,
    line: &str,
    paths: &UnitPaths,
) -> Result<Option<String>, ReadError> {
    let (directory, is_tool) = (proc::of(process.pid), is_file_tool(line));
    if line.is_empty() || paths.predates_outage(process.start_time()) || paths.is_active && !is_tool
    {
        return Ok(None);
    }
    let parent_of = |child: &Process| proc::of(child.parent).stat().ok();
    let mut lineage = std::iter::successors(Some(process.clone()), parent_of);
    let is_automatic = !is_tool
        && (directory
            .cgroups()?
            .iter()
            .any(|group| is_in_service(group))
            || lineage.any(|p| matches!(p.name.as_str(), "cron" | "crond" | "atd")));
    // An unrelated server, or the parent of its worker, is older than the outage.
    let is_recent = |parent: Process| {
        parent.pid > 2
            && paths.follows_outage(process.start_time())
            && !paths.predates_outage(parent.start_time())
    };
    if is_automatic && !parent_of(process).is_some_and(is_recent) {
        return Ok(None);
    }
    // Any host has processes that the node cannot inspect. Only a file tool among them is a doubt.
    let open = match is_tool {
        true => directory.descriptors()?,
        false => directory.descriptors().if_visible()?.unwrap_or_default(),
    };
    for fd in open {
        let counts = match is_automatic {
            true => paths.is_primary_data(&fd.target) && fd.is_writable(),
            false => paths.is_data_file(&fd.target, fd.owner()?),
        };
        if counts {
            return Ok(Some(format!("has {} open", fd.target.display())));
        }
    }
    Ok(None)
}

/// Returns whether a command line runs a known file tool, directly or through an interpreter.
pub(super) fn is_file_tool(line: &str) -> bool {
    let words = line.split(' ').filter(|word| !word.starts_with('-'));
    let mut programs = words.map(|word| word.rsplit('/').next().unwrap_or_default());
    let first = programs.next().unwrap_or_default();
    roles::is_file_tool(first)
        || scripts::language(first).is_some() && programs.next().is_some_and(roles::is_file_tool)
}

/// User sessions are services too, but their processes were started manually.
fn is_in_service(group: &str) -> bool {
    let mut parts = group.split('/').skip(1);
    parts.any(|part| part.ends_with(".service") && !part.starts_with("user@"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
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
        assert!(is_in_service("/system.slice/cron.service"));
        for group in [
            "/",
            "/user.slice/user-1000.slice/session-3.scope",
            "/user.slice/user-1000.slice/user@1000.service/app.slice/term.scope",
        ] {
            assert!(!is_in_service(group), "{group}");
        }
    }

    #[test]
    fn a_file_that_is_being_copied_is_found_open() {
        // The temporary directory may be under a path whose files never count as data.
        let directory = tempfile::tempdir_in(".").unwrap();
        let data = directory.path().join("shop");
        fs::create_dir(&data).unwrap();
        fs::write(data.join("orders"), "1").unwrap();
        let orders = fs::File::open(data.join("orders")).unwrap();
        let mut copier = Command::new("sleep")
            .arg("60")
            .stdin(orders)
            .spawn()
            .unwrap();
        let activity = |line, unit, shown| {
            let paths = UnitPaths::parse(unit, shown);
            let process = proc::of(copier.id() as i32).stat().unwrap();
            activity(&process, line, &paths).unwrap()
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
