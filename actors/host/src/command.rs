//! Runs a program without a shell, in its own process group, with a controlled environment and
//! bounded output. A timeout, a stop request or dropping the future kills the whole group.

mod capture;
mod group;
mod search;

use crate::{ReadError, Stop};
use capture::Capture;
use futures_util::future::join;
use group::Group;
use hale_model::ConfigDuration;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::Pid;
pub(crate) use search::find_binary;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::future::pending;
use std::io::{self, Read, Seek, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::process::{ChildStderr, ChildStdout};
use tokio::time::{sleep, timeout};

/// The default search path for programs.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// `LANG` alone is not enough: a unit's variables, or PAM in `sudo` and `runuser`, can replace it.
const FIXED_LOCALE: [(&str, &str); 3] = [
    ("LANG", "C.UTF-8"),
    ("LANGUAGE", "C"),
    ("LC_ALL", "C.UTF-8"),
];
/// The default limit for each of stdout and stderr.
pub const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// Bounds the wait for output after the program has exited: a child may still hold the pipe.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(300);

/// Completes a read for code that is not async.
pub(crate) fn block_on<T: Send>(
    read: impl Future<Output = T> + Send,
) -> Result<T, crate::ReadError> {
    let run = move || -> io::Result<T> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        Ok(builder.enable_all().build()?.block_on(read))
    };
    // The caller's thread may already drive a runtime.
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, run)?;
        let joined = thread.join();
        joined.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
    });
    result.map_err(|e| crate::ReadError::Unreadable(format!("internal error: {e}")))
}

/// Why a program produced no usable result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The argument list or the program name is empty.
    #[error("the command is empty")]
    Empty,
    /// The program could not be started.
    #[error("failed to start `{program}`: {source}")]
    Spawn {
        /// The program.
        program: String,
        /// The cause.
        source: io::Error,
    },
    /// Passing input to the program, or collecting its result, failed.
    #[error("failed to communicate with `{program}`: {source}")]
    Io {
        /// The program.
        program: String,
        /// The cause.
        source: io::Error,
    },
    /// The program exceeded its timeout and was killed.
    #[error("`{program}` timed out after {}", ConfigDuration(*timeout))]
    Timeout {
        /// The program.
        program: String,
        /// The timeout.
        timeout: Duration,
    },
    /// The program did not exit with status 0. See [`Output::checked`].
    #[error("{}", .0.summary())]
    Failed(Box<Output>),
}

impl Error {
    /// Returns what a failed program wrote to standard output. `systemctl show` and `journalctl`
    /// can fail after printing valid results, for example on an invalid name or a damaged file.
    pub fn stdout(&self) -> &str {
        match self {
            Self::Failed(output) => &output.stdout,
            _ => "",
        }
    }
}

/// The result of a program that was started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Output {
    /// The program, as named in the command.
    pub program: String,
    /// The exit status; `None` if a signal terminated the program.
    pub exit: Option<i32>,
    /// The signal that terminated the program.
    pub signal: Option<i32>,
    /// The start of standard output. Invalid UTF-8 is replaced.
    pub stdout: String,
    /// The start of standard error. Invalid UTF-8 is replaced.
    pub stderr: String,
    /// The last lines of standard output and of standard error, each if it is long.
    pub ends: [Option<String>; 2],
    /// The descendants that a stop request could not terminate.
    pub survivors: Vec<i32>,
    /// The bytes of both streams that exceeded the output limit.
    pub dropped_bytes: u64,
    /// Whether a stop request terminated the program.
    pub was_stopped: bool,
}

impl Output {
    /// Returns the output if the program exited with status 0 before any stop request.
    ///
    /// # Errors
    /// [`Error::Failed`] otherwise.
    pub fn checked(self) -> Result<Self, Error> {
        match self.exit {
            Some(0) if !self.was_stopped => Ok(self),
            _ => Err(Error::Failed(Box::new(self))),
        }
    }

    /// Returns how the program ended, with the last line of standard error.
    fn summary(&self) -> String {
        let ending = match (self.was_stopped, self.exit, self.signal) {
            (false, Some(code), _) => format!("exited with status {code}"),
            (false, None, Some(signal)) => format!("was killed by signal {signal}"),
            _ => "was stopped".to_owned(),
        };
        match self.ends[1]
            .as_ref()
            .unwrap_or(&self.stderr)
            .trim_end()
            .lines()
            .next_back()
        {
            Some(line) => format!("`{}` {ending}: {line}", self.program),
            None => format!("`{}` {ending}", self.program),
        }
    }
}

