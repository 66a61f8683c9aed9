//! Keeps a change from becoming good while a new error of the service names it. A server that drops
//! one zone or one site still passes its checks.

use super::Recorder;
use crate::facts::{Facts, restore};
use hale_host::Target;
use hale_host::time::now;
use hale_model::Timestamp;
use hale_model::change::Part;
use hale_snapshots::adopt::Loads;
use hale_snapshots::blame::contains_path;
use hale_snapshots::capture::Capture;
use hale_snapshots::known_good::Snapshot;
use hale_snapshots::known_good::running::CLOCK_TOLERANCE;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// A service that has worked for this long in spite of an error has shown that it can.
const MAX_DISPUTE_PERIOD: Duration = Duration::from_hours(24);

/// The configuration files that errors have named since a start or reload. The log soon loses them.
#[derive(Debug, Default)]
pub(super) struct Complaints {
    loaded_at: Timestamp,
    files: BTreeSet<PathBuf>,
}

impl Recorder {
    /// Records in the capture which files errors name. Returns whether one of them has changed, and
    /// was not named while the service worked.
    pub(super) async fn is_disputed(
        &mut self,
        facts: &Facts,
        old: &Snapshot,
        capture: &mut Capture,
        loads: &Loads,
    ) -> bool {
        let next = &mut capture.scan.state;
        if loads.start.is_none() {
            next.named_in_errors.clone_from(&old.named_in_errors);
        }
        let Some(loaded_at) = loads.start.max(loads.reload) else {
            return false;
        };
        if loaded_at.since(self.complaints.loaded_at) > CLOCK_TOLERANCE {
            let files = Box::pin(named_since(facts, next, loaded_at)).await;
            self.complaints = Complaints { loaded_at, files };
        }

        let named = &self.complaints.files;
        next.named_in_errors.extend(named.iter().cloned());
        let mut loaded = capture.differences.iter().filter(|d| loads.cover(old, d));
        now().since(loaded_at) < MAX_DISPUTE_PERIOD
            && loaded.any(|(file, _)| named.contains(file) && !old.named_in_errors.contains(file))
    }
}

/// Returns the configuration files that the service's errors have named since a time.
async fn named_since(facts: &Facts, state: &Snapshot, since: Timestamp) -> BTreeSet<PathBuf> {
    let facts = facts.about(Target {
        settings: facts.target().settings.clone(),
        incident: serde_json::json!({ "opened_at": since }),
    });
    let Ok(Some(log)) = facts.log().await else {
        return BTreeSet::new();
    };

    // Log files are dated to the second.
    let mut errors = restore::errors(&log.all, false);
    errors.retain(|(at, _)| since.since(*at) <= Duration::from_secs(1));
    let named = state.files.iter().filter(|(path, file)| {
        let path = path.to_string_lossy();
        file.part == Part::Configuration && errors.iter().any(|(_, e)| contains_path(e, &path))
    });
    named.map(|(path, _)| path.clone()).collect()
}
