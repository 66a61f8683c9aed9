//! A `hale` process with its own directory, disk, clock, address and configuration.

use super::RealError;
use super::caps::Cap;
use super::clock::Clock;
use super::disk::Disk;
use super::syscalls::Injected;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// One host.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) name: String,
    /// The first name, which its files keep.
    stem: String,
    /// The configuration that follows the common keys of `[cluster]`.
    settings: String,
    /// The address for both HTTP and QUIC.
    pub(super) addr: SocketAddr,
    pub(super) dir: PathBuf,
    pub(super) namespace: Option<String>,
    pub(super) hale: PathBuf,
    /// The seed addresses and join token, or `None` for the founding host.
    pub(super) join: Option<(Vec<String>, String)>,
    pub(super) disk: Result<Disk, String>,
    needs_remount: bool,
    pub(super) clock: Option<Clock>,
    child: Option<Child>,
    is_stopped: bool,
    /// The active system call fault.
    pub(super) injected: Option<Injected>,
    pub(super) cap: Option<Cap>,
}

impl Host {
    /// Creates a stopped host, with its own disk if possible.
    pub(super) fn create(
        dir: &Path,
        name: String,
        addr: SocketAddr,
        namespace: Option<String>,
        hale: &Path,
        settings: String,
    ) -> Result<Self, RealError> {
        let disk = Disk::create(
            dir.join(format!("{name}.ext4")),
            dir.join(format!("{name}-disk")),
        );
        let host = Self {
            disk,
            clock: Clock::create(dir.join(format!("{name}.clock"))),
            dir: dir.to_owned(),
            namespace,
            hale: hale.to_owned(),
            join: None,
            child: None,
            is_stopped: false,
            needs_remount: false,
            injected: None,
            cap: None,
            stem: name.clone(),
            settings,
            name,
            addr,
        };
        host.configure()?;
        Ok(host)
    }

    fn configure(&self) -> Result<(), RealError> {
        let path = self.file("toml");
        let what = format!("cannot write {}", path.display());
        fs::write(&path, self.configuration()).map_err(RealError::io(what))
    }

    /// Gives the host a name that it has not had before. The node must not be running.
    pub(super) fn rename(&mut self) -> Result<(), RealError> {
        let suffix = self.name.strip_prefix(&format!("{}-", self.stem));
        let generation: u32 = suffix.and_then(|n| n.parse().ok()).unwrap_or(1);
        self.name = format!("{}-{}", self.stem, generation + 1);
        self.configure()
    }

    fn file(&self, kind: &str) -> PathBuf {
        self.dir.join(format!("{}.{kind}", self.stem))
    }

    /// Returns the data directory.
    pub(super) fn data(&self) -> PathBuf {
        self.dir.join(format!("{}-disk", self.stem)).join("data")
    }

    /// Returns the path of the log file.
    pub(super) fn log(&self) -> PathBuf {
        self.file("log")
    }

    fn configuration(&self) -> String {
        let (name, addr, settings) = (&self.name, self.addr, &self.settings);
        let (data, directory) = (self.data(), self.dir.join("playbooks"));
        let disabled = Vec::from_iter(hale_playbooks::built_in_names());
        // Ignore the machine's own metrics, so that they cause no unplanned incidents.
        let quiet = ["system.*", "process.*"]
            .map(|s| format!("[[baseline.overrides]]\nseries = {s:?}\nignore = true\n"))
            .concat();
        format!(
            "[node]\nhost = {name:?}\nenvironment = \"chaos\"\ndata_dir = {data:?}\n\
             listen = \"{addr}\"\n\n[cluster]\nbind = \"{addr}\"\n{settings}\n\
             [telemetry]\ninterval = \"2s\"\n\n[executor]\nlease_ttl = \"3s\"\n\n\
             [playbooks]\ndirectory = {directory:?}\ndisabled = {disabled:?}\n\n{quiet}"
        )
    }

