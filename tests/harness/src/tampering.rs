//! Makes a system call of a running process fail, hang or kill it.

use super::scene::WAIT_TIMEOUT;
use super::wait::wait_until;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// An `strace` that tampers with a process until it is dropped.
#[derive(Debug)]
pub struct Tampering(Child);

impl Tampering {
    /// Applies an action of `strace -e inject`, such as `signal=KILL`, to some calls on a path.
    ///
    /// # Panics
    /// If `strace` is missing or cannot attach.
    pub fn start(pid: u32, path: &Path, calls: &str, action: &str) -> Self {
        let mut strace = Command::new("strace");
        strace.args(["-f", "-p", &pid.to_string(), "-P"]).arg(path);
        strace.args([
            format!("--trace={calls}"),
            format!("--inject={calls}:{action}"),
        ]);
        let this = Self(strace.stderr(Stdio::null()).spawn().unwrap());
        wait_until("strace has attached", WAIT_TIMEOUT, || {
            let threads = std::fs::read_dir(format!("/proc/{pid}/task"))
                .unwrap()
                .flatten();
            let mut states =
                threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("status")));
            states.all(|status| !status.contains("TracerPid:\t0\n"))
        });
        this
    }
}

impl Drop for Tampering {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
