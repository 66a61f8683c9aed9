//! A gallery host: a container or a virtual machine, with systemd and a private network. Dropping it
//! destroys it.

use super::image::Image;
use super::stop;
use hale_harness::{Guarded, Scratch};
use hale_model::Timestamp;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

/// Allows for a busy machine.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the host's control groups may take to become empty.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of a command that only reads or writes a file.
const FILE_TIMEOUT: Duration = Duration::from_secs(30);
/// How many times longer than in a container the runner waits for an emulated machine.
const VM_SLOWDOWN: u32 = 10;
/// The pause before each request to a node in a virtual machine, which polling would otherwise occupy.
const VM_REQUEST_DELAY: Duration = Duration::from_secs(1);
/// The address at which a guest reaches QEMU's loopback interface.
const VM_GATEWAY: &str = "10.0.2.2";
const CGROUPS: &str = "/sys/fs/cgroup";
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The inputs that all hosts share.
#[derive(Debug, Clone)]
pub(crate) struct Parts {
    /// The directory of each image that a case needs, or the reason why it cannot be built.
    pub(crate) images: BTreeMap<Image, Result<PathBuf, String>>,
    /// The program under test.
    pub(crate) hale: PathBuf,
    /// Playbooks that override the built-in ones.
    pub(crate) library: Option<PathBuf>,
}

impl Parts {
    pub(crate) fn image(&self, image: Image) -> Result<PathBuf, String> {
        let built = self.images.get(&image).cloned();
        built.unwrap_or_else(|| Err("the image was not built".into()))
    }
}

/// A running host.
#[derive(Debug)]
pub(crate) struct Host {
    name: String,
    is_vm: bool,
    /// The container's systemd, or QEMU.
    leader: u32,
    // Dropped before `scratch`, which holds its root directory.
    process: Guarded,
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
    /// Boots a host with the directory `case` mounted at `/case`. `disk` is the size of a container's disk.
    pub(crate) fn boot(
        parts: &Parts,
        image: Image,
        case: &Path,
        disk: &str,
    ) -> Result<Self, String> {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let n = CREATED.fetch_add(1, Ordering::Relaxed);
        let name = format!("hale-gallery-{}x{n}", std::process::id());
        let scratch = Scratch::new();
        fs::create_dir(scratch.path("root")).map_err(|e| e.to_string())?;
        let console = fs::File::create(scratch.path("console")).map_err(|e| e.to_string())?;
        let (is_vm, image) = (image == Image::Vm, parts.image(image)?);
        let mut command = Command::new(script(if is_vm { "vm/boot" } else { "boot" }));
        if is_vm {
            command.arg(image);
        } else {
            command.arg(&name).arg(image).arg(disk);
        }
        command
            .arg(scratch.path("root"))
            .arg(case)
            .arg(&parts.hale)
            .args(&parts.library)
            .stdout(console.try_clone().map_err(|e| e.to_string())?)
            .stderr(console);
        let process = Guarded::spawn(&mut command);
        let mut host = Self {
            name,
            is_vm,
            leader: 0,
            process,
            scratch,
        };
        host.leader = host.wait_until("the host has started", Self::find_leader)?;
        host.wait_until("the host has booted", |host| {
            host.has_booted().then_some(())
        })?;
        host.shell("mkdir /gallery", &[])?;
        Ok(host)
    }

    /// Waits for a stage of the boot. Fails with the console's output.
    fn wait_until<T>(&mut self, what: &str, poll: fn(&Self) -> Option<T>) -> Result<T, String> {
        let found = stop::wait_for(what, self.stretch(BOOT_TIMEOUT), || {
            match self.process.exit_status() {
                Some(_) => Some(Err("the host exited".to_owned())),
                None => poll(self).map(Ok),
            }
        });
        found
            .and_then(|found| found)
            .map_err(|why| format!("{why}\n{}", self.scratch.read("console")))
    }

    fn find_leader(&self) -> Option<u32> {
        if self.is_vm {
            let pid = fs::read_to_string(self.scratch.path("root/pid")).ok()?;
            return pid.trim().parse().ok();
        }
        let all = descendants(self.process.pid());
        all.into_iter().find(|pid| is_systemd(*pid))
    }

