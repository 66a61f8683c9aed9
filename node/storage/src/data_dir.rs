//! The data directory and the node's identity in it: the Ed25519 key, the API token and the lock
//! that excludes a second node. Deleting the directory creates a new node.

use hale_model::Keypair;
use hale_model::crypto::CryptoError;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long to wait for the lock. If a node is killed while spawning a command, the child holds the
/// lock between fork and exec, which can take a while on a busy host.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// An empty file that every data directory has, except one that 0.5.0 wrote.
const SAFE_BY_DEFAULT: &str = "safe-by-default";
/// An empty file that a data directory has unless a version without discovery created it.
const DISCOVER_BY_DEFAULT: &str = "discover-by-default";
/// An empty file that a data directory has unless a version without urgency created its data.
const URGENCY_BY_DEFAULT: &str = "urgency-by-default";
/// An empty file that a data directory has unless a version that ranked every playbook created it.
const TESTED_BY_DEFAULT: &str = "tested-by-default";

/// Returns whether a node with this data directory, which need not exist yet, ranks experimental
/// playbooks by default.
pub fn predates_experimental(path: &Path) -> bool {
    !path.join(TESTED_BY_DEFAULT).exists() && path.join("cluster.id").exists()
}

/// Returns whether a node with this data directory, which need not exist yet, sends every anomaly
/// by default.
pub fn predates_urgency(path: &Path) -> bool {
    !path.join(URGENCY_BY_DEFAULT).exists() && path.join("cluster.id").exists()
}

/// Returns whether a node with this data directory, which need not exist yet, discovers servers by
/// default.
pub fn discovers(path: &Path) -> bool {
    path.join(DISCOVER_BY_DEFAULT).exists() || !path.join("cluster.id").exists()
}

/// An error in using the data directory.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum DataDirError {
    #[error("cannot access {path}{}", advice(.source))]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "another node is running in {0}; check it with `hale status`, or choose another --data-dir"
    )]
    InUse(PathBuf),
    #[error(
        "{0} is not a valid node key; restore it from a backup, or move it away to create a new node"
    )]
    BadKey(PathBuf),
    #[error("cannot generate a key")]
    Key(#[source] CryptoError),
}

/// Returns the advice that fits the cause of an error, with its separator.
fn advice(cause: &io::Error) -> &'static str {
    use io::ErrorKind as Kind;
    match cause.kind() {
        Kind::StorageFull | Kind::QuotaExceeded => "; free space or inodes on its file system",
        Kind::ReadOnlyFilesystem => "; make its file system writable, or choose another --data-dir",
        Kind::PermissionDenied => "; choose a directory that you own with --data-dir",
        Kind::NotFound | Kind::NotADirectory | Kind::AlreadyExists => "; check --data-dir",
        _ => "",
    }
}

/// Returns a function that adds the path to an I/O error.
pub fn io_error(path: &Path) -> impl Fn(io::Error) -> DataDirError + '_ {
    move |source| DataDirError::Io {
        path: path.to_owned(),
        source,
    }
}

/// A data directory that this process has locked.
pub struct DataDir {
    path: PathBuf,
    /// Held while the node runs.
    _lock: File,
}