    /// Builds a `hale` command that runs on this host.
    pub(super) fn hale(&self, args: &[&str]) -> Command {
        let mut command = match &self.namespace {
            None => Command::new(&self.hale),
            Some(namespace) => {
                // `ip netns exec` would create a mount namespace that keeps every disk mounted.
                let mut command = Command::new("nsenter");
                command.arg(format!("--net=/run/netns/{namespace}"));
                command.arg(&self.hale);
                command
            }
        };
        // Do not inherit the caller's Hale settings.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("HALE_") {
                command.env_remove(name);
            }
        }
        command.env("HALE_DISCOVER", "false");
        command.env("HALE_TERMINALS", "false");
        command.args(args).arg("--config").arg(self.file("toml"));
        command.stdin(Stdio::null());
        if let Some(clock) = &self.clock {
            clock.apply_to(&mut command);
        }
        command
    }

    /// Starts the node unless it is running.
    pub(super) fn start(&mut self) -> Result<(), RealError> {
        if self.is_running() {
            return Ok(());
        }
        let mut args = vec!["node"];
        if let Some((seeds, token)) = &self.join {
            args = vec!["join"];
            args.extend(seeds.iter().map(String::as_str));
            args.extend(["--token", token]);
        }
        let log = File::options().create(true).append(true).open(self.log());
        let log = log.and_then(|log| Ok((log.try_clone()?, log)));
        let (stdout, stderr) = log.map_err(RealError::io("cannot write the log"))?;
        let spawned = self.hale(&args).stdout(stdout).stderr(stderr).spawn();
        let what = format!("cannot run {}", self.hale.display());
        self.child = Some(spawned.map_err(RealError::io(what))?);
        Ok(())
    }

    pub(super) fn is_running(&mut self) -> bool {
        self.child
            .as_mut()
            .is_some_and(|c| matches!(c.try_wait(), Ok(None)))
    }

    pub(super) fn pid(&self) -> Result<i32, String> {
        let child = self.child.as_ref().ok_or("the host is not running")?;
        i32::try_from(child.id()).map_err(|e| e.to_string())
    }

    pub(super) fn signal(&self, signal: rustix::process::Signal) {
        if let Some(child) = &self.child {
            // The process may have exited already.
            let _ = rustix::process::kill_process(rustix::process::Pid::from_child(child), signal);
        }
    }

    /// Suspends the process until [`Self::clear_faults`].
    pub(super) fn stop(&mut self) {
        self.signal(rustix::process::Signal::STOP);
        self.is_stopped = true;
    }

    pub(super) fn own_disk(&mut self) -> Result<&mut Disk, String> {
        self.disk.as_mut().map_err(|why| why.clone())
    }

    /// Makes every disk access fail, and discards unsynced writes.
    pub(super) fn fail_disk(&mut self) -> Result<(), String> {
        self.own_disk()?.fail()?;
        self.needs_remount = true;
        Ok(())
    }

    /// Restarts the node on a read-only disk.
    pub(super) fn start_read_only(&mut self) -> Result<(), String> {
        self.own_disk()?;
        self.kill();
        self.needs_remount = true;
        self.own_disk()?.remount(false)?;
        self.start().map_err(|e| e.to_string())
    }

    /// Erases the node's data. The node must not be running.
    pub(super) fn erase_data(&mut self) -> Result<(), String> {
        let data = self.data();
        match &mut self.disk {
            Ok(disk) => disk.wipe(),
            Err(_) => fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display())),
        }
    }

    /// Remounts a failed or read-only disk, which requires killing the node.
    pub(super) fn repair_disk(&mut self) -> Result<(), String> {
        if std::mem::take(&mut self.needs_remount) {
            self.kill();
            self.own_disk()?.remount(true)?;
        }
        Ok(())
    }

    /// Ends the faults of the process, its clock and its disk.
    pub(super) fn clear_faults(&mut self) {
        self.injected = None;
        self.cap = None;
        if let Some(clock) = &self.clock {
            // The file is in the harness's own directory, so this is not expected to fail.
            let _ = clock.set(0);
        }
        if let Ok(disk) = &mut self.disk {
            disk.recover();
        }
        if std::mem::take(&mut self.is_stopped) {
            self.signal(rustix::process::Signal::CONT);
        }
    }

    /// Kills the process with SIGKILL.
    pub(super) fn kill(&mut self) {
        // Detach strace first.
        self.injected = None;
        if let Some(mut child) = self.child.take() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
        self.cap = None;
        self.is_stopped = false;
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.clear_faults();
        self.kill();
    }
}
