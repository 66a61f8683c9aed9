//! Reads the files of one process (proc_pid(5)).

use super::{Descriptor, TICKS_PER_SECOND, file};
use crate::{Optional, ReadError};
use procfs::process::{Io, Limit, LimitValue, Stat, StatFlags, Status};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

/// The longest prefix of a command line that is matched, in bytes.
const MAX_CMDLINE_BYTES: usize = 16 << 10;
/// A lower limit leaves no descriptor beside the standard streams, so it is a sandbox and no
/// shortage. sshd sets 1 for each connection until its client has authenticated.
const MIN_OPEN_FILES_LIMIT: u64 = 4;

/// A process at one time (proc_pid_stat(5)).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Process {
    /// Its ID.
    pub pid: i32,
    /// The ID of its parent.
    pub parent: i32,
    /// The ID of its session.
    pub session: i32,
    /// The first 15 bytes of its name.
    pub name: String,
    /// Its state, as in ps(1).
    pub state: char,
    /// Whether it is part of the kernel.
    pub is_kernel_thread: bool,
    /// Whether it has a controlling terminal, as an operator's programs do.
    pub has_terminal: bool,
    /// The device number of that terminal, or 0.
    pub terminal_device: u64,
    /// Its nice value.
    pub nice: i64,
    /// The number of its threads.
    pub threads: u64,
    /// Its resident memory.
    pub rss_bytes: u64,
    /// The CPU time that it has used.
    pub cpu_ticks: u64,
    /// The start time since boot. With the PID, it identifies a process until the next boot.
    pub started_ticks: u64,
}

impl Process {
    /// Returns whether this is init, a kernel thread or the node itself.
    pub fn is_protected(&self) -> bool {
        self.pid <= 2 || self.is_kernel_thread || self.pid == std::process::id() as i32
    }

    /// Returns whether it has this name, as far as the kernel keeps it.
    pub fn is_named(&self, name: &str) -> bool {
        self.name.chars().eq(name.chars().take(15))
    }

    /// Returns whether it has not exited.
    pub fn is_running(&self) -> bool {
        !matches!(self.state, 'Z' | 'X')
    }

    /// Returns whether a signal has stopped it.
    pub fn is_suspended(&self) -> bool {
        self.state == 'T'
    }

    /// Returns whether a debugger has stopped it.
    pub fn is_debugged(&self) -> bool {
        self.state == 't'
    }

    /// Returns whether it has neither exited nor been stopped.
    pub fn is_active(&self) -> bool {
        self.is_running() && !self.is_suspended() && !self.is_debugged()
    }

    /// Returns the CPU time that it has used, in milliseconds.
    pub fn cpu_ms(&self) -> u64 {
        milliseconds(self.cpu_ticks)
    }

    /// Returns its start time, measured from boot.
    pub fn start_time(&self) -> Duration {
        Duration::from_millis(milliseconds(self.started_ticks))
    }

    /// Returns how long it has been running.
    pub fn elapsed(&self) -> Duration {
        Duration::try_from_secs_f64(self.age(super::uptime())).unwrap_or_default()
    }

    /// Returns its age in seconds, given the host's [`uptime`](super::uptime).
    pub fn age(&self, uptime: f64) -> f64 {
        uptime - self.start_time().as_secs_f64()
    }
}

fn milliseconds(ticks: u64) -> u64 {
    ticks.saturating_mul(1000) / TICKS_PER_SECOND as u64
}

/// The soft limits of a process; `None` means unlimited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Limits {
    /// `RLIMIT_NOFILE`, unless it is a sandbox's ban on opening any file.
    pub open_files: Option<u64>,
    /// `RLIMIT_NPROC`
    pub processes: Option<u64>,
    /// `RLIMIT_AS`
    pub address_space_bytes: Option<u64>,
    /// `RLIMIT_DATA`
    pub data_bytes: Option<u64>,
}

/// A view of the host in which a container's process differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// The PID namespace.
    Pids,
    /// The network namespace.
    Network,
    /// The root directory.
    Root,
}

/// The directory of a process. Each method returns [`ReadError::Absent`] once the process is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessDir {
    /// `None` is `/proc/self`, which is right even if `/proc` belongs to an outer PID namespace.
    pid: Option<i32>,
}

/// Returns the directory of a process or thread. Nothing is read yet.
pub fn of(pid: i32) -> ProcessDir {
    ProcessDir { pid: Some(pid) }
}

/// Returns the directory of this process.
pub fn own() -> ProcessDir {
    ProcessDir { pid: None }
}

