//! Injects failures and delays into a running host's system calls with `strace`.

use super::tool::is_installed;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The fault to inject into every sync.
#[derive(Debug, Clone, Copy)]
pub(super) enum Syncs {
    /// The sync is delayed by this much.
    Delay(Duration),
    /// The sync fails with EIO and has no effect.
    Fail,
}

/// An injection that lasts until it is dropped.
#[derive(Debug)]
pub(super) struct Injected {
    strace: Child,
    pid: i32,
}

const DETACH_TIMEOUT: Duration = Duration::from_secs(2);

impl Injected {
    /// Attaches to a process.
    pub(super) fn attach(pid: i32, fault: Syncs) -> Result<Self, String> {
        if !is_installed("strace") {
            return Err("`strace` is not installed (Debian: strace)".into());
        }
        let action = match fault {
            Syncs::Delay(delay) => format!("delay_enter={}", delay.as_micros()),
            Syncs::Fail => "error=EIO".into(),
        };
        let calls = "fsync,fdatasync,sync_file_range,syncfs,msync";
        let mut strace = Command::new("strace");
        strace.args(["-f", "-q", "-p", &pid.to_string(), "-o", "/dev/null"]);
        strace.args(["-e", &format!("trace={calls}")]);
        strace.args(["-e", &format!("inject={calls}:{action}")]);
        strace.stdin(Stdio::null()).stdout(Stdio::null());
        let child = strace.stderr(Stdio::null()).spawn();
        let strace = child.map_err(|e| format!("strace: {e}"))?;
        Ok(Self { strace, pid })
    }
}

impl Drop for Injected {
    #[allow(
        clippy::disallowed_methods,
        reason = "the wait is short, and the clients run on other threads"
    )]
    fn drop(&mut self) {
        use rustix::process::{Pid, Signal, kill_process};
        // On SIGTERM, strace detaches from each thread. If it fails to, the kernel does so when
        // strace exits.
        let _ = kill_process(Pid::from_child(&self.strace), Signal::TERM);
        let start = Instant::now();
        while start.elapsed() < DETACH_TIMEOUT && matches!(self.strace.try_wait(), Ok(None)) {
            std::thread::sleep(Duration::from_millis(20));
        }
        let _ = self.strace.kill();
        let _ = self.strace.wait();
        // Resume any thread that strace left stopped.
        if let Some(pid) = Pid::from_raw(self.pid) {
            let _ = kill_process(pid, Signal::CONT);
        }
    }
}
