//! Temporary directories and free ports.

use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};

/// A directory that others may enter (PostgreSQL runs as another user), removed when dropped.
#[derive(Debug)]
pub struct Scratch(tempfile::TempDir);

impl Default for Scratch {
    fn default() -> Self {
        Self::new()
    }
}

impl Scratch {
    /// Creates an empty directory.
    pub fn new() -> Self {
        let dir = tempfile::Builder::new()
            .prefix("hale-test-")
            .tempdir()
            .unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        Self(dir)
    }

    /// Returns the directory's path.
    pub fn dir(&self) -> &Path {
        self.0.path()
    }

    /// Returns the path of a file in the directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Like [`Self::path`], as a string for a configuration or a playbook.
    pub fn text_path(&self, name: &str) -> String {
        self.path(name).to_string_lossy().into_owned()
    }

    /// Writes a file, creating its parent directories.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    /// Reads a file. A missing file counts as empty.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Reads the lines of a file. A missing file counts as empty.
    pub fn lines(&self, name: &str) -> Vec<String> {
        self.read(name).lines().map(str::to_owned).collect()
    }

    /// Writes an executable shell script and returns its path.
    pub fn script(&self, name: &str, body: &str) -> String {
        let path = self.write(name, format!("#!/bin/sh\n{body}\n"));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path.to_string_lossy().into_owned()
    }

    /// Writes a self-signed certificate for `localhost` and its key, as `NAME.crt` and `NAME.key`.
    pub fn certificate(&self, name: &str) {
        let args = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN={name} \
             -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE \
             -keyout {name}.key -out {name}.crt"
        );
        let mut openssl = std::process::Command::new("openssl");
        openssl.current_dir(self.dir()).args(args.split(' '));
        super::process::run(&mut openssl, super::scene::WAIT_TIMEOUT).succeeded();
    }
}

const PORTS_PER_PROGRAM: u16 = 400;

/// Returns the first port of a range, and a socket whose name keeps other test programs out of it.
fn claim_port_range() -> (u16, UnixListener) {
    const RANGES: u32 = 50;
    let claim = |n: u32| {
        let first = 12_000 + ((std::process::id() + n) % RANGES) as u16 * PORTS_PER_PROGRAM;
        let name = SocketAddr::from_abstract_name(format!("hale-test-ports-{first}")).ok()?;
        Some((first, UnixListener::bind_addr(&name).ok()?))
    };
    (0..RANGES).find_map(claim).unwrap()
}

/// Returns a loopback port that is free for TCP and UDP. It is below the ephemeral range, so it
/// stays free while its server is down.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    static RANGE: LazyLock<(u16, UnixListener)> = LazyLock::new(claim_port_range);
    loop {
        let port = RANGE.0 + NEXT.fetch_add(1, Ordering::Relaxed) % PORTS_PER_PROGRAM;
        let is_free = TcpListener::bind(("127.0.0.1", port)).is_ok()
            && UdpSocket::bind(("127.0.0.1", port)).is_ok();
        if is_free {
            return port;
        }
    }
}
