//! Reads what a process has used so far, its limits, and what its threads wait for.

use super::file;
use crate::{Optional, ReadError};

/// The most threads of one process that are read.
const MAX_THREADS: usize = 4096;

/// Returns `part` as a whole percentage of a limit; 0 without a limit.
pub fn percent(part: u64, limit: Option<u64>) -> u64 {
    let share = part.saturating_mul(100).checked_div(limit.unwrap_or(0));
    share.unwrap_or(0)
}

/// The counters of some processes. Those of I/O include children that have exited.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Counters {
    /// The CPU time in milliseconds.
    pub cpu_ms: u64,
    /// The bytes passed to read(2), write(2) and the like, but not to recv(2) and send(2).
    pub io_bytes: u64,
    /// The bytes read from and written to storage.
    pub disk_bytes: u64,
}

impl Counters {
    /// Sums the counters of these processes. Only root sees the I/O of other users.
    pub fn of(pids: &[i32]) -> Result<Self, ReadError> {
        let mut sum = Self::default();
        for process in super::existing(pids)? {
            sum.cpu_ms += process.cpu_ms();
            if let Some(io) = super::of(process.pid).io().if_visible()? {
                sum.io_bytes += io.rchar + io.wchar;
                sum.disk_bytes += io.read_bytes + io.write_bytes;
            }
        }
        Ok(sum)
    }
}

/// What one process holds, against its limits.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Resources {
    /// The number of threads.
    pub threads: u64,
    /// Resident memory.
    pub rss_bytes: u64,
    /// The larger share of `RLIMIT_AS` and `RLIMIT_DATA` that is in use.
    pub memory_limit_percent: u64,
    /// The number of open descriptors.
    pub open_files: u64,
    /// The soft limit for descriptors.
    pub open_files_limit: Option<u64>,
}

impl Resources {
    /// Reads the resources of a process.
    pub fn of(pid: i32) -> Result<Self, ReadError> {
        let process = super::of(pid);
        let (status, limits) = (process.status()?, process.limits()?);
        let bytes = |kib: Option<u64>| kib.unwrap_or(0).saturating_mul(1024);
        Ok(Self {
            threads: status.threads,
            rss_bytes: bytes(status.vmrss),
            memory_limit_percent: percent(bytes(status.vmsize), limits.address_space_bytes)
                .max(percent(bytes(status.vmdata), limits.data_bytes)),
            open_files: process.descriptor_count().if_visible()?.unwrap_or(0),
            open_files_limit: limits.open_files,
        })
    }
}

/// What a thread is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// It runs, or waits for a CPU or a disk.
    Running,
    /// A signal or a debugger has stopped it.
    Stopped,
    /// It waits for a lock in memory, without a timeout.
    Lock,
    /// It waits for time to pass, a signal, a pipe or a child.
    Sleep,
    /// It waits for input, or for something unknown.
    Input,
}

/// One thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Thread {
    /// What it is doing.
    pub wait: Wait,
    /// How often it has left the CPU.
    pub switches: u64,
}

/// Returns the threads of these processes that have not exited.
pub fn threads(pids: &[i32]) -> Result<Vec<Thread>, ReadError> {
    let all = super::each(pids, |pid| {
        let mut ids = super::of(pid).thread_ids()?;
        ids.truncate(MAX_THREADS);
        super::each(&ids, |id| thread(pid, id))
    })?;
    Ok(all.into_iter().flatten().flatten().collect())
}

fn thread(pid: i32, id: i32) -> Result<Option<Thread>, ReadError> {
    let path = |name: &str| super::of(pid).path(&format!("task/{id}/{name}"));
    let read = |name| {
        file::text(&path(name))
            .if_visible()
            .map(Option::unwrap_or_default)
    };
    let status: super::Status = file::parsed(&path("status"))?;
    let switches = status.voluntary_ctxt_switches.unwrap_or(0)
        + status.nonvoluntary_ctxt_switches.unwrap_or(0);
    let wait = wait_of(&status.state, &read("wchan")?, &read("syscall")?);
    Ok(wait.map(|wait| Thread { wait, switches }))
}

