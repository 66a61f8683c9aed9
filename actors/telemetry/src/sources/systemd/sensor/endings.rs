//! Reads from the journal what a unit's state no longer shows: its crashes, and a job's last error.

use super::{Unit, Units, runner};
use hale_host::Journal;
use hale_host::journal::Query;
use hale_model::Timestamp;
use hale_model::log_meaning::Meaning;

/// Matches systemd's message that a unit has failed (`sd-messages.h`).
const UNIT_FAILED: &str = "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c";
const MAX_OUTPUT_LINES: usize = 20;
const MAX_OUTPUT_BYTES: usize = 200;

impl Units {
    pub(super) async fn read_endings(&mut self, units: &[Unit], at: Timestamp) {
        let journal = Journal::new(runner());
        let is_failed_job = |unit: &Unit| {
            unit.active == "failed"
                && (unit.is_oneshot || unit.triggers.iter().any(|t| t.ends_with(".timer")))
        };
        self.outputs.retain(|id, _| {
            units
                .iter()
                .any(|unit| unit.id == *id && is_failed_job(unit))
        });
        for unit in units {
            if is_failed_job(unit) && !self.outputs.contains_key(&unit.id) {
                self.outputs
                    .insert(unit.id.clone(), last_error(&journal, &unit.id).await);
            }
            let Some(history) = self.histories.get_mut(&unit.id) else {
                continue;
            };
            if let Some(since) = history.restarted_since(unit, at) {
                let query = Query::latest(3)
                    .this_boot()
                    .unit(&unit.id)
                    .matching(&[UNIT_FAILED]);
                for entry in journal
                    .entries(&query, "UNIT_RESULT")
                    .await
                    .unwrap_or_default()
                {
                    if let Some(at) = entry.time().filter(|at| *at > since) {
                        history.record_crash(at, entry.field("UNIT_RESULT").unwrap_or_default());
                    }
                }
            }
        }
    }
}

async fn last_error(journal: &Journal, unit: &str) -> Option<String> {
    let query = Query::latest(MAX_OUTPUT_LINES).this_boot().unit(unit);
    let entries = journal
        .entries(&query, "MESSAGE,_PID,INVOCATION_ID,_SYSTEMD_INVOCATION_ID")
        .await
        .ok()?;
    let run = entries
        .iter()
        .rev()
        .find_map(|entry| entry.field("INVOCATION_ID"))?;
    let own = entries
        .iter()
        .rev()
        .filter(|entry| entry.field("_SYSTEMD_INVOCATION_ID") == Some(run));
    let mut lines = own.filter_map(|entry| entry.field("MESSAGE"));
    let line = lines
        .clone()
        .find(|line| Meaning::ErrorKeyword.matches(line))
        .or(lines.next())?;
    Some(hale_model::human::truncate(
        &hale_model::redact::output(line),
        MAX_OUTPUT_BYTES,
    ))
}
