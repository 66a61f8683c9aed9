//! Finds the system's unit whose control group contains a process. Everything here blocks.
//!
//! A unit's `ControlGroup` is the system manager's root, then slices, then the unit's name. Only the
//! manager creates those levels. Deeper ones may be delegated to a user or a container, so their
//! names are ignored, as in `sd_pid_get_unit(3)`.

use crate::ReadError;
use crate::proc::{self, ProcessDir};
use std::sync::LazyLock;

/// The system manager's root. It is empty unless this host is a container without a cgroup namespace.
static ROOT: LazyLock<String> =
    LazyLock::new(|| root_of(&proc::of(1).cgroup_table().unwrap_or_default()).to_owned());

impl ProcessDir {
    /// Returns whether it is in a unit. As in systemd, a name without a type is a service.
    pub fn is_in_unit(self, unit: &str) -> Result<bool, ReadError> {
        Ok(!self.units_among(&[unit])?.is_empty())
    }

    /// Returns those of the units that it is in.
    pub(crate) fn units_among<'a>(self, wanted: &[&'a str]) -> Result<Vec<&'a str>, ReadError> {
        let groups = self.cgroup_table()?;
        let contains = |unit: &&str| {
            let is_it = |name: &str| name == *unit || name.strip_suffix(".service") == Some(unit);
            units(&groups, &ROOT).any(is_it)
        };
        Ok(wanted.iter().copied().filter(contains).collect())
    }

    /// Returns the path of its group in systemd's hierarchy.
    pub fn systemd_group(self) -> Result<String, ReadError> {
        Ok(path(&self.cgroup_table()?).unwrap_or("/").to_owned())
    }

    /// Returns whether it is in an instance of a template, whose name ends with `@`.
    pub fn is_instance_of(self, template: &str) -> Result<bool, ReadError> {
        Ok(units(&self.cgroup_table()?, &ROOT).any(|name| name.starts_with(template)))
    }

    /// Returns the system's service that contains it. For a user's own units, that is
    /// `user@UID.service`.
    pub fn unit(self) -> Result<Option<String>, ReadError> {
        let groups = self.cgroup_table()?;
        let service = units(&groups, &ROOT).find(|name| name.ends_with(".service"));
        Ok(service.map(str::to_owned))
    }
}

/// Returns the service that is known to contain a process.
pub fn unit_of(pid: i32) -> Option<String> {
    proc::of(pid).unit().ok()?
}

/// Returns the system's unit that contains a control group, such as a service or a scope.
pub fn unit_of_group(path: &str) -> Option<&str> {
    let unit = units_of_group(path, &ROOT).last();
    unit.filter(|name| matches!(name.rsplit_once('.'), Some((_, kind)) if kind != "slice"))
}

/// Returns the path in systemd's hierarchy, given the text of `/proc/PID/cgroup`.
fn path(groups: &str) -> Option<&str> {
    let in_hierarchy = |name| {
        let mut lines = groups.lines();
        lines.find_map(|line| line.split_once(':')?.1.strip_prefix(name))
    };
    in_hierarchy("name=systemd:").or_else(|| in_hierarchy(":"))
}

pub(super) fn root_of(groups_of_init: &str) -> &str {
    let path = path(groups_of_init).unwrap_or_default();
    path.trim_end_matches("/init.scope").trim_end_matches('/')
}

/// Returns the slices that contain a process, and then its unit.
pub(super) fn units<'a>(groups: &'a str, root: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    units_of_group(path(groups).unwrap_or_default(), root)
}

fn units_of_group<'a>(path: &'a str, root: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let below = path
        .strip_prefix(root)
        .and_then(|path| path.strip_prefix('/'));
    let names = below.unwrap_or_default().split_terminator('/');
    let is_slice = |name: &&str| name.rsplit('.').next() == Some("slice");
    let slices = names.clone().take_while(is_slice).count();
    // systemd prefixes a name that could collide with one of the kernel's files.
    let unescaped = |name: &'a str| name.strip_prefix('_').unwrap_or(name);
    names.take(slices + 1).map(unescaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_levels_that_the_system_manager_created_name_a_unit() {
        let check = |init: &str, groups: &str, expected: &str| {
            let unit = units(groups, root_of(init)).last();
            assert_eq!(unit.unwrap_or_default(), expected, "{groups}");
        };
        for (path, expected) in [
            ("/system.slice/wiki.service", "wiki.service"),
            (
                "/system.slice/system-db.slice/db@a.service/worker",
                "db@a.service",
            ),
            ("/system.slice/_cpu.service", "cpu.service"),
            (
                "/user.slice/user-7.slice/user@7.service/app.slice/wiki.service",
                "user@7.service",
            ),
            (
                "/system.slice/ci.service/system.slice/wiki.service",
                "ci.service",
            ),
            (
                "/system.slice/ci.service/a:name=systemd:/wiki.service",
                "ci.service",
            ),
            (
                "/machine.slice/a.scope/system.slice/wiki.service",
                "a.scope",
            ),
            ("/", ""),
        ] {
            check("0::/init.scope\n", &format!("0::{path}\n"), expected);
        }
        let init = "1:name=systemd:/box/init.scope\n0::/\n";
        check(
            init,
            "2:cpu:/b.service\n1:name=systemd:/box/a.service\n0::/\n",
            "a.service",
        );
        check(init, "1:name=systemd:/box2/a.service\n", "");
        check(
            "0::/system.slice/ci.service\n",
            "0::/system.slice/ci.service\n",
            "",
        );
    }
}
