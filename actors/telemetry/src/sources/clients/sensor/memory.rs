//! Keeps what the watches have learned across restarts, because many outages begin with a reboot.

use hale_model::ServiceName;
use hale_services::Monitoring;
use hale_services::served::{Learned, Watch};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const FILE: &str = "clients.json";
const MAX_FILE_BYTES: u64 = 16 << 20;
/// A young sensor learns the most, so the interval grows with its age.
const MIN_SAVE_INTERVAL: Duration = Duration::from_secs(10);
const MAX_SAVE_INTERVAL: Duration = Duration::from_secs(600);
/// A service that has not appeared by then is forgotten.
const MAX_ABSENCE: Duration = Duration::from_secs(3600);

type Stored = BTreeMap<ServiceName, Learned>;

#[derive(Debug)]
pub(super) struct Memory {
    path: Option<PathBuf>,
    /// What was stored for the services that have no watch yet.
    unclaimed: Stored,
    loaded_at: Instant,
    due: Instant,
}

fn read(path: &Path) -> io::Result<Stored> {
    let mut bytes = vec![];
    hale_host::path::open(path)?
        .take(MAX_FILE_BYTES)
        .read_to_end(&mut bytes)?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// Replaces the file atomically.
fn write(path: &Path, stored: &Stored) -> io::Result<()> {
    let next = path.with_extension("next");
    std::fs::write(&next, serde_json::to_vec(stored)?)?;
    std::fs::rename(next, path)
}

impl Memory {
    /// Reads the file in `directory`. Without a usable one, the watches learn from the beginning.
    pub(super) async fn load(directory: Option<&Path>) -> Self {
        let path = directory.map(|directory| directory.join(FILE));
        let file = path.clone();
        let unclaimed = match tokio::task::spawn_blocking(move || file.as_deref().map(read)).await {
            Ok(Some(Ok(stored))) => stored,
            Ok(Some(Err(error))) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot read {FILE}; learning the services' usual traffic again");
                Stored::new()
            }
            _ => Stored::new(),
        };
        Self {
            path,
            unclaimed,
            loaded_at: Instant::now(),
            due: Instant::now() + MIN_SAVE_INTERVAL,
        }
    }

    /// Returns a new watch, which knows what was stored for its service.
    pub(super) fn watch(&mut self, monitoring: &Monitoring, service: &ServiceName) -> Watch {
        let mut watch = Watch::new(monitoring, service.as_str());
        watch.resume(self.unclaimed.remove(service).unwrap_or_default());
        watch
    }

    /// Writes the file if that is due.
    pub(super) fn save(&mut self, watches: &BTreeMap<ServiceName, Watch>) {
        let Some(path) = self.path.clone().filter(|_| Instant::now() >= self.due) else {
            return;
        };
        let age = self.loaded_at.elapsed();
        self.due = Instant::now() + (age / 4).clamp(MIN_SAVE_INTERVAL, MAX_SAVE_INTERVAL);
        self.unclaimed
            .retain(|service, _| age < MAX_ABSENCE && !watches.contains_key(service));

        let mut stored = self.unclaimed.clone();
        let learned = |(service, watch): (&ServiceName, &Watch)| (service.clone(), watch.learned());
        stored.extend(watches.iter().map(learned));
        // A full or hanging disk must not hold up the polls.
        tokio::task::spawn_blocking(move || {
            if let Err(error) = write(&path, &stored) {
                tracing::debug!(%error, "cannot write {FILE}");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_service_gets_what_was_stored_for_it_and_a_damaged_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let service = ServiceName::new("mail").unwrap();
        for (text, expected) in [
            (r#"{"mail":{"listeners":["[::]:25"]}}"#, r#"["[::]:25"]"#),
            ("{\"ma", "[]"),
        ] {
            std::fs::write(directory.path().join(FILE), text).unwrap();
            let watch = Memory::load(Some(directory.path()))
                .await
                .watch(&Monitoring::default(), &service);
            let learned = serde_json::to_value(watch.learned()).unwrap();
            assert_eq!(learned["listeners"].to_string(), expected);
        }
    }
}
