//! A gallery host: a container with systemd and a private network. Dropping it destroys it.

use super::stop;
use hale_harness::{Guarded, Scratch};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Allows for a busy machine.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the host's control groups may take to become empty.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
const CGROUPS: &str = "/sys/fs/cgroup";
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The inputs that all hosts share.
#[derive(Debug, Clone)]
pub(crate) struct Parts {
    /// The root file system below the temporary overlay.
    pub(crate) image: PathBuf,
    /// The program under test.
    pub(crate) hale: PathBuf,
    /// Playbooks that override the built-in ones.
    pub(crate) library: Option<PathBuf>,
}

/// A running host.
#[derive(Debug)]
pub(crate) struct Host {
    name: String,
    leader: u32,
    // Dropped before `scratch`, which holds its root directory.
    container: Guarded,
    scratch: Scratch,
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct ProcessOutput {
    /// `None` if a signal terminated it.
    pub(crate) code: Option<i32>,
    /// Standard output and standard error, interleaved.
    pub(crate) output: String,
}

impl ProcessOutput {
    pub(crate) fn success(&self) -> bool {
        self.code == Some(0)
    }
}

impl Host {
    /// Boots a host with a disk of this size and the directory `case` mounted at `/case`.
    pub(crate) fn boot(parts: &Parts, case: &Path, disk: &str) -> Result<Self, String> {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let n = CREATED.fetch_add(1, Ordering::Relaxed);
        let name = format!("hale-gallery-{}x{n}", std::process::id());
        let scratch = Scratch::new();
        fs::create_dir(scratch.path("root")).map_err(|e| e.to_string())?;
        let console = fs::File::create(scratch.path("console")).map_err(|e| e.to_string())?;
        let here = hale_harness::repository().join("tests/gallery/boot");
        let mut command = Command::new(here);
        command
            .arg(&name)
            .arg(&parts.image)
            .arg(disk)
            .arg(scratch.path("root"))
            .arg(case)
            .arg(&parts.hale)
            .args(&parts.library)
            .stdout(console.try_clone().map_err(|e| e.to_string())?)
            .stderr(console);
        let container = Guarded::spawn(&mut command);
        let mut host = Self {
            name,
            leader: 0,
            container,
            scratch,
        };
        host.leader = host.wait_for_leader()?;
        host.wait_for_systemd()?;
        fs::create_dir(host.path("/gallery"))
            .map_err(|e| format!("cannot create /gallery: {e}"))?;
        Ok(host)
    }

    fn wait_for_leader(&mut self) -> Result<u32, String> {
        let mut ended = None;
        let found = stop::wait_for("the container's systemd has started", BOOT_TIMEOUT, || {
            ended = self.container.exit_status();
            if ended.is_some() {
                return Some(None);
            }
            descendants(self.container.pid())
                .into_iter()
                .find(|p| is_systemd(*p))
                .map(Some)
        });
        match found {
            Ok(Some(leader)) => Ok(leader),
            Ok(None) => Err(format!("the container exited\n{}", self.console())),
            Err(why) => Err(format!("{why}\n{}", self.console())),
        }
    }

    fn wait_for_systemd(&self) -> Result<(), String> {
        let ask = ["systemctl", "is-system-running", "--wait"];
        stop::wait_for("the host has booted", BOOT_TIMEOUT, || {
            let state = self.run(&ask, BOOT_TIMEOUT).ok()?;
            ["running", "degraded"]
                .contains(&state.output.trim())
                .then_some(())
        })
    }

    fn console(&self) -> String {
        self.scratch.read("console")
    }

    /// Translates a path in the host to a path on this machine.
    pub(crate) fn path(&self, inside: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{inside}", self.leader))
    }

