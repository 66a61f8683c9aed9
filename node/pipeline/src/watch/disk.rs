//! Leaves a full disk under the ledger to the disk's own incident, which names what fills it and
//! who is affected. Without such an incident, it looks for the files that the node's own page names.

use super::FleetWatch;
use super::policy::{MIN_FREE_BYTES, View};
use hale_host::files::usage;
use hale_model::human::size;
use hale_model::ledger::FleetFault;
use hale_model::targets::path_label;
use hale_model::{IncidentId, SeriesKey, Symptom, Timestamp, Urgency};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The pause between two searches. The page follows within 30 s.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
const MAX_NAMED_FILES: usize = 3;
/// A smaller file is not worth naming.
const MIN_NAMED_BYTES: u64 = 8 << 20;

/// The search for what fills the ledger's disk. Releasing the ballast can hide the growth from the
/// baseline of a small disk, which then has no incident of its own.
#[derive(Default)]
pub(super) struct Search {
    task: JoinSet<Vec<String>>,
    started_at: Option<Instant>,
    found: Vec<String>,
}

impl Search {
    /// Adds the latest findings to the view, and starts another search if one is due.
    pub(super) fn update(&mut self, view: &mut View, data_dir: &Path) {
        if let Some(found) = self.task.try_join_next() {
            self.found = found.unwrap_or_default();
        }

        let mut open = view.incidents.iter().filter(|it| it.is_open());
        let has_paged = open.any(|it| it.fault == FleetFault::DiskFull);
        if has_paged || view.free_bytes.is_none_or(|free| free >= MIN_FREE_BYTES) {
            self.found.clear();
            return;
        }
        view.growing_files.clone_from(&self.found);

        let is_due = self
            .started_at
            .is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL);
        if is_due && self.task.is_empty() {
            let data_dir = data_dir.to_owned();
            self.task.spawn_blocking(move || describe(&data_dir));
            self.started_at = Some(Instant::now());
        }
    }
}

/// Names the largest files that were written recently, apart from the ballast. This blocks.
fn describe(data_dir: &Path) -> Vec<String> {
    let mut files = usage::recently_written(data_dir);
    files.retain(|(file, bytes)| *bytes >= MIN_NAMED_BYTES && file.parent() != Some(data_dir));
    files.truncate(MAX_NAMED_FILES);
    files
        .iter()
        .map(|(file, bytes)| format!("{} ({})", path_label(file), size(*bytes)))
        .collect()
}

impl FleetWatch {
    /// Has a disk that has just become full sampled at once, and takes its free space out of the view
    /// while an incident pages for it. Returns whether it is full.
    pub(super) fn defer_to_disk_incident(&self, view: &mut View, was_full: bool) -> bool {
        let is_full = view.free_bytes.is_some_and(|free| free < MIN_FREE_BYTES);
        let Some(context) = self.context.upgrade().filter(|_| is_full) else {
            return false;
        };
        let data_dir = &self.deps.data_dir;
        if !was_full {
            let usage =
                |mount: &str| SeriesKey::new("system.disk_usage_percent").with("mount", mount);
            let mounts = data_dir.ancestors().filter_map(|path| path.to_str());
            // No incident has this ID. The sampling slows down again by itself.
            let id = IncidentId::at(Timestamp::default(), 0);
            let follow = hale_telemetry::Message::Follow(id, Some(mounts.map(usage).collect()));
            context.slots.telemetry.send(follow);
        }
        let pages = |symptom: &Symptom| {
            let mount = symptom.key.strip_prefix("disk:");
            symptom.urgency == Urgency::Page
                && symptom.ended_at.is_none()
                && mount.is_some_and(|mount| data_dir.starts_with(mount))
        };
        let covering = context.paging.select(|incident| {
            (incident.resolved_at.is_none() && incident.symptoms.iter().any(pages)).then_some(())
        });
        if !covering.is_empty() {
            view.free_bytes = None;
        }
        true
    }
}
