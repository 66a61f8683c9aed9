//! Child processes that are killed on drop, and commands with a timeout.

use std::io::Read;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// A child process that is killed on drop.
#[derive(Debug)]
pub struct Guarded(Child);

impl Guarded {
    /// Starts the process.
    ///
    /// # Panics
    /// If it can't be started.
    #[track_caller]
    pub fn spawn(command: &mut Command) -> Self {
        match command.stdin(Stdio::null()).spawn() {
            Ok(child) => Self(child),
            Err(e) => panic!("{:?} can't be started: {e}", command.get_program()),
        }
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Returns the exit status, if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().unwrap()
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.0);
        // The process may have exited already.
        rustix::process::kill_process(pid, signal).ok();
    }

    /// Kills and reaps the process.
    pub fn kill(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }

    /// Sends SIGTERM and waits. After `timeout`, kills the process and returns `None`.
    pub fn stop(&mut self, timeout: Duration) -> Option<ExitStatus> {
        self.terminate(rustix::process::Signal::TERM, timeout)
    }

    fn terminate(
        &mut self,
        signal: rustix::process::Signal,
        timeout: Duration,
    ) -> Option<ExitStatus> {
        self.signal(signal);
        let started_at = Instant::now();
        while started_at.elapsed() < timeout {
            if let Some(status) = self.exit_status() {
                return Some(status);
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
        self.kill();
        None
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The exit code and output of a program.
#[derive(Debug)]
pub struct ProcessOutput {
    /// The exit code, or `None` if a signal terminated the program.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
    /// The run time.
    pub took: Duration,
}

impl ProcessOutput {
    /// Returns whether the exit code is 0.
    pub fn success(&self) -> bool {
        self.code == Some(0)
    }

    /// Parses the standard output as JSON.
    ///
    /// # Panics
    /// If it is invalid.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        match serde_json::from_str(&self.stdout) {
            Ok(value) => value,
            Err(e) => panic!("the output is not JSON: {e}\n{self}"),
        }
    }

    /// Checks that the program succeeded.
    ///
    /// # Panics
    /// If the exit code is not 0.
    #[track_caller]
    pub fn succeeded(self) -> Self {
        assert!(self.success(), "expected exit code 0\n{self}");
        self
    }
}

impl std::fmt::Display for ProcessOutput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            code,
            stdout,
            stderr,
            took,
        } = self;
        write!(
            f,
            "exit code {code:?} after {took:?}\nstdout: {stdout}\nstderr: {stderr}"
        )
    }
}

/// Runs a program to completion.
///
/// # Panics
/// If it cannot be started or does not exit within `timeout`.
#[track_caller]
pub fn run(command: &mut Command, timeout: Duration) -> ProcessOutput {
    let started_at = Instant::now();
    let mut child = Guarded::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let (out, err) = (
        child.0.stdout.take().unwrap(),
        child.0.stderr.take().unwrap(),
    );
    let read = |mut from: Box<dyn Read + Send>| {
        std::thread::spawn(move || {
            let mut bytes = vec![];
            from.read_to_end(&mut bytes).ok();
            String::from_utf8_lossy(&bytes).into_owned()
        })
    };
    let (out, err) = (read(Box::new(out)), read(Box::new(err)));
    let status = loop {
        if let Some(status) = child.exit_status() {
            break status;
        }
        if started_at.elapsed() > timeout {
            // SIGINT lets the program stop its own children.
            child.terminate(rustix::process::Signal::INT, Duration::from_secs(10));
            let (out, err) = (out.join().unwrap(), err.join().unwrap());
            panic!("{command:?} did not exit within {timeout:?}\nstdout: {out}\nstderr: {err}");
        }
        std::thread::park_timeout(Duration::from_millis(5));
    };
    ProcessOutput {
        code: status.code(),
        stdout: out.join().unwrap(),
        stderr: err.join().unwrap(),
        took: started_at.elapsed(),
    }
}
