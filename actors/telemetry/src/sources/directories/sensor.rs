//! Measures the configured directories.

use crate::config::DirectoryConfig;
use crate::sensors::{Found, Sensor, attributed, blocking};
use hale_host::files::usage::{Budget, walk};
use hale_model::{Harm, Sample, SeriesKey, Timestamp};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const BUDGET: Budget = Budget {
    entries: 100_000,
    time: Duration::from_secs(2),
};

/// Less growth, such as a block or a short log, is noise.
const MIN_GROWTH_BYTES: f64 = 4_194_304.0;
const MIN_GROWTH_FILES: f64 = 100.0;
/// The pause after a walk, as a multiple of its duration. This limits walks to 2% of a core.
const PAUSE_FACTOR: u32 = 50;

/// The watched directories.
#[derive(Debug)]
pub(crate) struct Directories {
    all: Arc<Mutex<Vec<Watched>>>,
}

#[derive(Debug)]
struct Watched {
    config: DirectoryConfig,
    next: Option<Instant>,
    /// The last sizes, which are repeated during the pause.
    last: Option<(u64, u64)>,
}

impl Directories {
    pub(crate) fn new(configs: &[DirectoryConfig]) -> Self {
        let watched = |config: &DirectoryConfig| Watched {
            config: config.clone(),
            next: None,
            last: None,
        };
        Self {
            all: Arc::new(Mutex::new(configs.iter().map(watched).collect())),
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Directories {
    async fn read(&mut self, _at: Timestamp) -> Found {
        let read = |all: &mut Vec<Watched>| {
            let mut found = Found::default();
            for watched in all {
                watched.read(&mut found);
            }
            found
        };
        blocking(&self.all, read).await.unwrap_or_default()
    }
}

impl Watched {
    fn read(&mut self, found: &mut Found) {
        let started_at = Instant::now();
        if self.next.is_none_or(|next| started_at >= next) {
            let walked = walk(&[PathBuf::from(&self.config.path)], BUDGET);
            self.next = Some(Instant::now() + started_at.elapsed() * PAUSE_FACTOR);
            // A partial walk would understate the size.
            self.last = walked.complete.then_some((walked.bytes, walked.files));
            if !walked.complete {
                found.drops.add("directory_too_large", 1);
            }
        }
        let Some((bytes, files)) = self.last else {
            return;
        };
        let path = self.config.path.to_string_lossy();
        for (name, value, grain) in [
            ("disk.directory_bytes", bytes, MIN_GROWTH_BYTES),
            ("disk.directory_files", files, MIN_GROWTH_FILES),
        ] {
            let series = SeriesKey::new(name).with("path", path.as_ref());
            let sample = Sample::gauge(series, value as f64)
                .harm(Harm::High)
                .grained(grain);
            found
                .samples
                .push(attributed(sample, self.config.service.as_ref()));
        }
    }
}
