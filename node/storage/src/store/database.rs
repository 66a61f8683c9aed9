//! The sled database behind the local store.
//!
//! sled treats corruption like an interrupted write and silently drops data. To detect that, each
//! partition counts its writes and rows, and a separate witness file records the write count.

use super::{Changes, FORMAT, Part, Row, StoreError};
use hale_consensus::SledDir;
use hale_model::Digest;
use hale_model::sync::lock;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

const MARKER_FILE: &str = "FORMAT";
const WITNESS_FILE: &str = "written";
const CHECKSUM_BYTES: usize = 8;
/// The key of a partition's counters. It cannot collide with other keys, which are text.
const COUNT_KEY: &[u8] = b"\0count";
/// Size of a partition's slot in the witness file: its write count and a checksum.
const WITNESS_BYTES: usize = 16;
/// The number of writes to a partition and its number of rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Counters {
    writes: u64,
    rows: u64,
}

impl Counters {
    fn bytes(self) -> Vec<u8> {
        [self.writes.to_be_bytes(), self.rows.to_be_bytes()].concat()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (writes, rest) = bytes.split_first_chunk()?;
        let writes = u64::from_be_bytes(*writes);
        let rows = u64::from_be_bytes(rest.try_into().ok()?);
        Some(Self { writes, rows })
    }
}

/// An open sled database with one tree per partition.
pub(super) struct Database {
    path: PathBuf,
    dir: SledDir,
    trees: Vec<sled::Tree>,
    counts: Vec<Mutex<Counters>>,
    witness: File,
}

impl Database {
    pub(super) fn open(path: &Path) -> Result<Self, StoreError> {
        let io = |source| StoreError::Open {
            path: path.to_owned(),
            source,
        };
        let damaged = |what: String| StoreError::Damaged {
            path: path.to_owned(),
            what,
        };
        fs::create_dir_all(path).map_err(io)?;
        let marker = path.join(MARKER_FILE);
        match fs::read_to_string(&marker) {
            Ok(text) if text.trim() == FORMAT => {}
            // An empty marker is left by a power loss during creation.
            Ok(text) if text.is_empty() => write_marker(path, &marker).map_err(io)?,
            Ok(text) => {
                let found = text.trim().chars().take(40).collect();
                return Err(StoreError::Newer {
                    path: path.to_owned(),
                    found,
                });
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                write_marker(path, &marker).map_err(io)?;
            }
            Err(e) => return Err(io(e)),
        }
        // sled panics on some kinds of corruption. Report that as damage instead of crashing.
        let database = std::panic::catch_unwind(|| SledDir::open(path).and_then(with_trees));
        let (dir, trees) = match database {
            Ok(Ok(parts)) => parts,
            Ok(Err(sled::Error::Io(e))) => return Err(io(e)),
            Ok(Err(e)) => return Err(damaged(e.to_string())),
            Err(_) => return Err(damaged("its pages are inconsistent".into())),
        };
        let witness = File::options()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(path.join(WITNESS_FILE))
            .map_err(io)?;
        let store = Self {
            path: path.to_owned(),
            dir,
            trees,
            counts: Part::ALL.map(|_| Mutex::default()).into(),
            witness,
        };
        for part in Part::ALL {
            *store.count(part) = store.verify(part)?;
        }
        Ok(store)
    }

    /// Returns the size on disk in bytes.
    pub(super) fn size(&self) -> u64 {
        self.dir.size()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.dir.has_failed()
    }

    pub(super) fn needs_compaction(&self) -> bool {
        self.dir.needs_compaction()
    }

    pub(super) fn compact(mut self) -> sled::Result<Self> {
        self.trees.clear();
        (self.dir, self.trees) = with_trees(self.dir.compact(&[MARKER_FILE, WITNESS_FILE])?)?;
        Ok(self)
    }

