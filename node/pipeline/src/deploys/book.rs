//! Keeps the deploys across restarts, and tells the store of snapshots what they allow.

use super::entry::Entry;
use crate::{Dependencies, KnownGood};
use hale_model::deploy::{Deploy, DeployState};
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use hale_snapshots::known_good::{Bar, Store};
use hale_storage::data_dir::write_private;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Mutex;
use tokio::sync::Notify;

const FILE: &str = "deploys.json";
/// The audit log has the older ones.
const MAX_DEPLOYS: usize = 200;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    /// Newest first.
    entries: Vec<Entry>,
    bars: BTreeMap<ServiceName, Bar>,
    /// The services that a deploy has replaced and stopped, each with the time of its result.
    #[serde(default)]
    replaced: BTreeMap<ServiceName, Timestamp>,
}

/// The deploys of this host.
pub(crate) struct Book {
    path: PathBuf,
    store: Store,
    contents: Mutex<Contents>,
    writing: tokio::sync::Mutex<()>,
    pub(super) added: Notify,
}

impl Book {
    pub(crate) fn open(deps: &Dependencies, known_good: &KnownGood) -> Self {
        let path = deps.data_dir.join(FILE);
        let saved =
            hale_host::path::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let mut contents = Contents::default();
        match saved {
            Ok(saved) => contents = saved,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                // Any service may have had an irreversible deploy.
                tracing::warn!(%error, "cannot read {FILE}; restoring an existing snapshot needs approval");
                let bar = Bar {
                    at: hale_support::now(),
                    reason: format!("{FILE} was damaged, and a deploy may be irreversible"),
                    is_doubt: false,
                };
                let config = deps.config.current();
                contents.bars.extend(
                    config
                        .executor
                        .services
                        .keys()
                        .map(|name| (name.clone(), bar.clone())),
                );
            }
        }

