//! Keeps what has been learned in a file of the node, so that it outlasts a restart and a reboot.

use super::protocols::Address;
use super::record::Knowledge;
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// A service that has not appeared this long after the node's start is left out.
const RETENTION_PERIOD: Duration = Duration::from_hours(24);

type Known = Vec<(Address, Knowledge)>;
type Stored = BTreeMap<String, Known>;

/// The usual answers of all services. The default has no file.
#[derive(Debug, Default)]
pub(crate) struct Store {
    /// The file, and when it was read.
    file: Option<(PathBuf, Instant)>,
    /// What it should hold, and the services that have asked for theirs.
    content: Mutex<(Stored, BTreeSet<String>)>,
    /// What it holds. This is locked during a write.
    written: Mutex<Stored>,
}

impl Store {
    /// Reads a file, which need not exist.
    pub(crate) fn open(file: PathBuf) -> Self {
        let stored = read(&file).unwrap_or_else(|error| {
            tracing::warn!(%error, file = %file.display(), "failed to read the usual answers; learning them again");
            Stored::new()
        });
        Self {
            file: Some((file, Instant::now())),
            content: Mutex::new((stored.clone(), BTreeSet::new())),
            written: Mutex::new(stored),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    /// Returns what is known of a service.
    pub(super) fn claim(&self, service: &str) -> Known {
        let (stored, claimed) = &mut *lock(&self.content);
        claimed.insert(service.into());
        stored.get(service).cloned().unwrap_or_default()
    }

    /// Writes the file if anything has changed. After a failure, the next call tries again. This blocks.
    pub(super) fn save(&self, service: String, known: Known) {
        let Some((file, opened_at)) = &self.file else {
            return;
        };
        let mut written = lock(&self.written);

        let mut content = lock(&self.content);
        let (stored, claimed) = &mut *content;
        let is_young = opened_at.elapsed() < RETENTION_PERIOD;
        stored.insert(service, known);
        stored.retain(|name, known| !known.is_empty() && (is_young || claimed.contains(name)));
        if *stored == *written {
            return;
        }
        let current = stored.clone();
        drop(content);

        match write(file, &current) {
            Ok(()) => *written = current,
            Err(error) => tracing::debug!(%error, "failed to write the usual answers"),
        }
    }
}

fn read(file: &Path) -> io::Result<Stored> {
    match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Stored::new()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

fn write(file: &Path, stored: &Stored) -> io::Result<()> {
    let temporary = file.with_extension("incomplete");
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);

    let mut new = options.open(&temporary)?;
    new.write_all(&serde_json::to_vec(stored)?)?;
    new.sync_all()?;
    fs::rename(temporary, file)
}

#[cfg(test)]
mod tests {
    use super::super::protocols::{Protocol, Question};
    use super::*;

    #[test]
    fn what_was_written_is_read_back_and_damage_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("answers.json");
        assert_eq!(read(&file).unwrap(), Stored::new());

        let proven = Knowledge::Proven(Question::new(Protocol::Imap, true), Default::default());
        let known = vec![
            (Address::Tcp(([127, 0, 0, 1], 993).into()), proven),
            (Address::Unix("/run/a".into()), Knowledge::Foreign),
        ];
        let stored = Stored::from([("mail".to_owned(), known)]);
        write(&file, &stored).unwrap();
        assert_eq!(read(&file).unwrap(), stored);

        fs::write(&file, "{").unwrap();
        assert!(read(&file).is_err());
    }
}