    /// Returns the last lines of a file in the host.
    pub(crate) fn tail(&self, inside: &str, lines: usize) -> String {
        let text = fs::read(self.path(inside)).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// Returns the command that opens a shell in the host.
    pub(crate) fn enter_command(&self) -> String {
        format!("nsenter --target {} --all", self.leader)
    }

    /// Moves this thread, and the processes that it starts, into the host's network namespace.
    pub(crate) fn join_network(&self) -> Result<(), String> {
        let path = format!("/proc/{}/ns/net", self.leader);
        let space = fs::File::open(&path).map_err(|e| format!("cannot open {path}: {e}"))?;
        let kind = rustix::thread::LinkNameSpaceType::Network;
        rustix::thread::move_into_link_name_space(std::os::fd::AsFd::as_fd(&space), Some(kind))
            .map_err(|e| format!("cannot join {path}: {e}"))
    }

    /// Runs one of the case's scripts. Fails if it does not exit within `timeout`.
    pub(crate) fn script(&self, name: &str, timeout: Duration) -> Result<ProcessOutput, String> {
        self.run(&[&format!("/case/{name}")], timeout)
    }

    /// Runs a program in the host.
    pub(crate) fn run(&self, argv: &[&str], timeout: Duration) -> Result<ProcessOutput, String> {
        static RUN: AtomicUsize = AtomicUsize::new(0);
        let file = format!("output-{}", RUN.fetch_add(1, Ordering::Relaxed));
        // A file, not a pipe: a background process may keep the output open.
        let out = fs::File::create(self.scratch.path(&file)).map_err(|e| e.to_string())?;
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.leader.to_string(), "--all", "--wd"])
            .args(["timeout", "--kill-after=5", &timeout.as_secs().to_string()])
            .args(argv)
            .env_clear()
            .envs([
                ("PATH", PATH),
                ("HOME", "/root"),
                ("LANG", "C.UTF-8"),
                ("NO_COLOR", "1"),
            ])
            .stdout(out.try_clone().map_err(|e| e.to_string())?)
            .stderr(out)
            .stdin(Stdio::null());
        let mut process = Guarded::spawn(&mut command);
        let (what, started) = (format!("{} has exited", argv[0]), std::time::Instant::now());
        let ended = stop::wait_for(&what, timeout + Duration::from_secs(10), || {
            process.exit_status()
        });
        let output = self.scratch.read(&file);
        fs::remove_file(self.scratch.path(&file)).ok();
        match ended {
            // A script's own `timeout` exits with the same code.
            Ok(status) if status.code() == Some(124) && started.elapsed() >= timeout => {
                Err(format!(
                    "{} timed out after {} s\n{output}",
                    argv[0],
                    timeout.as_secs()
                ))
            }
            Ok(status) => Ok(ProcessOutput {
                code: status.code(),
                output,
            }),
            Err(why) => Err(format!("{why}\n{output}")),
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // This also kills every process in its PID namespace.
        self.container.kill();
        let until = std::time::Instant::now() + CLEANUP_TIMEOUT;
        while !remove_groups(&self.name) && std::time::Instant::now() < until {
            hale_harness::pause(Duration::from_millis(20));
        }
    }
}

/// Returns the descendants of a process.
fn descendants(pid: u32) -> Vec<u32> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
    let children = children.unwrap_or_default();
    let mut all = vec![];
    for child in children.split_whitespace().filter_map(|c| c.parse().ok()) {
        all.push(child);
        all.extend(descendants(child));
    }
    all
}

fn is_systemd(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|c| c.trim() == "systemd")
}

/// Returns the parent of the hosts' control groups in each hierarchy.
fn groups() -> Vec<PathBuf> {
    let below = fs::read_dir(CGROUPS)
        .into_iter()
        .flatten()
        .flatten()
        .map(|e| e.path());
    let trees = below.chain([PathBuf::from(CGROUPS)]);
    trees
        .map(|t| t.join("hale-gallery"))
        .filter(|g| g.is_dir())
        .collect()
}

/// Removes a host's control groups and returns whether none is left.
fn remove_groups(name: &str) -> bool {
    let mut all_gone = true;
    for group in groups() {
        remove_group(&group.join(name));
        all_gone &= !group.join(name).exists();
        // Succeeds only for the last host.
        fs::remove_dir(&group).ok();
    }
    all_gone
}

fn remove_group(group: &Path) {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.path().is_dir() {
            remove_group(&entry.path());
        }
    }
    fs::remove_dir(group).ok();
}

/// Removes the control groups left by a runner that was killed.
pub(crate) fn sweep() {
    for group in groups() {
        for entry in fs::read_dir(&group).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let pid = name
                .strip_prefix("hale-gallery-")
                .and_then(|n| n.split('x').next());
            if pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
                remove_groups(&name);
            }
        }
    }
}