/// The environment and the limits with which programs run.
#[derive(Debug, Clone)]
pub struct Runner {
    env: BTreeMap<String, String>,
    cwd: Option<PathBuf>,
    max_output_bytes: usize,
    timeout: Option<Duration>,
    stop: Option<Stop>,
    /// Whether processes that the program started may outlive its normal exit.
    allows_daemons: bool,
}

/// The locale in which a program runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Locale {
    /// Untranslated text, numbers and dates, for output that Hale parses.
    Fixed,
    /// `LANG` of this process and the variables of a login, for an operator's own command.
    Inherited,
}

impl Locale {
    /// Returns `PATH` and `HOME` of this process, and this locale. `PATH` defaults to [`PATH`].
    pub fn env(self) -> BTreeMap<String, String> {
        let inherited = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
        let mut env = BTreeMap::from([("PATH".to_owned(), PATH.to_owned())]);
        if self == Self::Inherited {
            env.extend(crate::login::login_variables());
        }
        env.extend(["PATH", "LANG", "HOME"].into_iter().filter_map(inherited));
        if self == Self::Fixed {
            env.extend(FIXED_LOCALE.map(|(k, v)| (k.to_owned(), v.to_owned())));
        }
        env
    }
}

/// Returns `PATH` and `HOME` of this process, and the fixed locale.
pub fn inherited_env() -> BTreeMap<String, String> {
    Locale::Fixed.env()
}

/// Replaces this process with its own program, with `argv` and one more environment variable.
/// Returns only on failure.
pub fn execute_self(argv: &[OsString], name: &str, value: &str) -> io::Error {
    let (Some((first, rest)), Ok(program)) = (argv.split_first(), std::env::current_exe()) else {
        return io::Error::other("the program's path is unknown");
    };
    let mut command = Command::new(program);
    command.arg0(first).args(rest).env(name, value).exec()
}

impl Runner {
    /// Returns a runner for sensors and filters. The program gets only a fixed `PATH` and `LANG`.
    /// Its output is read to the end, and then its process group is killed.
    pub fn isolated() -> Self {
        let env = [("PATH", PATH), ("LANG", "C.UTF-8")];
        Self {
            env: env.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
            cwd: None,
            max_output_bytes: MAX_OUTPUT_BYTES,
            timeout: None,
            stop: None,
            allows_daemons: false,
        }
    }

    /// Returns a runner for playbook steps. The program runs in `/` with [`inherited_env`]. A
    /// daemon that it starts keeps running after it has exited normally.
    pub fn inherited() -> Self {
        Self {
            env: inherited_env(),
            cwd: Some("/".into()),
            allows_daemons: true,
            ..Self::isolated()
        }
    }

    /// Replaces the whole environment.
    #[must_use]
    pub fn env(mut self, env: BTreeMap<String, String>) -> Self {
        self.env = env;
        self
    }

    /// Adds a variable to the environment.
    #[must_use]
    pub fn variable(mut self, name: &str, value: String) -> Self {
        self.env.insert(name.into(), value);
        self
    }

    /// Sets the working directory.
    #[must_use]
    pub fn cwd(mut self, cwd: impl Into<PathBuf>) -> Self {
        self.cwd = Some(cwd.into());
        self
    }

    /// Sets how much of each stream is kept. The rest is read, counted and discarded, so that the
    /// program never blocks on a full pipe.
    #[must_use]
    pub fn max_output_bytes(mut self, bytes: usize) -> Self {
        self.max_output_bytes = bytes;
        self
    }

    /// Kills each program's process group after this time.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Terminates each program's process group on this request: SIGTERM, then SIGKILL.
    #[must_use]
    pub fn stop(mut self, stop: Stop) -> Self {
        self.stop = Some(stop);
        self
    }

    /// Runs a program with empty standard input. A non-zero exit status is not an error.
    ///
    /// # Errors
    /// If the program cannot be started or times out.
    pub async fn run(&self, argv: &[impl AsRef<str>]) -> Result<Output, Error> {
        self.execute(argv, Stdio::null(), Stdio::piped()).await
    }