fn wait_of(state: &str, channel: &str, syscall: &str) -> Option<Wait> {
    const SLEEPS: [&str; 8] = [
        "futex",
        "nanosleep",
        "pause",
        "sigsuspend",
        "pipe_",
        "fifo_open",
        "wait_for_partner",
        "do_wait",
    ];
    // The timeout is the fourth argument of futex(2).
    let has_timeout = syscall.split(' ').nth(4).is_some_and(|at| at != "0x0");
    Some(match state.chars().next()? {
        'Z' | 'X' => return None,
        'R' | 'D' => Wait::Running,
        'T' | 't' => Wait::Stopped,
        _ if channel.contains("futex") && !has_timeout => Wait::Lock,
        _ if SLEEPS.iter().any(|name| channel.contains(name)) => Wait::Sleep,
        _ => Wait::Input,
    })
}

/// Returns the IDs of a process's other threads, if each waits without a timeout for a lock that is
/// private to the process, while the main thread only waits on one socket.
pub(crate) fn locked_workers(pid: i32) -> Result<Option<Vec<i32>>, ReadError> {
    let mut ids = super::of(pid).thread_ids()?;
    if ids.len() > MAX_THREADS {
        return Ok(None);
    }
    for id in &ids {
        let call = Call::of(pid, *id)?;
        if !(if *id == pid {
            call.awaits_one_socket()
        } else {
            call.awaits_own_lock()
        }) {
            return Ok(None);
        }
    }
    ids.retain(|id| *id != pid);
    Ok(Some(ids))
}

