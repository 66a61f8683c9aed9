//! The changes that may explain an incident, but that no restore undoes: a plugin that the
//! application has installed, a document that it has rewritten, and a package that is gone.
//!
//! They are only reported. The rows of a restore see the same files as data or as another's work.

use super::blame;
use crate::known_good::snapshot::modified_at;
use crate::known_good::tree::{self, MAX_BURST_GAP, written_at};
use crate::known_good::{
    Place, Purpose, RECENT_PERIOD, Snapshot, Store, compare, layout, versions,
};
use hale_host::blocking;
use hale_host::path::{Last, Resolved};
use hale_model::change::{Change, Part, State};
use hale_model::{ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The directories in which applications keep one entry for each plugin.
const PLUGIN_DIRECTORIES: &str =
    "addons apps custom_components extensions mods modules mu-plugins plugins themes";
/// The plugins that are one file, besides source code.
const PLUGIN_FILES: &str = "so hpi jpi phar wasm";
const MAX_PLUGIN_DIRECTORIES: usize = 16;
/// The limit for the plugins of a directory, and for the files at the top of one plugin.
const MAX_ENTRIES: usize = 200;
const MAX_CHANGES: usize = 8;
/// A service that fails this soon after a change has not shown that it works with it.
const TRIAL_PERIOD: Duration = Duration::from_secs(300);
/// The files of one deploy are written within this time, and so is a file before a crash that it causes.
const PROMPT_PERIOD: Duration = Duration::from_secs(60);

/// What is known about the incident.
#[derive(Debug, Clone, Default)]
pub struct Failure {
    /// When it began.
    pub began_at: Timestamp,
    /// When the last good process crashed, if no start has worked since.
    pub looping_since: Option<Timestamp>,
    /// The errors and their stack frames, unless it crashed once and a restart may help.
    pub errors: Vec<String>,
}

/// Returns the changes that the `listed` ones do not cover. Their evidence is not masked yet.
pub async fn find(
    store: &Store,
    service: ServiceName,
    known: Arc<Snapshot>,
    failure: Failure,
    listed: &[Change],
) -> Vec<Change> {
    let others = store.others(&service).into_iter();
    let runners = Vec::from_iter(others.filter(|other| other.runs_scripts_of(&known)));

    let mut all = vec![];
    for snapshot in [&known].into_iter().chain(&runners) {
        let removal = Box::pin(versions::removal(&service, snapshot)).await;
        all.extend(removal.filter(|change| failure.began_at.since(change.at) <= TRIAL_PERIOD));
    }

    let listed = listed.to_vec();
    let search = move || {
        let search = Search {
            service,
            known,
            failure,
            listed,
        };
        search.changes()
    };
    all.extend(blocking(search).await.unwrap_or_default());
    all
}

/// Every function blocks.
pub(super) struct Search {
    pub(super) service: ServiceName,
    pub(super) known: Arc<Snapshot>,
    pub(super) failure: Failure,
    pub(super) listed: Vec<Change>,
}

impl Search {
    /// Returns the changes of files, those with evidence first and then the newest.
    pub(super) fn changes(&self) -> Vec<Change> {
        let mut code = self.plugins();
        for (file, at) in self.cited_code() {
            match code.iter_mut().find(|(plugin, _)| file.starts_with(plugin)) {
                Some((_, known)) => *known = at.max(*known),
                None => drop(code.insert(file, at)),
            }
        }
        let since = self.known.started_at;
        let since = since.max(self.failure.began_at.minus(RECENT_PERIOD));
        let code = code.iter().filter(|(_, at)| **at > since);
        let code = code.filter_map(|(path, at)| {
            self.change(Part::Release, path, *at, "was installed or updated")
        });

        let mut all = Vec::from_iter(code.chain(self.documents()));
        all.sort_by_key(|change| std::cmp::Reverse((change.evidence.is_some(), change.at)));
        all.truncate(MAX_CHANGES);
        all
    }

    /// Describes a write, unless it followed the failure or is part of a listed change.
    fn change(&self, part: Part, path: &Path, at: Timestamp, predicate: &str) -> Option<Change> {
        let mut errors = self.failure.errors.iter();
        let error = errors.find(|line| blame::contains_path(line, &path.to_string_lossy()));

        let covers = |other: &Change| {
            let period = other.at.minus(PROMPT_PERIOD)..=other.at.plus(MAX_BURST_GAP);
            let is_shown = error.is_none() || other.summary.contains(layout::name(path));
            other.part <= Part::Configuration
                && path.starts_with(&other.subject)
                && period.contains(&at)
                && is_shown
        };
        if at > self.failure.began_at.plus(MAX_BURST_GAP) || self.listed.iter().any(covers) {
            return None;
        }

        let is_on_trial = self.failure.began_at.since(at) <= TRIAL_PERIOD;
        Some(Change {
            at,
            state: if is_on_trial {
                State::Unverified
            } else {
                State::Good
            },
            evidence: error.filter(|_| is_on_trial).cloned(),
            ..compare::change(&self.service, part, &path.to_string_lossy(), predicate)
        })
    }

    /// Returns each plugin in the trees and the other places, with the time of its installation.
    fn plugins(&self) -> BTreeMap<PathBuf, Timestamp> {
        let holds_plugins = |path: &Path| layout::is_in(PLUGIN_DIRECTORIES, layout::name(path));

        let mut directories = vec![];
        for (root, tree) in &self.known.trees {
            let names = tree.outline(root).into_iter().map(|(name, _)| name);
            let names = names.filter(|name| holds_plugins(name.as_ref()));
            let found = names.filter_map(|name| tree.open(root, &name).ok());
            directories.extend(found.take(MAX_PLUGIN_DIRECTORIES));
        }

        // A directory on the way to the service, such as `/srv/apps`, holds other applications.
        let is_own = |(path, place): &(&PathBuf, &Place)| {
            let is_used =
                place.purpose == Purpose::Data || self.known.named_directories.contains(*path);
            is_used
                && holds_plugins(path)
                && !self.known.trees.keys().any(|root| root.starts_with(path))
        };
        let places = self.known.places.iter().filter(is_own);
        let found = places.filter_map(|(path, _)| self.known.resolve(path, Last::Keep).ok());
        directories.extend(found.take(MAX_PLUGIN_DIRECTORIES));

        let mut all = BTreeMap::new();
        for directory in &directories {
            let entries = directory.entries().into_iter().flatten().take(MAX_ENTRIES);
            let plugins = entries.filter_map(|entry| directory.child(&entry.file_name()).ok());
            all.extend(plugins.filter_map(|one| Some((one.path(), installed_at(&one)?))));
        }
        all
    }

    /// Returns the source files in the trees that an error names, each with the time of its content.
    fn cited_code(&self) -> Vec<(PathBuf, Timestamp)> {
        let ends_path = |c: char| c.is_whitespace() || "\"'():,\\".contains(c);
        let words = self.failure.errors.iter();
        let words = words.flat_map(|line| line.split(ends_path)).map(Path::new);

        let dated = |file: &Path| {
            let mut trees = self.known.trees.iter();
            let (root, tree) = trees.find(|(root, _)| file.starts_with(root))?;
            let name = file.strip_prefix(root).ok()?.to_str()?;

            // A compiled template is written when it is first needed.
            let found = tree.open(root, name).ok().filter(|_| !tree.is_data(name))?;
            Some((file.to_owned(), written_at(found.metadata().ok()?)))
        };
        let files = words.filter(|word| word.is_absolute() && layout::is_code(word));
        files.take(MAX_ENTRIES).filter_map(dated).collect()
    }

    /// Returns the documents that were rewritten shortly before the failure.
    fn documents(&self) -> Vec<Change> {
        let is_unexplained = self.listed.iter().all(|change| change.evidence.is_none());
        let crashed_at = self.failure.looping_since.filter(|_| is_unexplained);

        let mut all = vec![];
        for (root, tree) in &self.known.trees {
            let rewritten = tree.documents.iter().filter_map(|(name, known_at)| {
                let at = written_at(tree.open(root, name).ok()?.metadata().ok()?);
                let path = tree::at(root, name);
                let is_new = at > *known_at && !self.known.files.contains_key(&path);
                self.change(Part::Configuration, &path, at, "was rewritten")
                    .filter(|change| is_new && change.state != State::Good)
            });
            all.extend(rewritten);
        }

        for change in &mut all {
            let period = change.at..=change.at.plus(PROMPT_PERIOD);
            if change.evidence.is_none() && crashed_at.is_some_and(|at| period.contains(&at)) {
                let text =
                    "it crashed after this file was rewritten, and has failed at each start since";
                change.evidence = Some(text.into());
            }
        }
        all
    }
}

/// Returns when a plugin last got code. Its logs and caches do not count.
fn installed_at(plugin: &Resolved) -> Option<Timestamp> {
    let is_code = |path: &Path| layout::is_code(path) || layout::has_extension(path, PLUGIN_FILES);
    let path = plugin.path();
    let own = plugin.metadata().ok()?;
    if layout::name(&path).starts_with(['.', '_']) {
        return None;
    } else if own.is_symlink() {
        // An overlay file system recreates a link when its owner changes.
        return Some(modified_at(own));
    } else if !own.is_dir() {
        return is_code(&path).then(|| written_at(own));
    }

    let entries = plugin.entries().ok()?.take(MAX_ENTRIES);
    let code = entries.filter(|entry| is_code(entry.file_name().as_ref()));
    let times = code.filter_map(|entry| Some(written_at(&entry.metadata().ok()?)));
    let created_at = own.created().ok().map(hale_host::time::timestamp);
    times.chain(created_at).max()
}
