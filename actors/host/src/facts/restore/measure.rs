//! Measures what a planned restore could lose, and whether its data and its authors allow it. Every
//! function blocks.

use super::plan::Planner;
use super::{Question, Restore, Safety};
use crate::facts::cause::Kind as Cause;
use crate::facts::log::timestamp;
use crate::known_good::tree::{self, Delta, Tree};
use crate::known_good::{self, Goal, Revert};
use crate::path::{self, Last};
use crate::{served, work};
use hale_model::Timestamp;
use hale_model::change::{Change, Part, State};
use hale_model::pattern::Pattern;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// How long the files must have been unchanged.
const REST_PERIOD: Duration = Duration::from_secs(15);
/// Changes that are further apart are separate deploys, if each is in force at once.
const MAX_DEPLOY_PERIOD: Duration = Duration::from_secs(300);

static MIGRATION: Pattern =
    Pattern::new(r"(^|[/_.-])(migrat(e|ions?)|alembic|flyway|liquibase|backfill)[/_.-]|\.sql$");
/// Shows that an error arose while a file was loaded, which does not depend on any request.
static LOADING: Pattern = Pattern::new(
    r"in <(module|main|top \(required\))>$|PHP Parse error|#0 \S+ (require|include)(_once)?\(",
);

/// A tree of the snapshot, where its successor is, and how they differ.
pub(super) type Deploy<'a> = (&'a Tree, PathBuf, Arc<Delta>);