/// Returns whether every thread of a process waits for such a lock, so that none can release it.
pub fn is_locked(pid: i32) -> Result<bool, ReadError> {
    for id in super::of(pid).thread_ids()? {
        if !Call::of(pid, id)?.awaits_own_lock() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// How all the threads of a process wait, if none of them listens for input or for time to pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standstill {
    /// A thread can go on, or cannot be read.
    None,
    /// It waits for a child, as a wrapper script does.
    ForChild,
    /// The handler of a control signal can end the wait.
    UntilSignal,
    /// Its only thread waits for a lock or a condition, and the handler of another signal can run.
    Alone,
    /// Its threads wait for locks that nothing can release.
    Deadlock,
}

/// Classifies the waits of a process. Only its own code can release a private lock, so from outside,
/// only a signal can.
pub fn standstill(pid: i32) -> Result<Standstill, ReadError> {
    // Bit N-1 stands for signal N: HUP, USR1, USR2, CONT, TSTP, TTIN, TTOU, and those from SIGRTMIN on.
    const CONTROL_SIGNALS: u64 =
        1 | (1 << 9) | (1 << 11) | (1 << 17) | (0b111 << 19) | (u64::MAX << 33);
    // The C library handles signals 32 and 33 for itself; see nptl(7).
    const LIBRARY_SIGNALS: u64 = 0b11 << 31;

    let ids = super::of(pid).thread_ids()?;
    let mut is_controlled = false;
    let mut can_be_woken = false;
    let mut locked = 0;
    for id in ids.iter().take(MAX_THREADS) {
        let Some(call) = Call::of(pid, *id).if_visible()? else {
            return Ok(Standstill::None);
        };
        let waits_in = |names: &[&str]| names.iter().any(|name| call.channel.contains(name));
        if call.awaits_own_lock() {
            locked += 1;
        } else if ids.len() == 1 && waits_in(&["do_wait"]) {
            return Ok(Standstill::ForChild);
        } else if !waits_in(&["pause", "sigsuspend", "sigtimedwait"]) {
            return Ok(Standstill::None);
        }

        let path = super::of(pid).path(&format!("task/{id}/status"));
        let status: super::Status = file::parsed(&path)?;
        let handled = status.sigcgt & !status.sigblk & !LIBRARY_SIGNALS;
        is_controlled |= handled & CONTROL_SIGNALS != 0 || waits_in(&["sigtimedwait"]);
        can_be_woken |= handled != 0;
    }

    Ok(match locked {
        _ if is_controlled => Standstill::UntilSignal,
        0 => Standstill::None,
        1 if can_be_woken => Standstill::Alone,
        _ => Standstill::Deadlock,
    })
}

/// Returns whether a process's main thread sleeps, and it handles a signal that means only what a
/// program makes of it. A worker that such a signal has quieted waits like this.
pub fn sleeps_for_a_signal(pid: i32) -> Result<bool, ReadError> {
    // Bit N-1 stands for signal N: USR1, USR2 and TSTP.
    const USER_SIGNALS: u64 = (1 << 9) | (1 << 11) | (1 << 19);

    let call = Call::of(pid, pid).if_visible()?;
    if !call.is_some_and(|call| call.channel.contains("nanosleep")) {
        return Ok(false);
    }
    let status: super::Status = file::parsed(&super::of(pid).path("status"))?;
    Ok(status.sigcgt & USER_SIGNALS != 0)
}

/// The system call in which a thread waits.
struct Call {
    channel: String,
    syscall: String,
}

impl Call {
    fn of(pid: i32, id: i32) -> Result<Self, ReadError> {
        let read = |name: &str| file::text(&super::of(pid).path(&format!("task/{id}/{name}")));
        Ok(Self {
            channel: read("wchan")?,
            syscall: read("syscall")?,
        })
    }

    fn argument(&self, n: usize) -> Option<u64> {
        u64::from_str_radix(self.syscall.split(' ').nth(n)?.strip_prefix("0x")?, 16).ok()
    }

    /// The second argument of poll(2) counts descriptors; that of epoll_wait(2) is an address.
    fn awaits_one_socket(&self) -> bool {
        self.channel.contains("accept")
            || self.channel.contains("poll") && self.argument(2) == Some(1)
    }

    fn awaits_own_lock(&self) -> bool {
        const FUTEX_PRIVATE_FLAG: u64 = 128;
        let is_private = self
            .argument(2)
            .is_some_and(|op| op & FUTEX_PRIVATE_FLAG != 0);
        self.channel.contains("futex") && is_private && self.argument(4) == Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_is_locked_only_if_no_thread_can_go_on() {
        for (code, expected) in [
            ("lock.acquire()", true),
            ("lock.acquire(timeout=600)", false),
            (
                "threading.Timer(600, lock.release).start(); lock.acquire()",
                false,
            ),
        ] {
            let code = format!("import threading; lock = threading.Lock(); lock.acquire(); {code}");
            let mut child = Command::new("/usr/bin/python3")
                .args(["-c", &code])
                .spawn()
                .unwrap();
            let pid = child.id().cast_signed();
            let waits = |id: &i32| Call::of(pid, *id).unwrap().channel.contains("futex");
            while !crate::proc::of(pid).thread_ids().unwrap().iter().all(waits) {
                std::thread::yield_now();
            }
            let found = is_locked(pid);
            child.kill().unwrap();
            child.wait().unwrap();
            assert_eq!(found, Ok(expected), "{code}");
        }
    }

    #[test]
    fn resources_are_compared_with_the_soft_limits() {
        let mut cat = Command::new("cat");
        let mut cat = cat
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        cat.stdin.as_ref().unwrap().write_all(b"x").unwrap();
        cat.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let pid = cat.id() as i32;
        let size = crate::proc::of(pid).status().unwrap().vmsize.unwrap() * 1024;
        let (current, maximum) = (Some(size * 2), Some(size * 4));
        prlimit(
            Pid::from_raw(pid),
            Resource::As,
            Rlimit { current, maximum },
        )
        .unwrap();
        let used = Resources::of(pid).unwrap();
        assert_eq!((used.threads, used.memory_limit_percent), (1, 50));
        assert_eq!(threads(&[pid]).unwrap().len(), 1);
        cat.wait().unwrap();
        assert_eq!(threads(&[pid]), Ok(vec![]));
    }

    #[test]
    fn only_a_lock_wait_without_a_timeout_can_be_a_deadlock() {
        let wait = |channel, syscall| wait_of("S (sleeping)", channel, syscall).unwrap();
        let untimed = "202 0x2a41c0 0x189 0x0 0x0 0x0 0xffffffff 0x7ffd4b1c 0x7f2a3f16";
        let timed = "202 0x2a41c0 0x89 0x0 0x7ffd4b20 0x0 0xffffffff 0x7ffd4b1c 0x7f2a3f16";
        assert_eq!(wait("futex_wait_queue", untimed), Wait::Lock);
        assert_eq!(wait("futex_wait_queue", timed), Wait::Sleep);
        assert_eq!(wait("hrtimer_nanosleep", ""), Wait::Sleep);
        assert_eq!(wait("ep_poll", ""), Wait::Input);
        assert_eq!(wait("0", ""), Wait::Input);
        assert_eq!(wait_of("Z (zombie)", "", ""), None);
    }
}
