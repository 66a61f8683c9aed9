//! Reads the sockets of another network namespace, such as a container's.

use super::{View, file};
use crate::ReadError;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;

/// A network namespace. The default is that of this process.
#[derive(Debug, Clone, Copy, Default)]
pub struct Network {
    /// Its inode, or 0 for that of this process.
    pub id: u64,
    /// One of its processes.
    pid: i32,
}

impl Network {
    /// Returns the namespace of a process.
    pub fn of(pid: i32) -> Result<Self, ReadError> {
        if super::of(pid).shares(View::Network)? {
            return Ok(Self::default());
        }
        let id = file::metadata(&format!("/proc/{pid}/ns/net"))?.ino();
        Ok(Self { id, pid })
    }

    /// Returns whether it is that of this process.
    pub fn is_own(self) -> bool {
        self.id == 0
    }

    /// Returns the addresses of its UDP sockets that receive from any sender, by inode.
    pub fn unconnected_udp(self) -> Result<HashMap<u64, SocketAddr>, ReadError> {
        super::net::unconnected_udp_of(if self.is_own() {
            super::own()
        } else {
            super::of(self.pid)
        })
    }

    /// Runs `read` in the namespace, on a thread that then ends. A socket that it opens stays there.
    pub fn run<T: Send>(
        self,
        read: impl FnOnce() -> Result<T, ReadError> + Send,
    ) -> Result<T, ReadError> {
        if self.is_own() {
            return read();
        }
        let path = format!("/proc/{}/ns/net", self.pid);
        let failed = |error: std::io::Error| ReadError::io(&path, &error);
        let namespace = std::fs::File::open(&path).map_err(failed)?;

        // The ID of the process may have been used again.
        if namespace.metadata().map_err(failed)?.ino() != self.id {
            return Err(ReadError::Absent(format!("{path} has changed")));
        }
        let enter = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
                .map_err(|errno| failed(errno.into()))?;
            read()
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, enter);
            let result = thread.map_err(failed)?.join();
            result.unwrap_or_else(|_| Err(ReadError::Unreadable(format!("cannot enter {path}"))))
        })
    }
}