    fn count(&self, part: Part) -> MutexGuard<'_, Counters> {
        // The value is replaced in one assignment, so it is valid even after a panic.
        lock(&self.counts[part as usize])
    }

    /// Checks a partition's rows against its counters, and the counters against the witness file.
    fn verify(&self, part: Part) -> Result<Counters, StoreError> {
        let name = part.name();
        let damaged = |what| self.damaged(what);
        let rows = self.scan(part)?.len() as u64;
        let count = match self.tree(part).get(COUNT_KEY) {
            Ok(None) => Counters::default(),
            Ok(Some(bytes)) => Counters::read(&self.strip_checksum(part, &bytes)?)
                .ok_or_else(|| damaged(format!("the counters of `{name}` are malformed")))?,
            Err(e) => return Err(damaged(e.to_string())),
        };
        if rows != count.rows {
            let counted = count.rows;
            return Err(damaged(format!(
                "`{name}` has {rows} rows, expected {counted}"
            )));
        }
        let witnessed = self.witnessed(part)?;
        if count.writes < witnessed {
            let writes = count.writes;
            return Err(damaged(format!(
                "`{name}` records {writes} writes, expected {witnessed}"
            )));
        }
        Ok(count)
    }

    /// Returns the number of durable writes to a partition that the witness file records.
    fn witnessed(&self, part: Part) -> Result<u64, StoreError> {
        let mut slot = [0; WITNESS_BYTES];
        let at = (part as usize * WITNESS_BYTES) as u64;
        let found = self.witness.read_exact_at(&mut slot, at);
        let (writes, sum) = slot.split_at(WITNESS_BYTES - CHECKSUM_BYTES);
        match found {
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => Ok(0),
            Err(source) => Err(StoreError::Open {
                path: self.path.clone(),
                source,
            }),
            Ok(()) if slot == [0; WITNESS_BYTES] => Ok(0),
            Ok(()) if sum == &Digest::of(writes).as_bytes()[..CHECKSUM_BYTES] => {
                Ok(u64::from_be_bytes(writes.try_into().unwrap_or_default()))
            }
            Ok(()) => Err(self.damaged("checksum mismatch in the file `written`".into())),
        }
    }

    pub(super) fn tree(&self, part: Part) -> &sled::Tree {
        &self.trees[part as usize]
    }

    fn damaged(&self, what: String) -> StoreError {
        let path = self.path.clone();
        StoreError::Damaged { path, what }
    }

    fn write_error(&self, e: impl std::error::Error + Send + Sync + 'static) -> StoreError {
        StoreError::Write {
            path: self.path.clone(),
            source: Box::new(e),
        }
    }

    pub(super) fn write(&self, part: Part, changes: &Changes) -> Result<(), StoreError> {
        let tree = self.tree(part);
        let mut current = self.count(part);
        let mut count = *current;
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            let existed = tree.contains_key(key).map_err(|e| self.write_error(e))?;
            count.rows = count.rows - u64::from(existed) + u64::from(value.is_some());
            match value {
                Some(value) => batch.insert(key.as_slice(), with_checksum(value)),
                None => batch.remove(key.as_slice()),
            }
        }
        count.writes += 1;
        batch.insert(COUNT_KEY, with_checksum(&count.bytes()));
        self.dir
            .write(tree, batch)
            .map_err(|e| self.write_error(e))?;
        *current = count;
        // The witness must never be ahead of the data. If it lags, it can only miss a loss.
        let writes = count.writes.to_be_bytes();
        let mut witness = writes.to_vec();
        witness.extend_from_slice(&Digest::of(&writes).as_bytes()[..CHECKSUM_BYTES]);
        let at = (part as usize * WITNESS_BYTES) as u64;
        self.witness
            .write_all_at(&witness, at)
            .map_err(|e| self.write_error(e))
    }

    pub(super) fn scan(&self, part: Part) -> Result<Vec<Row>, StoreError> {
        let all = self.tree(part).iter();
        let is_counter = |row: &sled::Result<(sled::IVec, _)>| {
            row.as_ref().is_ok_and(|(key, _)| key == COUNT_KEY)
        };
        all.filter(|row| !is_counter(row))
            .map(|row| {
                let (key, value) = row.map_err(|e| self.damaged(e.to_string()))?;
                Ok((key.to_vec(), self.strip_checksum(part, &value)?))
            })
            .collect()
    }

    fn strip_checksum(&self, part: Part, bytes: &[u8]) -> Result<Vec<u8>, StoreError> {
        let damaged = || self.damaged(format!("checksum mismatch in a value of `{}`", part.name()));
        let (sum, value) = bytes.split_at_checked(CHECKSUM_BYTES).ok_or_else(damaged)?;
        let is_valid = Digest::of(value).as_bytes()[..CHECKSUM_BYTES] == *sum;
        is_valid.then(|| value.to_vec()).ok_or_else(damaged)
    }
}

fn with_trees(dir: SledDir) -> sled::Result<(SledDir, Vec<sled::Tree>)> {
    let trees = Part::ALL.iter().map(|part| dir.db().open_tree(part.name()));
    let trees = trees.collect::<Result<_, _>>()?;
    Ok((dir, trees))
}

/// Writes the format marker of a new store, atomically and durably.
fn write_marker(dir: &Path, marker: &Path) -> std::io::Result<()> {
    let new = dir.with_extension("new");
    fs::write(&new, FORMAT)?;
    File::open(&new)?.sync_all()?;
    fs::rename(&new, marker)?;
    File::open(dir)?.sync_all()
}

fn with_checksum(value: &[u8]) -> Vec<u8> {
    let mut out = Digest::of(value).as_bytes()[..CHECKSUM_BYTES].to_vec();
    out.extend_from_slice(value);
    out
}