    /// Runs a program that reads `input` from standard input.
    ///
    /// # Errors
    /// Like [`Self::run`], or if the input cannot be buffered.
    pub async fn run_with_input(
        &self,
        argv: &[impl AsRef<str>],
        input: &[u8],
    ) -> Result<Output, Error> {
        let program = program(argv)?;
        let stdin = memory_file(input).map_err(|e| io_error(program, e))?;
        self.execute(argv, stdin.into(), Stdio::piped()).await
    }

    /// Runs a program that reads one file and writes another.
    ///
    /// # Errors
    /// Like [`Self::run`].
    pub async fn run_with_files(
        &self,
        argv: &[impl AsRef<str>],
        stdin: File,
        stdout: File,
    ) -> Result<Output, Error> {
        self.execute(argv, stdin.into(), stdout.into()).await
    }

    /// Runs a program until it exits, and passes its standard output to `sink` as it arrives. The
    /// timeout and the stop request do not apply: drop the future to kill the program.
    ///
    /// # Errors
    /// If the program cannot be started or read.
    pub async fn stream(
        &self,
        argv: &[impl AsRef<str>],
        sink: &mut (dyn FnMut(&[u8]) + Send),
    ) -> Result<Output, Error> {
        let program = program(argv)?;
        let (mut child, _group) = self.spawn(argv, Stdio::null(), Stdio::piped())?;
        let mut stderr = Capture::new(child.stderr.take(), self.max_output_bytes);
        let exited = async {
            if let Some(mut stdout) = child.stdout.take() {
                let mut buffer = vec![0; 8192];
                while let Ok(n @ 1..) = stdout.read(&mut buffer).await {
                    sink(&buffer[..n]);
                }
            }
            child.wait().await
        };
        let status = alongside(exited, stderr.read())
            .await
            .map_err(|e| io_error(program, e))?;
        let _ = timeout(DRAIN_TIMEOUT, stderr.read()).await;
        Ok(Output {
            program: program.to_owned(),
            exit: status.code(),
            signal: status.signal(),
            stderr: stderr.start(),
            ..Output::default()
        })
    }

    /// Passes bytes through a filter such as `gzip` and blocks until it exits. The caller bounds
    /// the work by the size of the input: timeout, stop request and output limit do not apply.
    ///
    /// # Errors
    /// If the program cannot be started or does not exit with status 0.
    pub fn filter_blocking(
        &self,
        argv: &[impl AsRef<str>],
        input: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let program = program(argv)?;
        let mut command = self.command(program, argv);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let spawned = command.stderr(Stdio::null()).spawn();
        let mut child = spawned.map_err(|e| spawn_error(program, e))?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let filtered = std::thread::scope(|scope| {
            let writer = scope.spawn(move || stdin.map_or(Ok(()), |mut to| to.write_all(input)));
            let mut bytes = vec![];
            let read = stdout.map_or(Ok(0), |mut from| from.read_to_end(&mut bytes));
            let written = writer.join().unwrap_or(Ok(()));
            read.and(written).map(|()| bytes)
        });
        let status = child.wait().map_err(|e| io_error(program, e))?;
        let output = Output {
            program: program.to_owned(),
            exit: status.code(),
            signal: status.signal(),
            ..Output::default()
        };
        output.checked()?;
        filtered.map_err(|e| io_error(program, e))
    }

    fn command(&self, program: &str, argv: &[impl AsRef<str>]) -> Command {
        // With a path, std uses posix_spawn. With a bare name it forks, which copies the node's page
        // tables and makes its next write to each page fault.
        let found = (self.env.get("PATH")).and_then(|path| find_binary(program, path));
        let mut command = Command::new(found.unwrap_or_else(|| program.into()));
        command.arg0(program);
        command.args(argv.iter().skip(1).map(AsRef::as_ref));
        command.env_clear().envs(&self.env).process_group(0);
        if let Some(cwd) = &self.cwd {
            command.current_dir(cwd);
        }
        command
    }

    fn spawn(
        &self,
        argv: &[impl AsRef<str>],
        stdin: Stdio,
        stdout: Stdio,
    ) -> Result<(tokio::process::Child, Group), Error> {
        let program = program(argv)?;
        let child = tokio::process::Command::from(self.command(program, argv))
            .stdin(stdin)
            .stdout(stdout)
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|e| spawn_error(program, e))?;
        let group = Group(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        Ok((child, group))
    }

