//! Reads the starts, restarts and reloads that systemd has carried out on request.

use crate::journal::{Entry, Query};
use crate::{Error, Journal, Runner};
use hale_model::Timestamp;
use hale_model::learned::Verb;
use std::collections::BTreeSet;
use std::time::Duration;

const MAX_ENTRIES: usize = 500;
/// The ID of the message with which systemd announces a restart of its own.
const RESTART_SCHEDULED: &str = "5eb03494b6584870a536b337290809b3";

/// A job that has not failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// Its unit.
    pub unit: String,
    /// What it did.
    pub verb: Verb,
    /// When it ended, or else when it began.
    pub at: Timestamp,
}

/// Returns the recent jobs, oldest first. A restart that follows from `Restart=` is not among them.
///
/// # Errors
/// If the journal cannot be read.
pub async fn within(age: Duration, runner: &Runner) -> Result<Vec<Job>, Error> {
    // journald sets `_PID`, so no other process can imitate these entries.
    let query = Query::latest(MAX_ENTRIES).matching(&["_PID=1"]);
    let query = query.newest_first_within(age);
    let fields = "UNIT,JOB_TYPE,JOB_RESULT,MESSAGE_ID";
    let mut entries = Journal::new(runner.clone()).entries(&query, fields).await?;
    entries.reverse();
    Ok(jobs(&entries))
}

fn jobs(entries: &[Entry]) -> Vec<Job> {
    let mut all: Vec<Job> = vec![];
    let (mut stopped, mut scheduled) = (BTreeSet::new(), BTreeSet::new());
    // The units whose last job in `all` has only begun.
    let mut starting: BTreeSet<&str> = BTreeSet::new();

    for entry in entries {
        let Some((unit, at)) = entry.field("UNIT").zip(entry.time()) else {
            continue;
        };
        if entry.field("MESSAGE_ID") == Some(RESTART_SCHEDULED) {
            scheduled.insert(unit);
        }

        let result = entry.field("JOB_RESULT");
        let verb = match entry.field("JOB_TYPE") {
            Some("stop" | "restart") => {
                stopped.insert(unit);
                continue;
            }
            Some("start") if stopped.contains(unit) => Verb::Restart,
            Some("start") => Verb::Start,
            Some("reload") if result.is_some() => Verb::Reload,
            _ => continue,
        };

        // A server may serve long before its start job ends, so the beginning counts until then.
        if starting.remove(unit)
            && let Some(begun) = all.iter().rposition(|job| job.unit == unit)
        {
            all.remove(begun);
        }
        if !scheduled.contains(unit) && matches!(result, None | Some("done")) {
            let name = unit.to_owned();
            all.push(Job {
                unit: name,
                verb,
                at,
            });
            starting.extend(result.is_none().then_some(unit));
        }
        if result.is_some() {
            stopped.remove(unit);
            scheduled.remove(unit);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads entries of the form `TYPE` or `TYPE:RESULT`, all about one unit.
    fn verbs(history: &str) -> Vec<Verb> {
        let entry = |word: &str| {
            let (kind, result) = word
                .split_once(':')
                .map_or((word, None), |(k, r)| (k, Some(r)));
            let id = (kind == "scheduled").then_some(RESTART_SCHEDULED);
            let entry = serde_json::json!({
                "UNIT": "shop.service", "JOB_TYPE": kind, "JOB_RESULT": result, "MESSAGE_ID": id,
                "__REALTIME_TIMESTAMP": "1000000",
            });
            format!("{entry}\n")
        };
        let entries = Entry::parse_all(&String::from_iter(history.split(' ').map(entry)));
        jobs(&entries).into_iter().map(|job| job.verb).collect()
    }

    #[test]
    fn each_requested_job_counts_once_unless_it_fails() {
        for (history, expected) in [
            ("start:done", &[Verb::Start][..]),
            ("stop stop:done start start:done", &[Verb::Restart]),
            ("stop stop:done start", &[Verb::Restart]),
            ("reload reload:done", &[Verb::Reload]),
            ("stop:done start start:failed", &[]),
            ("stop stop:done", &[]),
            ("scheduled stop:done start start:done", &[]),
            (
                "scheduled stop:done start:done stop:done start:done",
                &[Verb::Restart],
            ),
        ] {
            assert_eq!(verbs(history), expected, "{history}");
        }
    }
}
