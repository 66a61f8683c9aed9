//! Finds the systemd unit that exists to run a server.

use crate::discovery::running;
use hale_host::path;
use hale_host::proc::{self, ProcessDir};
use hale_model::products::{self, Product};
use std::path::Path;

/// Programs that start a server and stay as its parent.
const WRAPPERS: [&str; 5] = ["sh", "bash", "dash", "mysqld_safe", "mariadbd-safe"];
const UNIT_DIRECTORY: &str = "/etc/systemd/system";

/// Returns the unit of a server, if it is named after the product or runs nothing else. A server
/// that cron or an SSH session started is in their unit, which Hale must not restart for it.
pub(super) fn of(process: ProcessDir, product: Option<Product>) -> Option<String> {
    let unit = running::unit_of(process).filter(|_| hale_host::systemd::is_booted())?;
    let is_named = products::of_service(&unit).is_some_and(|named| Some(named) == product);
    (is_named || is_alone(process, &unit) == Some(true)).then_some(unit)
}

fn is_alone(process: ProcessDir, unit: &str) -> Option<bool> {
    let mut groups = process.cgroups().ok()?.into_iter();
    let group = groups.find(|group| group.ends_with(unit))?;
    let members = proc::cgroup::members(&group).ok()?.into_iter();
    let mut members = members.filter_map(|pid| proc::of(pid).stat().ok());
    let process = process.stat().ok()?;
    Some(members.all(|member| {
        let is_wrapper = member.pid == process.parent && WRAPPERS.contains(&member.name.as_str());
        member.pid == process.pid || member.parent == process.pid || is_wrapper
    }))
}

/// Returns whether a unit is started at boot.
pub fn is_enabled(unit: &str) -> bool {
    let mut entries = path::list(UNIT_DIRECTORY).into_iter().flatten();
    entries.any(|entry| {
        let is_wants = entry.to_string_lossy().ends_with(".wants");
        is_wants && path::link_target(entry.join(unit)).is_ok()
    })
}

/// Returns whether a unit is masked.
pub fn is_masked(unit: &str) -> bool {
    let link = path::link_target(Path::new(UNIT_DIRECTORY).join(unit));
    link.is_ok_and(|target| target == Path::new("/dev/null"))
}
