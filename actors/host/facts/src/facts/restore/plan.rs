//! Chooses how far back each change that is tied to the fault is undone. Every function blocks.

use super::Restore;
use super::author::Authorship;
use super::loader::Loader;
use super::rest::{self, REQUESTED_REST};
use hale_host::terminal::Terminals;
use hale_host::text::excerpt;
use hale_model::change::{Change, Kind, Part, State};
use hale_model::log_meaning::without_time;
use hale_model::{Digest, ServiceName};
use hale_snapshots::blame::{Fault, Suspect, Tie};
use hale_snapshots::known_good::data::Stores;
use hale_snapshots::known_good::{Goal, Mask, Rejections, Revert, Snapshot, Store, diff};
use hale_snapshots::safety::{Question, Safety};
use std::sync::Arc;

/// The most paths that one restore changes.
const MAX_REVERTS: usize = 32;

pub(super) struct Planner<'a> {
    pub(super) store: &'a Store,
    pub(super) service: &'a ServiceName,
    pub(super) latest: &'a Snapshot,
    /// The snapshots before the latest.
    pub(super) earlier: &'a [Arc<Snapshot>],
    pub(super) fault: &'a Fault,
    pub(super) loader: Loader,
    /// Who has changed a package, an image or an owner, unless a deploy's author consents.
    pub(super) authorship: Option<Authorship>,
    /// Why a package or an image cannot go back.
    pub(super) obstacle: Option<String>,
    pub(super) terminals: &'a Terminals,
    pub(super) mask: &'a Mask,
    pub(super) rejections: Rejections,
    /// The service's stores as they are now, if a release is at stake.
    pub(super) stores: Option<Stores>,
    /// The places on the host to which its container writes, if a deploy is being undone.
    pub(super) volumes: Vec<std::path::PathBuf>,
    /// The failed deploy whose author consents to the restore.
    pub(super) consent: Option<hale_snapshots::known_good::Announced>,
    /// What else may have caused that failure.
    pub(super) other_cause: Option<String>,
}

