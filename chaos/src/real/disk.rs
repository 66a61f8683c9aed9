//! A file-backed ext4 file system per host, which can fill up, hang, fail and lose unsynced writes.

use super::RealError;
use super::tool::{is_installed, run};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The size of the sparse image, in bytes.
const SIZE: u64 = 2 << 30;
/// A frozen disk is thawed after this time even if the harness has died.
const MAX_FREEZE_SECONDS: u32 = 30;

/// A mounted disk. It is unmounted when dropped.
#[derive(Debug)]
pub(super) struct Disk {
    image: PathBuf,
    mount_point: PathBuf,
    is_frozen: bool,
}

/// A shared mount point for the disks, which is removed on drop.
///
/// It propagates unmounts to other mount namespaces, such as those of `ip netns exec`. They would
/// otherwise keep a disk mounted and prevent a remount.
#[derive(Debug)]
pub(super) struct Shared(PathBuf);

impl Shared {
    /// Turns a directory into a shared mount. If that fails, disks cannot be mounted either.
    pub(super) fn create(dir: &Path) -> Option<Self> {
        let mount_point = text(dir);
        run("mount", &["--bind", &mount_point, &mount_point]).ok()?;
        let this = Self(dir.to_owned());
        run("mount", &["--make-shared", &mount_point]).ok()?;
        Some(this)
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // Unmount lazily, like the disks below it.
        let _ = run("umount", &["-l", &text(&self.0)]);
    }
}

/// The tool that shuts a file system down to simulate a power loss.
const SHUTDOWN: &str = "xfs_io";

impl Disk {
    /// Creates and mounts a disk.
    pub(super) fn create(image: PathBuf, mount_point: PathBuf) -> Result<Self, String> {
        for (program, package) in [
            ("mkfs.ext4", "e2fsprogs"),
            ("mount", "mount"),
            (SHUTDOWN, "xfsprogs"),
        ] {
            if !is_installed(program) {
                return Err(format!("`{program}` is not installed (Debian: {package})"));
            }
        }
        let file = File::create(&image).and_then(|f| f.set_len(SIZE));
        file.map_err(|e| format!("{}: {e}", image.display()))?;
        fs::create_dir_all(&mount_point).map_err(|e| format!("{}: {e}", mount_point.display()))?;
        run("mkfs.ext4", &["-q", "-F", &text(&image)])?;
        let this = Self {
            image,
            mount_point,
            is_frozen: false,
        };
        this.mount("noatime")?;
        Ok(this)
    }

    fn mount(&self, options: &str) -> Result<(), String> {
        let options = format!("loop,{options}");
        let args = ["-o", &options, &text(&self.image), &text(&self.mount_point)];
        // The kernel may still be releasing the previous mount.
        retry(|| run("mount", &args))
    }

    fn unmount(&self) -> Result<(), String> {
        // A host's child process may not have exited yet.
        retry(|| match self.is_mounted() {
            true => run("umount", &[&text(&self.mount_point)]),
            false => Ok(()),
        })
    }

    fn is_mounted(&self) -> bool {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let mount_point = text(&self.mount_point);
        mounts
            .lines()
            .any(|l| l.split(' ').nth(1) == Some(&mount_point))
    }

    fn ballast(&self) -> PathBuf {
        self.mount_point.join("ballast")
    }

    /// Allocates all free space.
    pub(super) fn fill(&self) -> Result<(), String> {
        let with_path = |e: std::io::Error| format!("{}: {e}", self.mount_point.display());
        let file = File::create(self.ballast()).map_err(with_path)?;
        // Halve the allocation size down to one block.
        let (mut end, mut piece) = (0, SIZE / 2);
        while piece >= 4096 {
            let flags = rustix::fs::FallocateFlags::empty();
            match rustix::fs::fallocate(&file, flags, end, piece) {
                Ok(()) => end += piece,
                Err(_) => piece /= 2,
            }
        }
        Ok(())
    }

    /// Blocks all writes until the disk is thawed.
    pub(super) fn freeze(&mut self) -> Result<(), String> {
        let mount_point = text(&self.mount_point);
        // A watchdog thaws the disk in case the harness dies.
        let watchdog = format!("sleep {MAX_FREEZE_SECONDS}; fsfreeze -u \"$0\" 2>/dev/null");
        let mut sh = Command::new("sh");
        sh.args(["-c", &watchdog, &mount_point]);
        sh.stdin(Stdio::null()).stdout(Stdio::null());
        let spawned = sh.stderr(Stdio::null()).spawn();
        spawned.map_err(|e| format!("sh: {e}"))?;
        run("fsfreeze", &["-f", &mount_point])?;
        self.is_frozen = true;
        Ok(())
    }

    /// Discards unsynced writes, and fails every access until the disk is remounted.
    pub(super) fn fail(&self) -> Result<(), String> {
        run(
            SHUTDOWN,
            &["-x", "-c", "shutdown", &text(&self.mount_point)],
        )
    }

    /// Remounts the disk. No file on it may be open.
    pub(super) fn remount(&self, writable: bool) -> Result<(), String> {
        self.unmount()?;
        self.mount(if writable { "noatime" } else { "noatime,ro" })
    }

    /// Reformats the disk.
    pub(super) fn wipe(&self) -> Result<(), String> {
        self.unmount()?;
        run("mkfs.ext4", &["-q", "-F", &text(&self.image)])?;
        self.mount("noatime")
    }

    /// Thaws the disk and frees the space that `fill` took.
    pub(super) fn recover(&mut self) {
        if std::mem::take(&mut self.is_frozen) {
            // The watchdog may have thawed it already.
            let _ = run("fsfreeze", &["-u", &text(&self.mount_point)]);
        }
        let _ = fs::remove_file(self.ballast());
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.recover();
        // Unmount lazily, because a host's child process may still have a file open.
        let _ = run("umount", &["-l", &text(&self.mount_point)]);
    }
}

/// Unmounts the disks that killed runs of the harness left behind.
pub(super) fn sweep() {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    for mount_point in mounts.lines().filter_map(|l| l.split(' ').nth(1)) {
        let pid = mount_point.split("hale-chaos-").nth(1);
        let pid = pid.and_then(|rest| rest.split('/').next()?.parse::<u32>().ok());
        if pid.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
            let _ = run("umount", &["-l", mount_point]);
        }
    }
}

/// Retries an operation for 10 s, and returns the last result.
#[allow(
    clippy::disallowed_methods,
    reason = "the harness has no other work, and the clients run on other threads"
)]
fn retry(mut operation: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    let mut result = operation();
    for _ in 0..100 {
        if result.is_ok() {
            break;
        }
        std::thread::sleep(Duration::from_millis(100));
        result = operation();
    }
    result
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl From<String> for RealError {
    fn from(why: String) -> Self {
        Self::NotReady(why)
    }
}
