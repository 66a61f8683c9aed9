//! Keeps what has been learned in a file of the node, so that it outlasts a restart and a reboot.

use super::protocols::Address;
use super::record::{Knowledge, Record};
use super::{SERVICES, Service};
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// A service that the running node has not watched for this long is left out.
const RETENTION_PERIOD: Duration = Duration::from_hours(24);

type Stored = BTreeMap<String, Vec<(Address, Knowledge)>>;

/// The file, and when it was read.
static FILE: OnceLock<(PathBuf, Instant)> = OnceLock::new();
/// The content of the file. It is locked during a write.
static WRITTEN: Mutex<Stored> = Mutex::new(BTreeMap::new());

/// Reads the usual answers from a file, which need not exist, and starts the regular probes.
pub fn open(file: PathBuf) {
    let stored = read(&file).unwrap_or_else(|error| {
        tracing::warn!(%error, file = %file.display(), "failed to read the usual answers; learning them again");
        Stored::new()
    });

    for (name, known) in stored.clone() {
        let records = known.into_iter().map(|(address, knowledge)| {
            let record = Record {
                knowledge,
                ..Record::default()
            };
            (address, record)
        });
        lock(&SERVICES)
            .entry(name)
            .or_default()
            .records
            .extend(records);
    }
    *lock(&WRITTEN) = stored;
    let _ = FILE.set((file, Instant::now()));
}

pub(super) fn is_open() -> bool {
    FILE.get().is_some()
}

/// Writes the file if anything has changed. After a failure, the next call tries again. This blocks.
pub(super) fn save() {
    let Some((file, opened_at)) = FILE.get() else {
        return;
    };
    let mut written = lock(&WRITTEN);

    let mut services = lock(&SERVICES);
    services
        .retain(|_, service| service.watched_at.unwrap_or(*opened_at).elapsed() < RETENTION_PERIOD);
    let all = services
        .iter()
        .map(|(name, service)| (name.clone(), known(service)));
    let current = Stored::from_iter(all.filter(|(_, known)| !known.is_empty()));
    drop(services);

    if current != *written {
        match write(file, &current) {
            Ok(()) => *written = current,
            Err(error) => tracing::debug!(%error, "failed to write the usual answers"),
        }
    }
}

fn known(service: &Service) -> Vec<(Address, Knowledge)> {
    let records = service.records.iter();
    let tried = records.filter(|(_, record)| record.knowledge != Knowledge::Untried);
    Vec::from_iter(tried.map(|(address, record)| (address.clone(), record.knowledge.clone())))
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