impl Planner<'_> {
    pub(super) fn plan(
        &self,
        suspects: &[Suspect],
        ties: Vec<Option<Tie>>,
        reverts: &[Vec<Revert>],
    ) -> Restore {
        let (mut restore, mut chosen) = (Restore::default(), Vec::<Revert>::new());
        let (mut unheld, mut safety) = (None, Safety::default());
        let mut tied = vec![];
        for ((suspect, tie), ways) in suspects.iter().zip(ties).zip(reverts) {
            // A change away from a rejected state is Hale's own restore.
            let Some(tie) = tie.filter(|_| {
                self.consent.is_some()
                    || !ways
                        .last()
                        .is_some_and(|way| self.is_own_work(way, &suspect.change))
            }) else {
                continue;
            };
            let errors = self.errors(&tie);
            let quote = without_private_values(self.mask.apply(&tie.quote), suspects);
            let evidence = excerpt(&format!("{}{quote}", tie.statement));
            let mut change = Change {
                evidence: Some(evidence),
                ..suspect.change.clone()
            };
            if let Some((skipped, revert)) = self.choose(ways, &errors) {
                self.note_return(revert, &mut change, &mut restore);
                if let Some((old, new)) = revert.texts(self.store, self.service) {
                    change.diff = change
                        .diff
                        .and_then(|_| diff::blaming(&revert.path, &old, &new, &errors));
                }
                revert.add_hazards(self.store, self.service, self.latest, &mut safety);
                if skipped > 0 {
                    safety.objects(
                        Question::Undo,
                        Some(format!(
                            "it would undo the last {} edits of {}",
                            skipped + 1,
                            change.subject
                        )),
                    );
                }
                if !chosen.contains(revert) {
                    chosen.push(revert.clone());
                }
            }
            // The earlier version does not use what has been added.
            if ways.is_empty() && change.kind != Kind::Added {
                unheld.get_or_insert_with(|| change.subject.clone());
            }
            restore.doubt = restore.doubt.or(tie.doubt.map(str::to_owned));
            restore.fails_test |= tie.is_tested;
            restore.needs_auto_revert |= match change.part {
                Part::Permissions | Part::Directory => false,
                Part::Configuration => !tie.is_tested,
                _ => true,
            };
            restore.tied.push(change);
            tied.push(suspect);
        }
        if tied.is_empty() && self.consent.is_none() {
            return restore;
        }

        let is_partial = unheld.is_some();
        if restore.tied.iter().any(Change::is_upgrade) {
            restore.obstacle = self.obstacle.as_deref().map(excerpt);
        }
        let lack = match (&restore.obstacle, unheld) {
            (Some(why), _) => format!("there is no way back: {why}"),
            (None, Some(subject)) => {
                format!("Hale does not hold the earlier version of {subject} whole")
            }
            (None, None) if chosen.is_empty() => "Hale cannot take back what was added".into(),
            (None, None) => format!("more than {MAX_REVERTS} paths have changed"),
        };
        if is_partial || chosen.len() > MAX_REVERTS {
            chosen.clear();
        }
        chosen.sort_by(|a, b| (a.part, &a.path).cmp(&(b.part, &b.path)));
        restore.parts = chosen
            .iter()
            .map(|one| format!("{:?}", one.part).to_lowercase())
            .collect();
        restore.parts.dedup();
        restore.version = Revert::version_of(&chosen);
        restore.withdrawal = chosen
            .iter()
            .find_map(|one| one.withdrawal.as_deref().map(excerpt));
        self.measure(&mut restore, (suspects, &tied), (&chosen, lack), safety);
        restore.actions = chosen.into_iter().map(|one| one.description).collect();
        restore
    }

    /// Completes the answers. `lack` says why nothing is chosen, if that is so.
    fn measure(
        &self,
        restore: &mut Restore,
        (suspects, tied): (&[Suspect], &[&Suspect]),
        (chosen, lack): (&[Revert], String),
        mut safety: Safety,
    ) {
        let deploys = self.deploys(chosen, &mut safety);
        if tied.is_empty() || chosen.iter().any(Revert::is_release) {
            self.measure_data(&restore.tied, chosen, &deploys, &mut safety);
        }
        for deploy in &deploys {
            let place = (deploy.root.as_path(), deploy.tree);
            (deploy.delta).add_hazards(self.store, place, self.latest, &mut safety);
            safety.objects(Question::Undo, deploy.delta.obstacle.clone());
        }

        let mut contents = chosen.iter().filter(|one| one.part <= Part::Configuration);
        let bar = contents.find_map(|one| {
            self.store
                .bar(self.service, &one.path, self.latest.taken_at)
        });
        safety.objects(Question::Undo, bar);

        // What has been found so far needs approval in every mode.
        restore.hazard = safety.reasons(&[Question::Access, Question::Undo]);
        if tied.iter().all(|one| one.change.state != State::Good) {
            let rollback = self.rollback(chosen, &deploys);
            restore.withdrawal = (restore.withdrawal.take()).or(rollback.as_deref().map(excerpt));
        }
        safety.objects(
            Question::Access,
            restore
                .withdrawal
                .clone()
                .or_else(|| chosen.iter().find_map(|one| one.widening(self.latest))),
        );
        safety.objects(Question::Cause, restore.doubt.clone());
        safety.objects(
            Question::Undo,
            restore
                .has_returned
                .then(|| "the change has returned after a restore".into()),
        );
        safety.objects(
            Question::Undo,
            (chosen.is_empty() && !tied.is_empty()).then_some(lack),
        );

        let age = rest::age(suspects, chosen);
        match self.consent {
            Some(_) => self.measure_verdict(&mut safety),
            None => self.measure_failure(tied, &deploys, age >= REQUESTED_REST, &mut safety),
        }
        if let Some(authorship) = &self.authorship {
            authorship.note(&mut safety);
        }
        self.measure_scope((suspects, tied), chosen, &deploys, &mut safety);
        let rest = self.measure_rest(tied, (chosen, &deploys), age, &mut safety);
        restore.rest_ms = rest.as_millis() as u64;

        restore.is_upgrade = chosen.iter().any(|one| one.upgrade.is_some());
        restore.replaces_container = chosen.iter().any(|one| matches!(one.goal, Goal::Image(_)));
        let is_started_with = |change: &Change| {
            change.part == Part::Configuration && Some(change.at) <= self.fault.started_at
        };
        restore.needs_restart = !restore.fails_test && restore.tied.iter().any(is_started_with);
        restore.manager_unit.clone_from(&self.fault.manager_unit);
        restore.safety = safety.0;
        self.apply_consent(restore);
    }

    /// A rejected state that has since become known good may be restored like any other.
    fn is_own_work(&self, way: &Revert, change: &Change) -> bool {
        self.rejections
            .get(&way.goal_fingerprint())
            .is_some_and(|at| change.state == State::Good || *at > self.latest.taken_at)
    }

    fn is_rejected(&self, way: &Revert) -> bool {
        self.rejections.contains_key(&way.goal_fingerprint())
    }

    /// Returns the texts that may name the faulty line, the most telling first.
    fn errors<'a>(&'a self, tie: &'a Tie) -> Vec<&'a str> {
        let tested = self
            .fault
            .rejection
            .iter()
            .flat_map(|output| output.lines());
        let logged = self.fault.errors.iter().map(|(_, text)| text.as_str());
        tie.quote.lines().chain(tested).chain(logged).collect()
    }

    /// Returns the newest version that may work, and the number of newer ones.
    fn choose<'a>(&self, ways: &'a [Revert], errors: &[&str]) -> Option<(usize, &'a Revert)> {
        let (whole, partial) = ways.split_last()?;
        let (known, current) = whole.texts(self.store, self.service).unwrap_or_default();
        let blamed = diff::blamed_line(&known, &current, errors);
        let count = |text: &str| text.lines().filter(|line| Some(*line) == blamed).count();
        let may_work = |(_, way): &(usize, &Revert)| {
            let texts = way.texts(self.store, self.service);
            texts.is_some_and(|(old, _)| blamed.is_none() || count(&old) < count(&current))
                && !self.is_rejected(way)
                && !self.rejections.contains_key(&way.attempt())
        };
        partial
            .iter()
            .enumerate()
            .find(may_work)
            .or(Some((partial.len(), whole)))
    }

    /// Recognizes a change that Hale has undone before, by its content or by its error.
    fn note_return(&self, revert: &Revert, change: &mut Change, restore: &mut Restore) {
        // Its author has asked for this undo too, and the next release is another one whatever its error is.
        if self.consent.is_some() {
            return;
        }

        let evidence = change.evidence.get_or_insert_default();
        let signature = signature(&change.subject, evidence);
        restore.signatures.push(signature.to_string());
        if let Some(at) = [revert.fingerprint, signature]
            .iter()
            .find_map(|key| self.rejections.get(key))
        {
            restore.has_returned = true;
            *evidence = format!(
                "the change has returned since Hale undid it at {at}; correct it at its source, \
                 such as configuration management"
            );
        }
    }
}

