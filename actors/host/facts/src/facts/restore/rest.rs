//! The row `rest`: whether the author of a change is done. Every function blocks.

use super::deploys::Deploy;
use super::loader::Loader;
use super::plan::Planner;
use hale_host::time::timestamp;
use hale_model::change::{Change, Part};
use hale_model::human::span;
use hale_snapshots::authors::{self, Site};
use hale_snapshots::blame::Suspect;
use hale_snapshots::known_good::Revert;
use hale_snapshots::safety::{Question, Safety};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// How long a change rests if its author has requested the start.
pub(super) const REQUESTED_REST: Duration = Duration::from_secs(15);
/// The same if it takes effect at once, so that no restart marks its end.
const IMMEDIATE_REST: Duration = Duration::from_secs(60);
/// The same for any other change, which may be one step of a deploy that runs elsewhere.
const UNREQUESTED_REST: Duration = Duration::from_secs(180);
/// How long a terminal must have had no input.
const TERMINAL_REST: Duration = Duration::from_secs(120);

/// Returns the time since the service's files last changed.
pub(super) fn age(suspects: &[Suspect], chosen: &[Revert]) -> Duration {
    let is_file = |change: &&Change| {
        let path = Path::new(&change.subject);
        path.is_absolute() && change.part <= Part::Configuration
            || chosen.iter().any(|one| one.path == path)
    };
    let changes = suspects.iter().map(|one| &one.change).filter(is_file);
    let last_at = changes.map(|change| change.at).max().unwrap_or_default();
    timestamp(SystemTime::now()).since(last_at)
}

impl Planner<'_> {
    /// Returns how long the restore has yet to wait, given the `age` of the last change.
    pub(super) fn measure_rest(
        &self,
        tied: &[&Suspect],
        (chosen, deploys): (&[Revert], &[Deploy<'_>]),
        age: Duration,
        safety: &mut Safety,
    ) -> Duration {
        let site = Site::of(chosen, deploys.iter().map(|deploy| deploy.root.as_path()));
        let others = self.store.others(self.service);
        match authors::on(&site, &self.fault.pids, self.latest, &others) {
            Ok(found) => safety.objects(
                Question::Rest,
                found.map(|work| self.mask.apply_to_statement(&work)),
            ),
            Err(error) => {
                let why = format!("Hale cannot see whether a deploy is in progress: {error}");
                safety.unknown(Question::Rest, &why);
            }
        }

        let period = match self.loader {
            Loader::Author => REQUESTED_REST,
            _ if tied.iter().all(|one| self.is_immediate(&one.change)) => IMMEDIATE_REST,
            _ => UNREQUESTED_REST,
        };
        let may_be_unfinished = period > REQUESTED_REST && age < period;
        safety.objects(
            Question::Rest,
            may_be_unfinished.then(|| {
                let period = span(period);
                format!("the change is less than {period} old and no one has requested a start since, so it may be unfinished")
            }),
        );

        period.saturating_sub(age).max(self.measure_typing(safety))
    }

    fn measure_typing(&self, safety: &mut Safety) -> Duration {
        let input = self.terminals.last_input().unwrap_or_else(|error| {
            let why = format!("Hale cannot see whether someone is at a terminal: {error}");
            safety.unknown(Question::Rest, &why);
            None
        });
        let Some(input) = input else {
            return Duration::ZERO;
        };

        let left = TERMINAL_REST.saturating_sub(timestamp(SystemTime::now()).since(input.at));
        safety.objects(
            Question::Rest,
            (!left.is_zero()).then(|| {
                format!(
                    "{} has typed on {} in the last 2 min",
                    input.user, input.terminal
                )
            }),
        );
        left
    }

    /// Returns whether a change is in force without a start.
    fn is_immediate(&self, change: &Change) -> bool {
        let is_prompt =
            (self.fault.began_at).is_some_and(|at| at.since(change.at) <= REQUESTED_REST);
        match change.part {
            Part::Permissions | Part::Directory => true,
            Part::Configuration if self.fault.has_good_process && is_prompt => true,
            _ => self.latest.is_live(change.subject.as_ref()),
        }
    }
}