impl Planner<'_> {
    /// Compares each tree with its successor: the same directory, or the one behind a switched link.
    pub(super) fn deploys(&self, chosen: &[Revert], safety: &mut Safety) -> Vec<Deploy<'_>> {
        let mut all = vec![];
        for revert in chosen
            .iter()
            .filter(|one| one.part == Part::Release && one.path.is_absolute())
        {
            let real = |path: &Path| {
                path::resolve(path, Last::Follow)
                    .map(|found| found.path())
                    .unwrap_or_default()
            };
            let old = match &revert.goal {
                Goal::Link(target, _) => real(&revert.path.with_file_name(target)),
                _ => revert.path.clone(),
            };
            let is_related = |root: &Path| root.starts_with(&old) || old.starts_with(root);
            for (root, tree) in self
                .latest
                .trees
                .iter()
                .filter(|(root, _)| is_related(root))
            {
                let below = root.strip_prefix(&old).ok().and_then(Path::to_str);
                let new = below.map_or(root.clone(), |below| tree::at(&real(&revert.path), below));
                match revert
                    .delta
                    .clone()
                    .map_or_else(|| tree.compare(self.store, &new), Ok)
                {
                    Ok(delta) => all.push((tree, new, delta)),
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                    Err(error) => safety.unknown(
                        Question::Data,
                        &format!(
                            "Hale cannot read whether {} has a migration: {error}",
                            new.display()
                        ),
                    ),
                }
            }
            if !self.latest.trees.keys().any(|root| is_related(root))
                && !old.parent().is_some_and(known_good::is_shared)
            {
                safety.unknown(Question::Data, "the snapshot lacks the code tree, so Hale cannot see whether the deploy brought a migration");
            }
        }
        all
    }

    pub(super) fn measure_release(
        &self,
        deploys: &[Deploy<'_>],
        first_at: Timestamp,
        safety: &mut Safety,
    ) {
        let mut places = vec![];
        for (tree, root, delta) in deploys {
            delta.add_hazards(self.store, (root, tree), self.latest, safety);
            let brought = delta.steps.iter().filter(|step| {
                step.states[1] != Goal::Absent
                    && (step.states[0] == Goal::Absent || !tree::is_dependency(&step.name))
            });
            let mut names = brought.map(|step| &step.name).chain(&delta.left);
            let migration =
                names.find(|name| MIGRATION.matches(name) && !name.ends_with("__init__.py"));
            safety.objects(
                Question::Data,
                migration.map(|name| {
                    format!("the deploy brought the migration {name}, which may have run")
                }),
            );
            let is_in_place = self.latest.trees.contains_key(root);
            let data = delta
                .left
                .iter()
                .chain(&tree.data)
                .filter(|name| !known_good::is_code(name.as_ref()));
            places.extend(data.map(|name| (tree::at(root, name), tree.named_by.clone())));
            if is_in_place {
                safety.objects(Question::Undo, delta.obstacle.clone());
                if let Some(name) = &delta.unclear {
                    safety.unknown(Question::Data, &format!("{name} changed with the deploy, but may be data and would stay as it is"));
                }
                let is_long =
                    tree.is_live && delta.last_at.since(delta.first_at) > MAX_DEPLOY_PERIOD;
                safety.objects(
                    Question::Loss,
                    is_long.then(|| {
                        "it would undo earlier deploys too, with which the service has worked"
                            .into()
                    }),
                );
            }
        }
        let is_live = deploys.iter().any(|(tree, ..)| tree.is_live);
        let left_at = self.fault.left_at.filter(|_| !is_live).unwrap_or(first_at);
        match self.latest.data_written_since(left_at, places) {
            Ok(file) => safety.objects(Question::Data, file.map(|file| format!("{} has been written since the previous release last ran, and may not fit it", file.display()))),
            Err(place) => safety.unknown(Question::Data, &format!("Hale cannot list all data files in {}", place.display())),
        }
    }

    pub(super) fn measure_loss(
        &self,
        restore: &Restore,
        deploys: &[Deploy<'_>],
        safety: &mut Safety,
    ) {
        let tied = &restore.tied;
        let (fault, served) = (self.fault, served::recent(self.service.as_str()));
        let other = tied
            .iter()
            .filter(|change| !self.latest.is_live(change.subject.as_ref()))
            .find_map(|change| self.store.working_with(change));
        safety.objects(
            Question::Loss,
            other.map(|name| format!("{name} works with the same change")),
        );
        // Until the files have rested, the log still has requests from before the change.
        let serves =
            served.filter(|percent| *percent > 0 && restore.rest_ms == 0 && fault.is_running);
        let loss = if tied.iter().any(|change| change.state == State::Good) {
            Some("the service has worked with the change".into())
        } else if !fault.is_failing {
            Some("the service still passes its checks".into())
        } else if fault.cause == Cause::Moved || fault.has_moved {
            Some("the service listens on a new address, which may be intended".into())
        } else {
            serves.map(|percent| format!("the service still serves {percent} % of its requests"))
        };
        safety.objects(Question::Loss, loss);
        if fault.may_serve && served.is_none() {
            safety.unknown(Question::Loss, "the service still responds, and no access log shows whether its clients are served");
        }
        // Such an edit may close a site, or announce maintenance.
        if fault.is_quiet && safety.reasons(&[Question::Loss]).is_none() {
            safety.unknown(
                Question::Loss,
                "the service runs and logs no error, so the effect of the change may be intended",
            );
        }
        let steps = deploys
            .iter()
            .flat_map(|(_, root, delta)| delta.steps.iter().map(|step| tree::at(root, &step.name)));
        let files =
            Vec::from_iter(steps.chain(tied.iter().map(|change| PathBuf::from(&change.subject))));
        let lines = fault
            .frames
            .iter()
            .chain(fault.errors.iter().map(|(_, text)| text));
        let mut loading = lines
            .filter(|line| LOADING.matches(line))
            .map(|line| line.replace("/./", "/"));
        let fails_to_load = loading.any(|line| {
            files
                .iter()
                .any(|file| line.contains(&*file.to_string_lossy()))
        });
        let may_be_provoked = fault.is_provokable && (!fails_to_load || serves.is_some());
        safety.objects(
            Question::Cause,
            may_be_provoked.then(|| "a client could have caused these failures".into()),
        );
    }

    /// Returns for how many milliseconds the files have yet to rest.
    pub(super) fn measure_work(
        &self,
        changes: &[&Change],
        chosen: &[Revert],
        safety: &mut Safety,
    ) -> u64 {
        let edits = changes.iter().filter(|change| {
            change.part <= Part::Configuration && change.subject.starts_with('/')
                || chosen
                    .iter()
                    .any(|one| one.path == Path::new(&change.subject) && one.path.is_absolute())
        });
        let last_at = edits.map(|change| change.at).max().unwrap_or_default();
        let paths = Vec::from_iter(
            chosen
                .iter()
                .map(|one| one.path.as_path())
                .filter(|path| path.is_absolute()),
        );
        match work::authors::on(&paths, &self.fault.pids, self.latest.unit.as_deref()) {
            Ok(found) => safety.objects(Question::Work, found.map(|work| self.mask.apply(&work))),
            Err(error) => safety.unknown(
                Question::Work,
                &format!("Hale cannot see whether a deploy is in progress: {error}"),
            ),
        }
        REST_PERIOD
            .saturating_sub(timestamp(SystemTime::now()).since(last_at))
            .as_millis() as u64
    }
}