    async fn execute(
        &self,
        argv: &[impl AsRef<str>],
        stdin: Stdio,
        stdout: Stdio,
    ) -> Result<Output, Error> {
        let program = program(argv)?;
        let (mut child, mut group) = self.spawn(argv, stdin, stdout)?;
        let mut stdout = Capture::new(child.stdout.take(), self.max_output_bytes);
        let mut stderr = Capture::new(child.stderr.take(), self.max_output_bytes);
        let exited = async {
            if !self.allows_daemons {
                join(stdout.read(), stderr.read()).await;
            }
            alongside(child.wait(), join(stdout.read(), stderr.read())).await
        };
        let mut survivors = vec![];
        let (status, was_stopped) = tokio::select! {
            status = exited => (status, false),
            timeout = self.timed_out() => {
                let program = program.to_owned();
                return Err(Error::Timeout { program, timeout });
            }
            stop = self.stop_requested() => {
                survivors = alongside(group.terminate(stop), join(stdout.read(), stderr.read())).await;
                (child.wait().await, true)
            }
        };
        let status = status.map_err(|e| io_error(program, e))?;
        if self.allows_daemons {
            group.0 = None;
        }
        drop(group);
        let _ = timeout(DRAIN_TIMEOUT, join(stdout.read(), stderr.read())).await;
        if self.allows_daemons && !was_stopped {
            let out = stdout.pipe.take().map(ChildStdout::into_owned_fd);
            let err = stderr.pipe.take().map(ChildStderr::into_owned_fd);
            for pipe in [out, err].into_iter().flatten() {
                if let Err(error) = pipe.and_then(relay) {
                    tracing::warn!(program, %error, "failed to keep reading a background process's output");
                }
            }
        }
        Ok(Output {
            program: program.to_owned(),
            exit: status.code(),
            signal: status.signal(),
            stdout: stdout.start(),
            stderr: stderr.start(),
            ends: [stdout.end(), stderr.end()],
            dropped_bytes: stdout.dropped_bytes() + stderr.dropped_bytes(),
            survivors,
            was_stopped,
        })
    }

    async fn timed_out(&self) -> Duration {
        let Some(timeout) = self.timeout else {
            return pending().await;
        };
        sleep(timeout).await;
        timeout
    }

    async fn stop_requested(&self) -> Stop {
        let Some(mut stop) = self.stop.clone() else {
            return pending().await;
        };
        stop.requested().await;
        stop
    }
}

/// Returns the result of `work`, and makes progress on `other` until then.
async fn alongside<T>(work: impl Future<Output = T>, other: impl Future) -> T {
    tokio::select! {
        result = work => result,
        (_, never) = join(other, pending()) => never,
    }
}

/// Passes a pipe that a background process still holds to a reader that outlives the node. The
/// process would otherwise die of SIGPIPE. Its output goes to the journal, if there is one.
fn relay(pipe: OwnedFd) -> io::Result<()> {
    let argv = ["sh", "-c", "systemd-cat --identifier=hale-step; exec cat"];
    let mut command =
        tokio::process::Command::from(Runner::isolated().cwd("/").command("sh", &argv));
    command
        .stdin(pipe)
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.spawn().map(drop)
}

fn program(argv: &[impl AsRef<str>]) -> Result<&str, Error> {
    let program = argv.first().map(AsRef::as_ref);
    program.filter(|p| !p.is_empty()).ok_or(Error::Empty)
}

fn spawn_error(program: &str, source: io::Error) -> Error {
    let program = program.to_owned();
    Error::Spawn { program, source }
}

fn io_error(program: &str, source: io::Error) -> Error {
    let program = program.to_owned();
    Error::Io { program, source }
}

/// Returns an in-memory file with the bytes. Unlike a pipe, a file holds all of them at once.
fn memory_file(bytes: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("stdin", MemfdFlags::CLOEXEC)?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}

#[cfg(test)]
mod tests;

/// A missing tool does not show that the object of its query is absent.
impl From<Error> for ReadError {
    fn from(error: Error) -> Self {
        match error {
            Error::Timeout { .. } => Self::TimedOut(error.to_string()),
            _ => Self::Unreadable(error.to_string()),
        }
    }
}
