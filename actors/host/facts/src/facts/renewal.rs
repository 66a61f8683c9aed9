//! `facts.renewal`: what the certificates in a service's settings need.

mod commands;
mod tie;
mod timers;

use super::risks;
use super::risks::certificates::{self, Configured};
use super::{Facts, Read, certificate, snapshots};
use hale_host::text::excerpt;
use hale_host::{ReadError, blocking};
use hale_model::Timestamp;
use hale_model::change::{Part, State};
use hale_model::human::span;
use hale_snapshots::known_good;
use serde::Serialize;
use std::path::Path;
use std::time::{Duration, SystemTime};
use timers::Job;

/// The most new files for which the service is asked what it presents.
const MAX_HANDSHAKES: usize = 8;
/// The time that a job and its reload may take.
const JOB_DURATION: Duration = Duration::from_mins(10);

/// The certificates that the service's settings name together with their keys. Absent if there is none.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Renewal {
    /// A file whose certificate lasts longer than the one that the service presents for its names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unloaded: Option<String>,
    /// Whether the presented one is about to expire: it is in its last 7 days and the last quarter
    /// of its life, or in its last hour. Until then, the file may be staged for a later day.
    pub is_reload_due: bool,
    /// A file whose certificate is in the last quarter of its life, and in its last 14 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiring: Option<String>,
    /// The only job that is [tied](decisions.md#certificates) to that file, if its timer is active
    /// and it neither runs nor has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Whether that file is about to expire, and the job's timer comes too late for it.
    pub is_job_due: bool,
    /// Whether the service has a reload.
    pub can_reload: bool,
    /// Why a reload, also one by that job, would do more than to load a good certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hazard: Option<String>,
}

pub(super) async fn read(facts: &Facts) -> Read<Renewal> {
    let known = facts.known_good()?.unwrap_or_default();
    let all = blocking(move || certificates::configured(&known)).await?;
    if all.is_empty() {
        return Ok(None);
    }

    let now = hale_host::time::timestamp(SystemTime::now());
    let mut renewal = Renewal::default();
    let mut staged = None;
    for file in all.iter().filter(|file| file.is_new).take(MAX_HANDSHAKES) {
        let found = Box::pin(renewal.compare(facts, file, &all, now)).await?;
        staged = staged.or(found);
    }

    let mut expiring = Vec::from_iter(all.into_iter().filter(|file| file.expires_soon));
    expiring.sort_by_key(|file| file.leaf.not_after);
    if !expiring.is_empty() {
        let jobs = Box::pin(timers::jobs(now)).await?;
        renewal = blocking(move || renewal.with_job(&expiring, &jobs, now)).await?;
    }

    // A reload for one certificate loads all of them.
    if renewal.is_reload_due || renewal.is_job_due {
        renewal.hazard = renewal.hazard.or(staged);
    }
    renewal.can_reload = facts.target().settings.contains_key("reload_command")
        || facts.unit().await?.is_some_and(|unit| unit.can_reload);
    if renewal.hazard.is_none() && (renewal.unloaded.is_some() || renewal.job.is_some()) {
        renewal.hazard = Box::pin(hazard_of_reload(facts)).await?;
    }
    Ok(Some(renewal))
}

impl Renewal {
    /// Asks the service whether it has loaded a file, which some do by themselves. Describes a
    /// file that may be staged, because the certificate in use has time left.
    async fn compare(
        &mut self,
        facts: &Facts,
        file: &Configured,
        all: &[Configured],
        now: Timestamp,
    ) -> Result<Option<String>, ReadError> {
        let name = file
            .leaf
            .names
            .first()
            .map_or("localhost".into(), |name| name.replace('*', "www"));
        let mut presented = certificate::presented(facts, &name).await?.into_iter();
        let is_on_disk = |der: &[u8]| all.iter().any(|other| other.leaf.der == der);
        let Some(old) = presented.find(|one| !is_on_disk(&one.der)) else {
            return Ok(None);
        };

        let path = file.paths[0].clone();
        let shown = path.display().to_string();
        let is_later = file.leaf.not_after > old.not_after;
        let is_due = certificates::is_due(old.not_before, old.not_after, now);
        let left = span(old.not_after.since(now));
        let compared = blocking(move || certificate::compare(&path, &old)).await?;
        let is_as_good = compared.is_some_and(|new| {
            new.is_trusted && new.missing_names.is_empty() && new.days_left >= 0
        });
        if !is_as_good {
            self.hazard = Some(format!(
                "{shown} is not valid now, lacks a name or has an untrusted issuer"
            ));
        }

        if is_later && !self.is_reload_due {
            self.unloaded = Some(shown.clone());
            self.is_reload_due = is_due;
        }
        Ok((!is_due).then(|| {
            format!("a reload would also load {shown}, although the one in use has {left} left")
        }))
    }

    /// Adds the first file whose job is due, or else the first file. This blocks.
    fn with_job(mut self, expiring: &[Configured], jobs: &[Job], now: Timestamp) -> Self {
        let commands = Vec::from_iter(jobs.iter().map(|job| commands::of(&job.definition)));
        for file in expiring {
            let all = jobs.iter().zip(&commands);
            let tied = all.filter_map(|(job, text)| tie::renews(text, file).then_some(job));
            let job = match Vec::from_iter(tied)[..] {
                [only] if only.is_idle => Some(only),
                _ => None,
            };

            let (from, until) = (file.leaf.not_before, file.leaf.not_after);
            let is_due = job.is_some_and(|job| is_job_due(from, until, job.next_run, now));
            if self.expiring.is_none() || is_due && !self.is_job_due {
                self.expiring = Some(file.paths[0].display().to_string());
                self.job = job.map(|job| job.unit.clone());
                self.is_job_due = is_due;
            }
        }
        self
    }
}

/// Returns whether a job must run ahead of its timer. Its hour may have been chosen because it
/// interrupts the service.
fn is_job_due(
    from: Timestamp,
    until: Timestamp,
    next_run: Option<Timestamp>,
    now: Timestamp,
) -> bool {
    let is_too_late = next_run.is_none_or(|at| at.plus(JOB_DURATION) >= until);
    is_too_late && certificates::is_due(from, until, now)
}

async fn hazard_of_reload(facts: &Facts) -> Result<Option<String>, ReadError> {
    let changes = Box::pin(snapshots::differences(facts)).await?;
    let mut pending = changes
        .iter()
        .filter(|c| c.state != State::Good && c.part <= Part::Configuration);
    if let Some(edit) = pending.find(|change| !known_good::is_key(Path::new(&change.subject))) {
        return Ok(Some(excerpt(&format!(
            "a reload would also put the change of {} in force",
            edit.subject
        ))));
    }

    let risks = Box::pin(risks::of_start(facts)).await?;
    let mut risks = risks.into_iter();
    let blocker = risks.find(|risk| risk.blocks_start || risk.kind == hale_model::risk::Kind::Key);
    Ok(blocker.map(|risk| risk.problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_runs_early_only_if_its_timer_would_let_the_certificate_expire() {
        let hour = |n: i64| Timestamp::from_secs(n * 3600);
        for (left, timer, expected) in [
            (48, Some(12), false),
            (48, Some(47), false),
            (48, Some(48), true),
            (48, None, true),
            (-1, Some(1), true),
            (240, Some(700), false),
        ] {
            let found = is_job_due(hour(left - 2160), hour(left), timer.map(hour), hour(0));
            assert_eq!(found, expected, "{left} h left, timer in {timer:?} h");
        }
    }
}