impl ProcessDir {
    pub(super) fn path(self, name: &str) -> String {
        match self.pid {
            Some(pid) => format!("/proc/{pid}/{name}"),
            None => format!("/proc/self/{name}"),
        }
    }

    /// Reads its name, state, parent and times.
    pub fn stat(self) -> Result<Process, ReadError> {
        let stat: Stat = file::parsed(&self.path("stat"))?;
        Ok(Process {
            pid: stat.pid,
            parent: stat.ppid,
            session: stat.session,
            state: stat.state,
            is_kernel_thread: stat.flags & StatFlags::PF_KTHREAD.bits() != 0,
            has_terminal: stat.tty_nr != 0,
            terminal_device: stat.tty_nr.cast_unsigned().into(),
            nice: stat.nice,
            threads: stat.num_threads.try_into().unwrap_or(0),
            rss_bytes: stat.rss.saturating_mul(procfs::page_size()),
            cpu_ticks: stat.utime.saturating_add(stat.stime),
            started_ticks: stat.starttime,
            name: stat.comm,
        })
    }

    /// Reads the status with which it ended, as in wait(2), while its parent has not collected that.
    pub fn wait_status(self) -> Result<Option<i32>, ReadError> {
        let stat: Stat = file::parsed(&self.path("stat"))?;
        Ok(stat.exit_code.filter(|_| stat.state == 'Z'))
    }

    /// Reads only its name, which costs less than [`stat`](Self::stat).
    pub fn name(self) -> Result<String, ReadError> {
        Ok(file::text(&self.path("comm"))?.trim_end().to_owned())
    }

    /// Reads its accounts, capabilities and memory sizes, which are in KiB.
    pub fn status(self) -> Result<Status, ReadError> {
        file::parsed(&self.path("status"))
    }

    /// Returns whether it descends from a login. A kernel without auditing does not record that.
    pub fn has_logged_in(self) -> Result<bool, ReadError> {
        let uid = file::text(&self.path("loginuid")).optional()?;
        Ok(uid.is_some_and(|uid| uid.trim().parse() != Ok(u32::MAX)))
    }

    /// Reads its I/O counters, which include children that have exited.
    pub fn io(self) -> Result<Io, ReadError> {
        self.unless_exited(file::parsed(&self.path("io")))
    }

    /// Reads the list of its mappings (proc_pid_maps(5)).
    pub fn maps(self) -> Result<String, ReadError> {
        file::text(&self.path("maps"))
    }

    /// Reads its memory mappings as text (proc_pid_smaps(5)).
    pub fn smaps(self) -> Result<String, ReadError> {
        file::text(&self.path("smaps"))
    }

    /// Reads its soft limits.
    pub fn limits(self) -> Result<Limits, ReadError> {
        let limits: procfs::process::Limits = file::parsed(&self.path("limits"))?;
        let soft = |limit: Limit| match limit.soft_limit {
            LimitValue::Value(value) => Some(value),
            LimitValue::Unlimited => None,
        };
        Ok(Limits {
            open_files: soft(limits.max_open_files).filter(|limit| *limit >= MIN_OPEN_FILES_LIMIT),
            processes: soft(limits.max_processes),
            address_space_bytes: soft(limits.max_address_space),
            data_bytes: soft(limits.max_data_size),
        })
    }

    /// Reads its program and arguments. A zombie or kernel thread has none.
    pub fn arguments(self) -> Result<Vec<String>, ReadError> {
        self.strings("cmdline")
    }

    /// Reads the start of its command line, joined by spaces.
    pub fn cmdline(self) -> Result<String, ReadError> {
        let mut bytes = file::bytes(&self.path("cmdline"))?;
        bytes.truncate(MAX_CMDLINE_BYTES);
        let text = String::from_utf8_lossy(&bytes).replace('\0', " ");
        Ok(text.trim_end().to_owned())
    }

    /// Reads its initial environment as `NAME=value` entries.
    pub fn environment(self) -> Result<Vec<String>, ReadError> {
        self.strings("environ")
    }

    fn strings(self, name: &str) -> Result<Vec<String>, ReadError> {
        let text = file::text(&self.path(name))?;
        let strings = text.trim_end_matches('\0').split_terminator('\0');
        Ok(strings.map(str::to_owned).collect())
    }

    /// Reads the path of its program, which ends with ` (deleted)` if that was replaced.
    pub fn exe(self) -> Result<PathBuf, ReadError> {
        file::link(&self.path("exe"))
    }

    /// Reads its working directory.
    pub fn cwd(self) -> Result<PathBuf, ReadError> {
        file::link(&self.path("cwd"))
    }

