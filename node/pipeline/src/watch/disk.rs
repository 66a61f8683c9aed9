//! Leaves a full disk under the ledger to the disk's own incident, which names what fills it and
//! who is affected.

use super::FleetWatch;
use super::policy::{MIN_FREE_BYTES, View};
use hale_model::{IncidentId, SeriesKey, Symptom, Timestamp, Urgency};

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
