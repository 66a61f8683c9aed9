//! Compares the files of a failed service with its snapshot, and with the time of its failure.

use super::evidence::Evidence;
use super::patterns::Test;
use super::{Kind, blocking};
use crate::facts::{Facts, snapshots};
use hale_host::unit::last_run;
use hale_host::{ReadError, config_test, path};
use hale_model::Timestamp;
use hale_model::change::{self, Change, Part, State};
use hale_snapshots::known_good::Snapshot;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The causes that another configuration or release can remove, unless Hale still measures them.
const CONFIGURABLE: [Kind; 5] = [
    Kind::BadConfig,
    Kind::AuthFailed,
    Kind::QueryRejected,
    Kind::MissingFile,
    Kind::OutOfMemory,
];
pub(in crate::facts) const RESOLVER_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];

/// When a service's files last changed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Edits {
    /// A file or link of its definition, release or configuration.
    pub(super) file: Option<Timestamp>,
    /// One of its configuration directories, from which a bad file may have been removed.
    pub(super) directory: Option<Timestamp>,
    /// The host's name resolution.
    pub(super) resolver: Option<Timestamp>,
}

/// Also adds the differences from the snapshot to the evidence.
pub(super) async fn read(facts: &Facts, evidence: &mut Evidence) -> Result<Edits, ReadError> {
    let is_needed = evidence.fails_to_start() || !evidence.findings.is_empty();
    let unit = evidence
        .unit
        .clone()
        .filter(|_| is_needed && evidence.failed_at().is_some());
    let Some(unit) = unit else {
        return Ok(Edits::default());
    };
    let snapshot = evidence.snapshot.clone();
    // If the comparison fails, the guesses from modification times remain.
    if snapshot.is_some()
        && let Ok(mut changes) = Box::pin(snapshots::differences(facts)).await
    {
        changes.retain(|c| c.state != State::Good && !matches!(c.part, Part::Network | Part::Role));
        evidence.changes = Some(changes);
    }
    let rejected = evidence
        .findings
        .iter()
        .filter(|f| f.cause.kind == Kind::BadConfig);
    let mut files: Vec<PathBuf> = rejected
        .filter_map(|f| f.cause.path.as_ref())
        .map(PathBuf::from)
        .collect();
    let added = evidence
        .changes
        .iter()
        .flatten()
        .filter(|c| is_setting(c.part));
    files.extend(added.map(|change| PathBuf::from(&change.subject)));
    let deployed = evidence
        .changes
        .iter()
        .flatten()
        .filter(|c| c.part == Part::Release && c.state == State::Pending)
        .map(|c| c.at)
        .max();
    let deployed = deployed.max(
        snapshot
            .as_ref()
            .and_then(|known| facts.resources.known_good.restored_at(known)),
    );
    let edits = blocking(move || {
        match &snapshot {
            Some(known) => files.extend(known.files.keys().chain(known.links.keys()).cloned()),
            None => files.extend(last_run::config_files(&unit.name, &unit.shown)),
        }
        Edits {
            file: last_change(&files).max(deployed),
            directory: snapshot
                .as_deref()
                .and_then(|known| last_change(config_directories(known))),
            resolver: last_change(RESOLVER_FILES),
        }
    });
    edits.await
}

fn is_setting(part: Part) -> bool {
    matches!(part, Part::Configuration | Part::Definition)
}

/// Returns the directories of a service's configuration files. A top-level directory, such as
/// `/etc`, changes for other reasons.
pub(in crate::facts) fn config_directories(snapshot: &Snapshot) -> impl Iterator<Item = &Path> {
    let files = snapshot
        .files
        .iter()
        .filter(|(_, file)| file.part == Part::Configuration);
    let parents = files.filter_map(|(path, _)| path.parent());
    parents.filter(|parent| parent.components().count() > 2)
}

/// Uses the status change time, which a copy that preserves times also sets.
fn last_change<P: AsRef<Path>>(paths: impl IntoIterator<Item = P>) -> Option<Timestamp> {
    let changed_at = |path: P| {
        let resolved = path::resolve(path, path::Last::Keep).ok()?;
        let found = resolved.metadata().ok()?;
        let millis = found.ctime().saturating_mul(1000);
        Some(Timestamp::from_millis(
            millis.saturating_add(found.ctime_nsec() / 1_000_000),
        ))
    };
    paths.into_iter().filter_map(changed_at).max()
}

pub(super) fn apply(evidence: &mut Evidence, edits: Edits) {
    let Some(failed_at) = evidence.failed_at() else {
        return;
    };
    replace_guesses(evidence);
    let is_known_good = evidence.changes.as_ref().is_some_and(Vec::is_empty);
    let is_untried = |at: Option<Timestamp>| at > Some(failed_at);
    let is_configurable = |kind: Kind| CONFIGURABLE.contains(&kind);
    if is_untried(edits.file) || is_known_good && is_untried(edits.directory) {
        // A wrong address is measured as long as the log names it, but the service no longer uses it.
        let is_address =
            |kind| is_known_good && matches!(kind, Kind::DependencyDown | Kind::PortInUse);
        let mut kinds = evidence.findings.iter().map(|finding| finding.cause.kind);
        let logged = kinds.find(|kind| is_configurable(*kind));
        if logged.is_some() || evidence.fails_to_start() {
            evidence.repair(logged.unwrap_or(Kind::BadConfig), is_configurable);
        }
        for finding in &mut evidence.findings {
            finding.is_cleared |= is_untried(edits.file) && is_address(finding.cause.kind);
        }
    }
    // The file may have been put back between its reading and the exit. If none was touched, the
    // fault is in one that the snapshot lacks. A file that is older than the snapshot was never away.
    let worked_at = evidence.snapshot.as_ref().map(|known| known.taken_at);
    let was_put_back = is_known_good
        && edits.file > Some(failed_at.minus(last_run::STARTUP_PERIOD)).max(worked_at);
    for finding in &mut evidence.findings {
        let is_of_file = finding.cause.kind == Kind::BadConfig || finding.test == Test::Path;
        finding.is_cleared |= was_put_back && is_of_file && !finding.cause.is_confirmed
            || finding.test == Test::Name && is_untried(edits.resolver);
    }
}

/// Clears a logged configuration error of an unchanged service whose own test passes by now, as when
/// a name in it resolves again.
pub(super) async fn retest(facts: &Facts, evidence: &mut Evidence) {
    let is_unchanged = evidence.changes.as_ref().is_some_and(Vec::is_empty);
    if is_unchanged
        && evidence
            .logged(|_| true)
            .is_some_and(|cause| cause.kind == Kind::BadConfig)
        && config_test::of_target(facts.target())
            .await
            .is_some_and(|(is_valid, _)| is_valid)
    {
        for finding in &mut evidence.findings {
            finding.is_cleared |= finding.cause.kind == Kind::BadConfig;
        }
    }
}

fn replace_guesses(evidence: &mut Evidence) {
    let (Some(unit), Some(changes)) = (&mut evidence.unit, &evidence.changes) else {
        return;
    };
    let tried = changes
        .iter()
        .find(|c| is_setting(c.part) && c.state == State::Unverified);
    unit.changed_config_file = tried
        .filter(|_| unit.crashed_on_start)
        .map(|c| c.subject.clone());
    let is_lost =
        |change: &&Change| change.kind == change::Kind::Removed || change.part == Part::Mount;
    let lost: Vec<&Change> = changes.iter().filter(is_lost).collect();
    let is_there = |path: &String| {
        lost.iter()
            .all(|c| !Path::new(path).starts_with(&c.subject))
    };
    unit.restored_path = unit.restored_path.take().filter(is_there);
}