/// Identifies an error of a path, whatever its time, process and line number are.
fn signature(path: &str, error: &str) -> Digest {
    const CALENDAR: &str =
        "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec";
    let error = without_time(error);
    let is_lasting = |word: &&str| {
        !word.is_empty()
            && !word.contains(char::is_numeric)
            && !CALENDAR.split(' ').any(|name| name == *word)
    };
    let words = error
        .split(|c: char| !c.is_alphanumeric())
        .filter(is_lasting);
    Digest::of_parts(&Vec::from_iter(words.chain([path]).map(str::as_bytes)))
}

/// Masks what an error quotes from the files whose values are never shown.
fn without_private_values(evidence: String, suspects: &[Suspect]) -> String {
    let is_private = |one: &&Suspect| one.change.diff.is_none() && one.change.part != Part::Release;
    let edits = suspects
        .iter()
        .filter(is_private)
        .filter_map(|one| one.edit.as_ref());
    edits.fold(evidence, |text, edit| edit.mask(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_depends_only_on_the_path_and_the_words_of_the_error() {
        let first = signature(
            "/a",
            "fails: [Mon Jan 4 10:00:01] 7#7: unknown `brotli` in a:4",
        );
        assert_eq!(
            first,
            signature(
                "/a",
                "fails: [Tue Jan 5 09:10:00] 81#81: unknown `brotli` in a:15"
            )
        );
        assert_ne!(
            first,
            signature(
                "/a",
                "fails: [Mon Jan 4 10:00:01] 7#7: unknown `gzp` in a:4"
            )
        );
        assert_ne!(
            first,
            signature(
                "/b",
                "fails: [Mon Jan 4 10:00:01] 7#7: unknown `brotli` in a:4"
            )
        );
    }
}