impl DataDir {
    /// Opens and locks the directory, creating it if needed.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(io_error(path))?;
        // Incidents and log lines are private, so an existing directory is restricted too.
        fs::set_permissions(path, fs::Permissions::from_mode(0o700)).map_err(io_error(path))?;
        let lock_path = path.join("lock");
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(&lock_path)
            .map_err(io_error(&lock_path))?;
        let started = Instant::now();
        loop {
            match lock.try_lock() {
                Ok(()) => break,
                Err(fs::TryLockError::WouldBlock) if started.elapsed() < LOCK_TIMEOUT => {
                    std::thread::park_timeout(Duration::from_millis(20));
                }
                Err(fs::TryLockError::WouldBlock) => {
                    return Err(DataDirError::InUse(path.to_owned()));
                }
                Err(fs::TryLockError::Error(e)) => return Err(io_error(&lock_path)(e)),
            }
        }
        let path = path.to_owned();
        let data = Self { path, _lock: lock };
        if !data.join("cluster.id").exists() {
            data.adopt_modes()?;
            write_private(&data.join(DISCOVER_BY_DEFAULT), b"")?;
            write_private(&data.join(URGENCY_BY_DEFAULT), b"")?;
            write_private(&data.join(TESTED_BY_DEFAULT), b"")?;
        }
        Ok(data)
    }

    /// Returns whether 0.5.0 wrote the directory and no mode has been set since.
    pub fn predates_modes(&self) -> bool {
        !self.join(SAFE_BY_DEFAULT).exists()
    }

    /// Makes `safe` the directory's default mode.
    pub fn adopt_modes(&self) -> Result<(), DataDirError> {
        match self.predates_modes() {
            true => write_private(&self.join(SAFE_BY_DEFAULT), b""),
            false => Ok(()),
        }
    }

    /// Records that a new directory gets the data of a version without urgency.
    pub fn inherit_every_anomaly(&self) -> Result<(), DataDirError> {
        let path = self.join(URGENCY_BY_DEFAULT);
        fs::remove_file(&path).map_err(io_error(&path))
    }

    /// Returns the path of a file in the directory.
    pub fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns the node's key, generating it on the first start.
    pub fn key(&self) -> Result<Keypair, DataDirError> {
        if let Some(key) = stored_key(&self.path)? {
            return Ok(key);
        }
        let key = Keypair::generate().map_err(DataDirError::Key)?;
        write_private(&self.join("node.key"), &key.seed())?;
        Ok(key)
    }

    /// Returns the API's bearer token, generating it on the first start.
    pub fn token(&self) -> Result<String, DataDirError> {
        let path = self.join("api.token");
        match fs::read_to_string(&path) {
            Ok(text) if text.trim().len() >= 32 => Ok(text.trim().to_owned()),
            Ok(_) => Err(DataDirError::Io {
                path,
                source: io::Error::other(
                    "the token is shorter than 32 characters; delete the file to generate a new one",
                ),
            }),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                let mut bytes = [0u8; 32];
                fill_random(&mut bytes)?;
                let token: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
                write_private(&path, token.as_bytes())?;
                Ok(token)
            }
            Err(e) => Err(io_error(&path)(e)),
        }
    }

    /// Writes the API's address and token, and this process's ID, for the CLI.
    pub fn write_api_file(&self, addr: SocketAddr, token: &str) -> Result<(), DataDirError> {
        let contents = serde_json::json!({"addr": addr, "token": token, "pid": std::process::id()});
        write_private(&self.join("api.json"), contents.to_string().as_bytes())
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the cluster ID, which every frame carries, or `None` if the node has no cluster.
    pub fn cluster(&self) -> Result<Option<u64>, DataDirError> {
        stored_cluster(&self.path)
    }

    /// Stores the ID of the node's cluster.
    pub fn set_cluster(&self, id: u64) -> Result<(), DataDirError> {
        write_private(&self.join("cluster.id"), format!("{id:016x}\n").as_bytes())
    }

    /// Returns the cluster ID, generating one if there is none.
    pub fn cluster_or_create(&self) -> Result<u64, DataDirError> {
        if let Some(id) = self.cluster()? {
            return Ok(id);
        }
        let mut bytes = [0u8; 8];
        fill_random(&mut bytes)?;
        let id = u64::from_be_bytes(bytes);
        self.set_cluster(id)?;
        Ok(id)
    }

    /// Records that the node has left its cluster. Its copy of the ledger may not show that,
    /// because the other nodes disconnect it as soon as they apply the removal.
    pub fn mark_left(&self) -> Result<(), DataDirError> {
        write_private(&self.join("left"), b"")
    }

    /// Returns whether the node has left its cluster.
    pub fn has_left(&self) -> bool {
        self.join("left").exists()
    }

    /// Returns the gossip generation for this start, which exceeds all earlier ones even if the
    /// clock was set back. A stored value so far in the future that peers reject it is ignored,
    /// since they would reject its successor too.
    pub fn next_generation(&self, now_ms: u64) -> Result<u64, DataDirError> {
        let path = self.join("life");
        let last = fs::read_to_string(&path).ok();
        let last: Option<u64> = last.and_then(|t| t.trim().parse().ok());
        let is_plausible = |generation: &u64| *generation < hale_membership::latest_life(now_ms);
        let last = last.filter(is_plausible).unwrap_or(0);
        let generation = now_ms.max(last.saturating_add(1));
        write_private(&path, format!("{generation}\n").as_bytes())?;
        Ok(generation)
    }
}

