//! Keeps the deploys across restarts, and tells the store of snapshots what they allow.

use crate::{Dependencies, KnownGood};
use hale_model::access::Actor;
use hale_model::deploy::{Deploy, DeployState};
use hale_model::map::ServiceRef;
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use hale_monitor::traffic::Traffic;
use hale_snapshots::known_good::{Announced, Bar, Store};
use hale_storage::data_dir::write_private;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const FILE: &str = "deploys.json";
/// The audit log has the older ones.
const MAX_DEPLOYS: usize = 200;
/// The kernel dates files by a clock that lags by up to a tick.
const FILE_CLOCK_LAG: Duration = Duration::from_millis(10);

/// How the service did before a deploy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Before {
    /// How long its checks took.
    pub(super) latency: Duration,
    /// Its requests, and those of its dependents on this host.
    pub(super) traffic: BTreeMap<ServiceName, Traffic>,
    /// The dependents that worked.
    pub(super) dependents: Vec<ServiceRef>,
    /// Why there is no state to return to.
    pub(super) obstacle: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) deploy: Deploy,
    pub(super) actor: Actor,
    pub(super) before: Before,
    /// Whether it expires when its author stops polling.
    pub(super) is_polled: bool,
    /// Whether the audit log has its result.
    pub(super) is_recorded: bool,
    #[serde(skip, default = "Instant::now")]
    pub(super) heard_at: Instant,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    /// Newest first.
    entries: Vec<Entry>,
    bars: BTreeMap<ServiceName, Bar>,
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
        let open = contents
            .entries
            .iter()
            .filter(|entry| entry.deploy.state.is_open());
        for service in open
            .map(|entry| &entry.deploy.service)
            .chain(contents.bars.keys())
        {
            contents.announce(service, &store);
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
        lock(&self.contents).open_deploy(service).cloned()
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
            let has_run = deploy.incident.is_some();
            has_run && has_lasted && deploy.failed_at.is_some_and(|at| at <= ended_at)
        };
        self.select(|entry| explains(&entry.deploy).then(|| entry.deploy.clone()))
            .pop()
    }

    /// Adds a deploy, or else returns the service's open one. If the snapshot `is_current`, it has the
    /// work of every earlier deploy, so their bar is lifted.
    pub(super) fn add(&self, entry: Entry, is_current: bool) -> Option<Deploy> {
        let (mut contents, service) = (lock(&self.contents), entry.deploy.service.clone());
        if let Some(open) = contents.open_deploy(&service) {
            return Some(open.clone());
        }
        if contents.entries.len() >= MAX_DEPLOYS
            && let Some(oldest) = contents.entries.iter().rposition(|entry| entry.is_recorded)
        {
            contents.entries.remove(oldest);
        }
        if is_current {
            contents.bars.remove(&service);
        }
        contents.entries.insert(0, entry);
        contents.announce(&service, &self.store);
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
        let (was_open, result) = (entry.deploy.state.is_open(), change(entry));
        let service = entry.deploy.service.clone();
        if let Some(bar) = bar(&entry.deploy).filter(|_| was_open) {
            contents.bars.insert(service.clone(), bar);
        }
        contents.announce(&service, &self.store);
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
    fn open_deploy(&self, service: &ServiceName) -> Option<&Deploy> {
        let mut all = self.entries.iter().map(|entry| &entry.deploy);
        all.find(|deploy| deploy.service == *service && deploy.state.is_open())
    }

    fn announce(&self, service: &ServiceName, store: &Store) {
        let announced = self.open_deploy(service).map(|deploy| Announced {
            id: deploy.id.clone(),
            began_at: deploy.started_at.minus(FILE_CLOCK_LAG),
            is_rejected: deploy.state == DeployState::Undoing,
        });
        store.set_deploy(service, announced, self.bars.get(service).cloned());
    }
}

fn bar(deploy: &Deploy) -> Option<Bar> {
    let predicate = match deploy.state {
        state if state.is_open() => return None,
        _ if deploy.is_irreversible => "is marked as irreversible",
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
    })
}
