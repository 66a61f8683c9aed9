//! The restore of a failed deploy whose author consents. The deploy's watch has measured the failure,
//! and its period shows which changes belong to it.

use super::Restore;
use super::plan::Planner;
use hale_model::change::{Part, State};
use hale_snapshots::blame::{Fault, Suspect, Tie};
use hale_snapshots::known_good::Announced;
use hale_snapshots::safety::{Answer, Question, Safety};

/// Ties all changes of the deploy, and no other. Returns another cause of the failure, if one shows.
pub(super) fn tie(
    deploy: &Announced,
    suspects: &[Suspect],
    ties: &mut [Option<Tie>],
    fault: &Fault,
) -> Option<String> {
    let is_open =
        |one: &Suspect| one.change.state != State::Good && one.change.part <= Part::Directory;
    let is_own = |one: &Suspect| is_open(one) && one.change.at >= deploy.began_at;
    // A command that only restarts or reloads deploys what was waiting for that.
    let only_loads = !suspects.iter().any(is_own);

    let (mut earlier, mut is_blamed) = (None, false);
    for (suspect, tie) in suspects.iter().zip(ties) {
        let found = tie.take();
        let is_certain = found.as_ref().is_some_and(|tie| tie.doubt.is_none());
        let is_loaded =
            is_open(suspect) && (found.is_some() || suspect.change.state == State::Unverified);
        if is_own(suspect) || only_loads && is_loaded {
            is_blamed |= is_certain;
            *tie = found
                .filter(|_| is_certain)
                .or_else(|| Some(Tie::new("it belongs to the failed deploy ", &deploy.id)));
        } else if is_certain {
            earlier = Some(format!(
                "the error points to {}, which was changed before the deploy",
                suspect.change.subject
            ));
        }
    }

    let lost_mount = suspects
        .iter()
        .find(|one| one.change.part == Part::Mount && one.change.state != State::Good);
    let outage = (fault.is_failing && fault.has_lost_peer)
        .then(|| "a dependency is down, so the earlier version would fail too".to_owned());
    lost_mount
        .map(|one| one.change.summary.clone())
        .or(earlier.or(outage).filter(|_| !is_blamed))
}

impl Planner<'_> {
    /// Measures the rows `failure` and `cause`.
    pub(super) fn measure_verdict(&self, safety: &mut Safety) {
        safety.objects(Question::Cause, self.other_cause.clone());

        // The team has said what it intends.
        let consent = self.consent.as_ref().and_then(|deploy| deploy.consent);
        if consent.is_some_and(|consent| consent.fails_check || consent.is_requested) {
            return;
        }

        let fault = self.fault;
        let answer = fault
            .status
            .filter(|status| fault.is_running && matches!(status, 300..=399 | 401 | 403 | 503));
        let answer = answer.map(|status| {
            format!(
                "the service responds promptly with HTTP status {status}, which may be intended"
            )
        });
        safety.objects(Question::Failure, answer);

        let has_moved = fault.is_running && fault.is_silent && fault.has_moved;
        let why = "the service listens on a new address, which may be intended";
        safety.objects(Question::Failure, has_moved.then(|| why.into()));
    }

    /// Waives every `unknown`, and the rows `scope` and `rest`. The rows keep their answers, for the record.
    pub(super) fn apply_consent(&self, restore: &mut Restore) {
        let Some(deploy) = &self.consent else {
            return;
        };
        restore.deploy = Some(deploy.id.clone());
        restore.companions = deploy.stopped.iter().map(ToString::to_string).collect();

        let objecting = restore.safety.iter().filter(|row| {
            row.answer == Answer::Objects
                && !matches!(row.question, Question::Scope | Question::Rest)
        });
        let reasons = Vec::from_iter(objecting.flat_map(|row| row.reasons.clone()));
        restore.objection = (!reasons.is_empty()).then(|| reasons.join("; "));

        // A worker that has loaded the same release would keep it in memory. So would PHP-FPM, whose
        // cache has the files by their earlier paths.
        for (release, snapshots) in self.store.releases_since(deploy.began_at) {
            let name = release.service.to_string();
            if release.service != *self.service
                && release.state != State::Pending
                && !deploy.idle.contains(&release.service)
                && restore
                    .tied
                    .iter()
                    .any(|own| own.subject == release.subject)
                && snapshots.first().is_some_and(|other| {
                    !other.is_live(release.subject.as_ref()) || other.runs_scripts_of(self.latest)
                })
                && !restore.companions.contains(&name)
            {
                restore.companions.push(name);
            }
        }
    }
}
