//! Limits a host's CPU or memory with a temporary cgroup (version 1).

use std::fs;
use std::path::PathBuf;

/// The mount point of the cgroup v1 controllers.
const ROOT: &str = "/sys/fs/cgroup";

/// A cgroup that contains a process until it is dropped.
#[derive(Debug)]
pub(super) struct Cap {
    dir: PathBuf,
    controller: &'static str,
}

impl Cap {
    /// Limits a process's CPU usage.
    pub(super) fn cpu(pid: i32, millicores: u64) -> Result<Self, String> {
        // The quota is in microseconds per 100 ms period.
        Self::set(pid, "cpu", "cpu.cfs_quota_us", millicores * 100)
    }

    /// Limits a process to `bytes` of additional memory.
    pub(super) fn memory(pid: i32, bytes: u64) -> Result<Self, String> {
        Self::set(pid, "memory", "memory.limit_in_bytes", bytes)
    }

    fn set(pid: i32, controller: &'static str, file: &str, value: u64) -> Result<Self, String> {
        let name = format!("hale-chaos-{}-{pid}", std::process::id());
        let dir = PathBuf::from(ROOT).join(controller).join(name);
        let created = fs::create_dir(&dir);
        created.map_err(|e| format!("cannot create control group {}: {e}", dir.display()))?;
        let this = Self { dir, controller };
        for (file, value) in [(file, value), ("cgroup.procs", pid.unsigned_abs().into())] {
            let path = this.dir.join(file);
            fs::write(&path, value.to_string()).map_err(|e| format!("{}: {e}", path.display()))?;
        }
        Ok(this)
    }
}

impl Drop for Cap {
    fn drop(&mut self) {
        // Move its children out too. A write fails harmlessly if the process has exited.
        let inside = fs::read_to_string(self.dir.join("cgroup.procs")).unwrap_or_default();
        let root = PathBuf::from(ROOT).join(self.controller);
        for pid in inside.lines() {
            let _ = fs::write(root.join("cgroup.procs"), pid);
        }
        let _ = fs::remove_dir(&self.dir);
    }
}
