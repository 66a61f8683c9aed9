//! Wakes the collection loop when the kernel, systemd or a log file has something to report.
//!
//! A waker only says that there is something to read. If one cannot be set up, its source is polled.

use crate::sensors::Task;
use hale_host::systemd::RUNNING_UNITS;
use rustix::fs::inotify;
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::unix::pipe::Receiver;
use tokio::sync::Notify;

/// The netlink group of link changes, from rtnetlink(7).
const RTMGRP_LINK: u32 = 1;
/// The pause after a wake-up and the most reads in one, which bound the cost of a busy source.
const PAUSE: Duration = Duration::from_millis(250);
const MAX_READS: usize = 256;

/// Watches one file descriptor until it is dropped.
pub struct Waker {
    fd: Arc<Receiver>,
    has_fired: Arc<AtomicBool>,
    _task: Task,
}

impl Waker {
    pub(crate) fn kernel_log(wake: &Arc<Notify>) -> io::Result<Self> {
        let fd = hale_host::proc::kernel_log::open()?.into();
        Self::start(fd, wake)
    }

    pub(crate) fn links(wake: &Arc<Notify>) -> io::Result<Self> {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let fd = rustix::net::socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
        rustix::net::bind(&fd, &SocketAddrNetlink::new(0, RTMGRP_LINK))?;
        Self::start(fd, wake)
    }

    pub(crate) fn units(wake: &Arc<Notify>) -> io::Result<Self> {
        let waker = Self::files(wake)?;
        let changes = inotify::WatchFlags::MOVED_TO | inotify::WatchFlags::DELETE;
        inotify::add_watch(&*waker.fd, RUNNING_UNITS, changes)?;
        Ok(waker)
    }

    /// Returns a waker for the files that [`Self::add_file`] names.
    pub(crate) fn files(wake: &Arc<Notify>) -> io::Result<Self> {
        let flags = inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC;
        Self::start(inotify::init(flags)?, wake)
    }

    /// Watches a file for writes until it is deleted. Repeating the call has no effect.
    pub(crate) fn add_file(&self, path: &Path) {
        if let Err(error) = inotify::add_watch(&*self.fd, path, inotify::WatchFlags::MODIFY) {
            tracing::debug!(%error, path = %path.display(), "cannot watch a log; polling it");
        }
    }

    /// Returns whether the waker has fired since the last call.
    pub(crate) fn take(&self) -> bool {
        self.has_fired.swap(false, Ordering::Relaxed)
    }

    fn start(fd: OwnedFd, wake: &Arc<Notify>) -> io::Result<Self> {
        // A pipe's receiver reads any descriptor that can be polled, and unlike `AsyncFd` it is safe.
        let fd = Arc::new(Receiver::from_owned_fd_unchecked(fd)?);
        let has_fired = Arc::<AtomicBool>::default();
        let task = tokio::spawn(watch(fd.clone(), has_fired.clone(), wake.clone()));
        Ok(Self {
            fd,
            has_fired,
            _task: Task(task),
        })
    }
}

async fn watch(fd: Arc<Receiver>, has_fired: Arc<AtomicBool>, wake: Arc<Notify>) {
    let mut buffer = vec![0; 8192];
    while fd.readable().await.is_ok() {
        // Other errors report an overflow, after which reading goes on.
        let is_empty = |e: io::Error| e.kind() == io::ErrorKind::WouldBlock;
        if (0..MAX_READS).position(|_| fd.try_read(&mut buffer).is_err_and(is_empty)) == Some(0) {
            continue;
        }
        has_fired.store(true, Ordering::Relaxed);
        wake.notify_one();
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_write_to_a_watched_file_wakes_once() {
        let (file, wake) = (tempfile::NamedTempFile::new().unwrap(), Arc::default());
        let waker = Waker::files(&wake).unwrap();
        waker.add_file(file.path());
        for line in ["first", "second"] {
            assert!(!waker.take());
            io::Write::write_all(&mut file.as_file(), line.as_bytes()).unwrap();
            let woken = tokio::time::timeout(Duration::from_secs(30), wake.notified());
            assert!(woken.await.is_ok() && waker.take());
        }
    }
}
