//! Finds the weaknesses of a control's evidence.

use super::evidence::{Collector, MAX_REFERENCES, Sample, Topic};
use super::{Context, Gap, counted};
use std::time::Duration;

/// An archive is behind if an entry has waited for longer than this.
const MAX_ARCHIVE_LAG: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

/// A kind of weakness that matters for a control.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Concern {
    /// Operators' names are not authenticated.
    Names,
    /// Runs failed.
    Failures,
    /// Runs have no record yet.
    OpenLeases,
    /// The log does not verify, or too few nodes vouch for it.
    Integrity,
    /// There is no current copy outside the cluster.
    Archive,
    /// No copy is locked.
    Lock,
    /// No lock lasts this many days.
    Retention(u32),
    /// Entries move to Deep Archive within this many days.
    Recent(u32),
}

fn gap(code: &'static str, text: impl Into<String>, entries: Vec<u64>) -> Gap {
    let text = text.into();
    Gap {
        code,
        text,
        entries,
    }
}

fn gap_if(holds: bool, code: &'static str, text: impl Into<String>) -> Vec<Gap> {
    Vec::from_iter(holds.then(|| gap(code, text, vec![])))
}

fn gap_of(sample: &Sample, code: &'static str, text: String) -> Vec<Gap> {
    Vec::from_iter((sample.count > 0).then(|| gap(code, text, sample.entries())))
}

impl Collector {
    pub(super) fn gaps(&self, topic: Topic, concerns: &[Concern], context: &Context) -> Vec<Gap> {
        // Custody rests on the log's present state, not on entries of the period.
        let is_empty = self.sample(topic).count == 0 && topic != Topic::Custody;
        let mut gaps = gap_if(
            is_empty,
            "no_entries",
            "The log has no entry for this control in the period.",
        );
        gaps.extend(
            concerns
                .iter()
                .flat_map(|concern| self.find(*concern, topic, context)),
        );
        gaps
    }

    fn find(&self, concern: Concern, topic: Topic, context: &Context) -> Vec<Gap> {
        let archives = &context.archives;
        // A setting is no evidence until the store has accepted a locked object.
        let in_use = archives.iter().filter(|a| a.entries > 0);
        let longest_lock = in_use.filter_map(|a| a.retention).max();
        match concern {
            Concern::Names => {
                let named = self.named(topic);
                let entries = counted(named.count, "entry has", "entries have");
                let text = format!(
                    "{entries} an approver or operator whom Hale did not authenticate as a person: a node's local token was used."
                );
                gap_of(&named, "unverified_approvers", text)
            }
            Concern::Failures => {
                let failed = self.sample(Topic::Failures);
                let runs = counted(failed.count, "run", "runs");
                gap_of(
                    &failed,
                    "failed_verifications",
                    format!("{runs} failed a step or a verification, or did not finish."),
                )
            }
            Concern::OpenLeases => {
                let open = &context.verification.open_grants;
                let entries = open
                    .iter()
                    .take(MAX_REFERENCES)
                    .map(|lease| lease.entry)
                    .collect();
                let text = format!(
                    "{} started and not recorded yet.",
                    counted(open.len() as u64, "run is", "runs are")
                );
                Vec::from_iter((!open.is_empty()).then(|| gap("open_leases", text, entries)))
            }
            Concern::Integrity => integrity(context),
            Concern::Archive if archives.is_empty() => gap_if(
                true,
                "no_archive",
                format!(
                    "No archive is configured on {}, so the log may have no copy outside the cluster.",
                    context.host
                ),
            ),
            Concern::Archive => {
                let behind = archives
                    .iter()
                    .filter(|a| a.lag > MAX_ARCHIVE_LAG || a.error.is_some());
                let text = |a: &super::ArchiveState| {
                    let cause = a
                        .error
                        .as_ref()
                        .map(|e| format!(": {e}"))
                        .unwrap_or_default();
                    format!(
                        "{} is {} s behind the log{cause}.",
                        a.destination,
                        a.lag.as_secs()
                    )
                };
                behind
                    .map(|a| gap("archive_behind", text(a), vec![]))
                    .collect()
            }
            Concern::Lock => gap_if(
                !archives.is_empty() && longest_lock.is_none(),
                "no_object_lock",
                "No entry is under Object Lock. A directory cannot be locked.",
            ),
            Concern::Retention(days) => gap_if(
                !archives.is_empty() && longest_lock.is_none_or(|lock| lock < DAY * days),
                "short_retention",
                format!("No archive enforces a retention of {days} days."),
            ),
            Concern::Recent(days) => gap_if(
                archives
                    .iter()
                    .any(|a| a.deep_archive_after.is_some_and(|age| age < DAY * days)),
                "early_deep_archive",
                format!(
                    "Segments move to Deep Archive within {days} days, and then take hours to read."
                ),
            ),
        }
    }
}

fn integrity(context: &Context) -> Vec<Gap> {
    let (verification, mut gaps) = (&context.verification, vec![]);
    if let Some(first) = verification.faults.first() {
        let faults = counted(verification.fault_count, "fault", "faults");
        gaps.push(gap(
            "log_verification_failed",
            format!("Verification of the log found {faults}. The first: {first}"),
            vec![],
        ));
    }
    let assurance = &verification.assurance;
    let uncovered = verification
        .entries
        .saturating_sub(assurance.cosigned_entries);
    let text = format!(
        "No cosigned checkpoint covers the last {}.",
        counted(uncovered, "entry", "entries")
    );
    gaps.extend(gap_if(uncovered > 0, "not_cosigned", text));
    gaps.extend(gap_if(
        assurance.voters == 1,
        "single_voter",
        "The cluster has 1 voter, so root on that host could rewrite the log. 3 voters prevent this.",
    ));
    if !verification.recoveries.is_empty() {
        let times = counted(verification.recoveries.len() as u64, "time", "times");
        let text = format!(
            "The log was recovered or restored from one node's copy {times}, which may have lost entries."
        );
        gaps.push(gap(
            "recovered",
            text,
            verification.recoveries.iter().map(|r| r.entry).collect(),
        ));
    }
    gaps
}