    fn has_booted(&self) -> bool {
        let state = self.run(&["systemctl", "is-system-running", "--wait"], BOOT_TIMEOUT);
        state.is_ok_and(|state| ["running", "degraded"].contains(&state.output.trim()))
    }

    /// Returns the real time that the host may need for a period on its own clock.
    pub(crate) fn stretch(&self, time: Duration) -> Duration {
        if self.is_vm { time * VM_SLOWDOWN } else { time }
    }

    /// Returns the time on the host's clock. That of a virtual machine falls behind while it computes.
    pub(crate) fn now(&self) -> Result<Timestamp, String> {
        if !self.is_vm {
            let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            return Ok(Timestamp::from_millis(
                since.map_or(0, |s| s.as_millis() as i64),
            ));
        }
        let millis = self.shell("date +%s%3N", &[])?.trim().parse();
        let millis = millis.map_err(|e| format!("cannot read the host's clock: {e}"))?;
        Ok(Timestamp::from_millis(millis))
    }

    /// Waits for a period on the host's clock.
    pub(crate) fn sleep(&self, time: Duration) -> Result<(), String> {
        let (started, mut left) = (self.now()?, time);
        while !left.is_zero() {
            stop::sleep(left)?;
            left = time.saturating_sub(self.now()?.since(started));
        }
        Ok(())
    }

    /// Returns the pause before each request to the host's node.
    pub(crate) fn request_delay(&self) -> Duration {
        if self.is_vm {
            VM_REQUEST_DELAY
        } else {
            Duration::ZERO
        }
    }

    /// Returns the URL at which the host reaches a server that this thread has started on loopback.
    pub(crate) fn url_of(&self, local: &str) -> String {
        match self.is_vm {
            true => local.replace("127.0.0.1", VM_GATEWAY),
            false => local.to_owned(),
        }
    }

    /// Returns the content of a file in the host.
    pub(crate) fn read(&self, path: &str) -> Result<String, String> {
        self.shell(r#"cat "$1""#, &[path])
    }

    /// Creates a file in the host, with its directory.
    pub(crate) fn write(&self, path: &str, text: &str) -> Result<(), String> {
        let script = r#"mkdir -p "${1%/*}" && printf %s "$2" >"$1""#;
        self.shell(script, &[path, text]).map(drop)
    }

    /// Returns the PID of the container's systemd, or of QEMU, as seen from outside.
    #[allow(dead_code, reason = "only the end-to-end tests signal it")]
    pub(crate) fn leader(&self) -> u32 {
        self.leader
    }

    /// Returns the output of a short script that must succeed.
    fn shell(&self, script: &str, args: &[&str]) -> Result<String, String> {
        let ended = self.run(&[&["sh", "-c", script, "sh"], args].concat(), FILE_TIMEOUT)?;
        match ended.success() {
            true => Ok(ended.output),
            false => Err(format!("`{script}` failed: {}", ended.output.trim())),
        }
    }

    /// Returns the command with which a person runs programs in the host.
    pub(crate) fn enter_command(&self) -> String {
        let (shell, root) = (script("vm/shell"), self.scratch.path("root"));
        match self.is_vm {
            true => format!("{} {} 'COMMAND'", shell.display(), root.display()),
            false => format!("nsenter --target {} --all", self.leader),
        }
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
        let seconds = timeout.as_secs().to_string();
        let mut command = self.command(&[&["timeout", "--kill-after=5", &seconds], argv].concat());
        command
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
        let limit = self.stretch(timeout + Duration::from_secs(10));
        let ended = stop::wait_for(&what, limit, || process.exit_status());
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

    fn command(&self, argv: &[&str]) -> Command {
        if self.is_vm {
            let words = argv.iter().map(|word| word.replace('\'', r"'\''"));
            let words: Vec<String> = words.map(|word| format!("'{word}'")).collect();
            let mut command = Command::new(script("vm/shell"));
            command.arg(self.scratch.path("root")).arg(words.join(" "));
            return command;
        }
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.leader.to_string(), "--all", "--wd"])
            .args(argv);
        command
    }
}

fn script(name: &str) -> PathBuf {
    hale_harness::repository().join("tests/gallery").join(name)
}

impl Drop for Host {
    fn drop(&mut self) {
        // This also kills every process in its PID namespace.
        self.process.kill();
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