        let store = known_good.store.clone();
        let open = contents.open().flat_map(Entry::restorable);
        for service in open.chain(contents.bars.keys().cloned()) {
            contents.announce(&service, &store);
        }
        Self {
            path,
            store,
            contents: Mutex::new(contents),
            writing: tokio::sync::Mutex::default(),
            added: Notify::new(),
        }
    }

    pub(super) fn select<T>(&self, view: impl Fn(&Entry) -> Option<T>) -> Vec<T> {
        lock(&self.contents)
            .entries
            .iter()
            .filter_map(view)
            .collect()
    }

    pub(super) fn get(&self, id: &str) -> Option<Entry> {
        self.select(|entry| (entry.deploy.id == id).then(|| entry.clone()))
            .pop()
    }

    pub(super) fn open_deploy(&self, service: &ServiceName) -> Option<Deploy> {
        let contents = lock(&self.contents);
        contents
            .open_deploy(service)
            .map(|entry| entry.deploy.clone())
    }

    /// Returns the deploys that have a result and concern a service, named or not, newest first.
    pub(super) fn finished(&self, service: &ServiceName) -> Vec<Entry> {
        self.select(|entry| {
            let is_own = entry.restorable().contains(service)
                || entry.findings.companions.contains(service)
                || entry.findings.colors.contains(service);
            (is_own && !entry.deploy.state.is_open()).then(|| entry.clone())
        })
    }

    pub(super) fn bar(&self, service: &ServiceName) -> Option<Bar> {
        lock(&self.contents).bars.get(service).cloned()
    }

    pub(super) fn add_replaced(&self, service: ServiceName) {
        lock(&self.contents)
            .replaced
            .insert(service, hale_support::now());
    }

    /// Returns the replaced services, and forgets those that are no longer so.
    pub(super) fn replaced(
        &self,
        is_still: impl Fn(&ServiceName, Timestamp) -> bool,
    ) -> Vec<ServiceName> {
        let replaced = &mut lock(&self.contents).replaced;
        replaced.retain(|name, at| is_still(name, *at));
        replaced.keys().cloned().collect()
    }

    /// Returns the deploy whose undo explains why an outage ended at a time.
    pub(crate) fn undone_at(&self, ended_at: Timestamp) -> Option<Deploy> {
        let explains = |deploy: &Deploy| {
            // An undo lasts until the sensors have seen the recovery.
            let has_lasted = match deploy.state {
                DeployState::Undoing => true,
                DeployState::Undone => ended_at <= deploy.at,
                _ => false,
            };
            deploy.has_undo() && has_lasted && deploy.failed_at.is_some_and(|at| at <= ended_at)
        };
        self.select(|entry| explains(&entry.deploy).then(|| entry.deploy.clone()))
            .pop()
    }

    /// Adds a deploy, or else returns an open one of its services. It lifts the bars of those in `unbarred`.
    pub(super) fn add(&self, entry: Entry, unbarred: &[ServiceName]) -> Option<Deploy> {
        let mut contents = lock(&self.contents);
        if let Some(open) = entry
            .named()
            .iter()
            .find_map(|name| contents.open_deploy(name))
        {
            return Some(open.deploy.clone());
        }
        if contents.entries.len() >= MAX_DEPLOYS
            && let Some(oldest) = contents.entries.iter().rposition(|entry| entry.is_recorded)
        {
            contents.entries.remove(oldest);
        }

        let services = entry.restorable();
        contents.bars.retain(|name, _| !unbarred.contains(name));
        for earlier in contents
            .entries
            .iter_mut()
            .filter(|_| !entry.deploy.is_return)
        {
            earlier
                .data
                .retain(|name, _| earlier.deploy.state.is_open() || !services.contains(name));
        }

        contents.entries.insert(0, entry);
        services
            .iter()
            .for_each(|name| contents.announce(name, &self.store));
        self.added.notify_one();
        None
    }

    /// Changes a deploy. With its result it leaves a bar, unless going back beyond it is still wanted.
    pub(super) fn change<T>(&self, id: &str, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        let mut contents = lock(&self.contents);
        let entry = contents
            .entries
            .iter_mut()
            .find(|entry| entry.deploy.id == id)?;
        let (was_open, services) = (entry.deploy.state.is_open(), entry.restorable());
        let result = change(entry);

        if was_open && !entry.deploy.state.is_open() {
            let has_returned = entry.deploy.state == DeployState::Undone;
            for (name, previous) in entry.previous.iter().filter(|_| has_returned) {
                self.store.drop_later_snapshots(name, previous.taken_at);
            }
            let barred = match entry.deploy.is_irreversible {
                true => entry.restorable(),
                false => entry.named(),
            };
            let bars = barred.into_iter().zip(std::iter::repeat(bar(entry)));
            let bars = Vec::from_iter(bars.filter_map(|(name, bar)| Some((name, bar?))));
            contents.add_bars(bars);
        }
        services
            .iter()
            .for_each(|name| contents.announce(name, &self.store));
        Some(result)
    }

    pub(super) async fn save(&self) -> io::Result<()> {
        let _writing = self.writing.lock().await;
        let (path, bytes) = (
            self.path.clone(),
            serde_json::to_vec(&*lock(&self.contents))?,
        );
        tokio::task::spawn_blocking(move || write_private(&path, &bytes).map_err(io::Error::other))
            .await?
    }

    /// A full disk must not stop a deploy's undo.
    pub(super) async fn save_or_warn(&self) {
        if let Err(error) = self.save().await {
            tracing::warn!(%error, "failed to save {FILE}; keeping the deploys in memory");
        }
    }

    /// Returns the local services whose failure would now undo a deploy, so that their pages can wait.
    pub(crate) fn watched_dependents(&self) -> Vec<ServiceName> {
        let of = |entry: &Entry| {
            let is_watched = matches!(
                entry.deploy.state,
                DeployState::Watching | DeployState::Undoing
            );
            is_watched.then(|| Vec::from_iter(entry.before.traffic.keys().cloned()))
        };
        self.select(of).concat()
    }
}

impl Contents {
    fn open(&self) -> impl Iterator<Item = &Entry> {
        self.entries
            .iter()
            .filter(|entry| entry.deploy.state.is_open())
    }

    fn open_deploy(&self, service: &ServiceName) -> Option<&Entry> {
        self.open().find(|entry| entry.named().contains(service))
    }

    /// A doubt does not replace what an author has said, which no request can lift.
    fn add_bars(&mut self, bars: Vec<(ServiceName, Bar)>) {
        for (name, new) in bars {
            let known = self.bars.entry(name).or_insert_with(|| new.clone());
            match known.is_doubt || !new.is_doubt {
                true => *known = new,
                false => known.at = new.at,
            }
        }
    }

    fn announce(&self, service: &ServiceName, store: &Store) {
        let twin = || {
            self.open()
                .find(|entry| entry.before.twins.contains(service))
        };
        let open = self.open_deploy(service).or_else(twin);
        let announced = open.map(|entry| entry.announcement(service));
        store.set_deploy(service, announced, self.bars.get(service).cloned());
    }
}

fn bar(entry: &Entry) -> Option<Bar> {
    let deploy = &entry.deploy;
    let predicate = match deploy.state {
        _ if deploy.is_irreversible => "is marked as irreversible",
        _ if entry.is_inconsequential() => return None,
        DeployState::Expired => "was never ended, and may be unfinished",
        DeployState::NotUndone => "could not be undone",
        _ => return None,
    };
    Some(Bar {
        at: deploy.started_at,
        reason: format!(
            "the deploy {} by {} {predicate}",
            deploy.id,
            deploy.author()
        ),
        is_doubt: !deploy.is_irreversible,
    })
}