    /// Returns a directory as the process sees it, and whether that is empty. No link leads out of its root.
    pub fn directory(self, path: &str) -> std::io::Result<(std::fs::Metadata, bool)> {
        use rustix::fs::{Dir, Mode, OFlags, ResolveFlags, openat2};
        let root = std::fs::File::open(self.path("root"))?;
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        let found = openat2(&root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT)?;
        let mut entries = Dir::read_from(&found)?;
        let is_empty = entries
            .all(|entry| entry.is_ok_and(|entry| [c".", c".."].contains(&entry.file_name())));
        Ok((std::fs::File::from(found).metadata()?, is_empty))
    }

    /// Returns a path that leads to its working directory, even in another mount namespace.
    pub fn cwd_link(self) -> PathBuf {
        self.path("cwd").into()
    }

    /// Returns a path that leads to the file behind a descriptor, even if that was deleted.
    pub fn descriptor_link(self, number: i32) -> PathBuf {
        self.path(&format!("fd/{number}")).into()
    }

    /// Reads one descriptor.
    pub fn descriptor(self, number: i32) -> Result<Descriptor, ReadError> {
        Ok(Descriptor {
            process: self,
            number,
            target: file::link(&self.path(&format!("fd/{number}")))?,
        })
    }

    /// Reads its descriptors.
    pub fn descriptors(self) -> Result<Vec<Descriptor>, ReadError> {
        self.first_descriptors(usize::MAX)
    }

    /// Reads at most `limit` descriptors, in the order of their numbers.
    pub fn first_descriptors(self, limit: usize) -> Result<Vec<Descriptor>, ReadError> {
        let numbers = self.unless_exited(file::numbers(&self.path("fd")))?;
        let read = |number| self.descriptor(number).optional().transpose();
        self.unless_exited(numbers.into_iter().take(limit).filter_map(read).collect())
    }

    /// The kernel denies access to some files of a process that has exited.
    fn unless_exited<T>(self, result: Result<T, ReadError>) -> Result<T, ReadError> {
        match result {
            Err(ReadError::Denied(why)) if !self.stat()?.is_running() => {
                Err(ReadError::Absent(why))
            }
            other => other,
        }
    }

    /// Counts its descriptors.
    pub fn descriptor_count(self) -> Result<u64, ReadError> {
        // Since Linux 6.2 the size of the directory is the count.
        match file::metadata(&self.path("fd"))?.len() {
            0 => Ok(file::numbers(&self.path("fd"))?.len() as u64),
            count => Ok(count),
        }
    }

    /// Reads the IDs of its threads.
    pub fn thread_ids(self) -> Result<Vec<i32>, ReadError> {
        file::numbers(&self.path("task"))
    }

    /// Returns whether it has the same view as this process.
    pub fn shares(self, view: View) -> Result<bool, ReadError> {
        let name = match view {
            View::Pids => "ns/pid",
            View::Network => "ns/net",
            View::Root => "root",
        };
        let identity = |of: Self| file::metadata(&of.path(name)).map(|m| (m.dev(), m.ino()));
        Ok(identity(self)? == identity(own())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsStr;
    use std::io::Read;
    use std::os::unix::ffi::OsStrExt;
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_with_any_name_is_readable_until_it_is_absent() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join(OsStr::from_bytes(b"a) \xff (c:"));
        std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
        let script = "ulimit -Sn 77; echo; read line";
        let mut command = Command::new(program);
        command.args(["-c", script, "", "last"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();

        let process = of(child.id() as i32);
        assert_eq!(process.stat().unwrap().name, "a) \u{fffd} (c:");
        assert_eq!(process.status().unwrap().ppid, std::process::id() as i32);
        assert_eq!(process.arguments().unwrap()[2..], [script, "", "last"]);
        assert_eq!(process.limits().unwrap().open_files, Some(77));
        assert_eq!(process.shares(View::Network), Ok(true));
        assert!(!process.stat().unwrap().is_protected());

        child.wait().unwrap();
        assert_eq!(process.stat().optional(), Ok(None));
        assert_eq!(process.descriptors().optional(), Ok(None));
    }

    #[test]
    fn a_sandbox_has_no_limit_on_open_files_to_run_out_of() {
        let mut command = Command::new("sh");
        command.args(["-c", "ulimit -Sn 1; echo; read line"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        assert_eq!(of(child.id() as i32).limits().unwrap().open_files, None);
        child.wait().unwrap();
    }

    #[test]
    fn init_and_this_process_are_protected() {
        assert!(of(1).stat().unwrap().is_protected() && own().stat().unwrap().is_protected());
    }
}
