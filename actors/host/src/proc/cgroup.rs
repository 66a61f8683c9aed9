//! Reads control groups (cgroups(7)).

use super::{ProcessDir, file};
use crate::{Optional, ReadError};

/// Returns the processes directly in a group, such as `/system.slice/cron.service`.
pub fn members(group: &str) -> Result<Vec<i32>, ReadError> {
    let read = |root| file::text(&format!("{root}/{group}/cgroup.procs"));
    let list = match read("/sys/fs/cgroup").optional()? {
        Some(list) => list,
        None => read("/sys/fs/cgroup/systemd")?,
    };
    Ok(list.lines().filter_map(|pid| pid.parse().ok()).collect())
}

impl ProcessDir {
    /// Reads its groups, one `ID:CONTROLLERS:PATH` per line.
    pub(crate) fn cgroup_table(self) -> Result<String, ReadError> {
        file::text(&self.path("cgroup"))
    }

    /// Reads the path of its group in each hierarchy.
    pub fn cgroups(self) -> Result<Vec<String>, ReadError> {
        let path = |line: &str| line.splitn(3, ':').nth(2).map(str::to_owned);
        Ok(self.cgroup_table()?.lines().filter_map(path).collect())
    }

    /// Returns whether its group is frozen (cgroup v2).
    pub fn is_frozen(self) -> Result<bool, ReadError> {
        let table = self.cgroup_table()?;
        let Some(group) = table.lines().find_map(|line| line.strip_prefix("0::")) else {
            return Ok(false);
        };
        let events = file::text(&format!("/sys/fs/cgroup{group}/cgroup.events")).optional()?;
        Ok(events.is_some_and(|events| events.contains("frozen 1")))
    }
}