/// Reads the node's key, if it has one. Needs no lock, because the key never changes.
pub fn stored_key(dir: &Path) -> Result<Option<Keypair>, DataDirError> {
    let path = dir.join("node.key");
    match fs::read(&path) {
        Ok(bytes) => <[u8; 32]>::try_from(bytes)
            .map(|seed| Some(Keypair::from_seed(&seed)))
            .map_err(|_| DataDirError::BadKey(path)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(io_error(&path)(e)),
    }
}

/// Reads the cluster ID, if the node has one. Needs no lock, because the ID never changes.
pub fn stored_cluster(dir: &Path) -> Result<Option<u64>, DataDirError> {
    let path = dir.join("cluster.id");
    match fs::read_to_string(&path) {
        Ok(text) => u64::from_str_radix(text.trim(), 16)
            .map(Some)
            .map_err(|e| io_error(&path)(io::Error::other(format!("invalid cluster ID: {e}")))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(io_error(&path)(e)),
    }
}

/// Fills `bytes` from the system's random number generator.
pub fn fill_random(bytes: &mut [u8]) -> Result<(), DataDirError> {
    getrandom::fill(bytes).map_err(|e| DataDirError::Key(CryptoError::NoEntropy(e.to_string())))
}

/// Atomically writes a file that only its owner can read.
pub fn write_private(path: &Path, bytes: &[u8]) -> Result<(), DataDirError> {
    let new = path.with_extension("new");
    let mut file = OpenOptions::new()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(&new)
        .map_err(io_error(&new))?;
    file.write_all(bytes)
        .and_then(|()| file.sync_all())
        .map_err(io_error(&new))?;
    fs::rename(&new, path).map_err(io_error(path))?;
    let parent = path.parent().unwrap_or(Path::new("."));
    File::open(parent)
        .and_then(|d| d.sync_all())
        .map_err(io_error(parent))
}

/// Returns the default data directory: `/var/lib/hale` for root, otherwise one under the user's
/// data directory.
pub fn default_data_dir() -> PathBuf {
    if rustix::process::geteuid().is_root() {
        return PathBuf::from("/var/lib/hale");
    }
    std::env::var_os("XDG_DATA_HOME")
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("HOME").map(|h| PathBuf::from(h).join(".local/share")))
        .unwrap_or_else(std::env::temp_dir)
        .join("hale")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_older_data_keeps_the_older_defaults_and_does_so_after_restarts() {
        for is_old in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            if is_old {
                fs::write(dir.path().join("cluster.id"), "1").unwrap();
            }
            for _ in 0..2 {
                DataDir::open(dir.path())
                    .unwrap()
                    .cluster_or_create()
                    .unwrap();
                assert_eq!(predates_urgency(dir.path()), is_old);
                assert_eq!(predates_experimental(dir.path()), is_old);
            }
        }
    }

    #[test]
    fn the_advice_of_an_error_fits_its_cause() {
        use rustix::io::Errno;
        let message = |errno: Errno| io_error(Path::new("data"))(errno.into()).to_string();
        assert!(message(Errno::NOSPC).contains("free space"));
        assert!(message(Errno::ACCESS).contains("that you own"));
        assert_eq!(message(Errno::IO), "cannot access data");
    }

    #[test]
    fn identity_persists_and_the_lock_excludes_a_second_node() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        let data = DataDir::open(&path).unwrap();
        let (id, token) = (data.key().unwrap().node_id(), data.token().unwrap());
        assert!(matches!(DataDir::open(&path), Err(DataDirError::InUse(_))));
        assert_eq!(data.cluster().unwrap(), None);
        let cluster = data.cluster_or_create().unwrap();
        let generation = data.next_generation(5).unwrap();
        drop(data);
        let data = DataDir::open(&path).unwrap();
        assert_eq!(
            (data.key().unwrap().node_id(), data.token().unwrap()),
            (id, token)
        );
        assert_eq!(data.cluster_or_create().unwrap(), cluster);
        assert!(!data.has_left());
        data.mark_left().unwrap();
        assert!(data.has_left());
        assert!(data.next_generation(3).unwrap() > generation);
        fs::write(path.join("life"), format!("{}\n", u64::MAX)).unwrap();
        assert_eq!(
            data.next_generation(9).unwrap(),
            9,
            "peers would reject the stored value"
        );
        let mode =
            std::os::unix::fs::MetadataExt::mode(&fs::metadata(path.join("node.key")).unwrap());
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn open_waits_for_the_lock_of_an_exiting_process() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDir::open(dir.path()).unwrap();
        let later = std::thread::spawn({
            let path = dir.path().to_owned();
            move || DataDir::open(&path).is_ok()
        });
        std::thread::park_timeout(Duration::from_millis(50));
        drop(held);
        assert!(later.join().unwrap());
    }

    #[test]
    fn a_damaged_key_is_never_replaced_silently() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::open(dir.path()).unwrap();
        fs::write(data.join("node.key"), b"short").unwrap();
        assert!(matches!(data.key(), Err(DataDirError::BadKey(_))));
    }
}
