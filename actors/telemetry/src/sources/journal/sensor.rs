//! Follows the systemd journal from a saved cursor. One `journalctl --follow` runs for as long as
//! the sensor exists, so an idle journal costs no CPU.

mod follow;
mod position;
pub(crate) mod recent;

use super::{Filter, JournalConfig, SOURCE};
use crate::config::LimitsConfig;
use crate::limits::Drops;
use crate::sensors::{Found, Sensor, Task, blocking, lock};
use crate::sources::syslog::Router;
use crate::system_log::SystemLog;
use hale_host::proc;
use hale_model::{SourceStatus, Timestamp};
use position::{Position, Store};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The file with the cursor, beside the positions of log files.
const CURSOR_FILE: &str = "journal-cursor.json";

/// The journal sensor.
#[derive(Debug)]
pub struct Journald {
    directory: Option<PathBuf>,
    state: Arc<Mutex<State>>,
    store: Arc<Mutex<Store>>,
    /// The position of the last read, which is saved once that read was delivered.
    flushed: Option<Position>,
    _task: Task,
}

#[derive(Debug)]
struct State {
    filter: Filter,
    log: SystemLog,
    /// The last entry in `log`. `None` until the end of the journal was found.
    position: Option<Position>,
    entries: u64,
    drops: Drops,
    failure: Option<String>,
    wake: Arc<Notify>,
}

impl State {
    fn set_failure(&mut self, failure: Option<String>) {
        if let Some(cause) = failure.as_ref().filter(|_| failure != self.failure) {
            tracing::warn!("cannot follow the journal: {cause}");
        }
        self.failure = failure;
    }
}

/// Returns whether journald runs on this host.
pub fn is_running() -> bool {
    hale_host::path::metadata("/run/systemd/journal/socket").is_ok()
}

impl Journald {
    /// Starts to follow the journal after the cursor in `state_dir`, or else from its end.
    pub async fn start(
        config: &JournalConfig,
        router: Router,
        limits: &LimitsConfig,
        state_dir: Option<&Path>,
    ) -> Self {
        let directory = config.directory.clone();
        let store = Store::open(state_dir.map(|d| d.join(CURSOR_FILE)), directory.clone());
        let machine_id = hale_host::path::read_to_string("/etc/machine-id").unwrap_or_default();
        let state = Arc::new(Mutex::new(State {
            filter: Filter {
                router,
                machine_id: machine_id.trim().to_owned(),
                own_process: proc::own().name().unwrap_or_else(|_| "hale".to_owned()),
                reads_other_hosts: directory.is_some(),
            },
            log: SystemLog::unselected(SOURCE, config.min_level, limits),
            position: store.position().cloned(),
            entries: 0,
            drops: Drops::default(),
            failure: None,
            wake: Arc::default(),
        }));
        let follower = follow::Follower::new(directory.clone(), Arc::clone(&state));
        // The end is found and saved now, so that nothing logged after the start is lost.
        let is_readable = follower.prepare().await;
        let flushed = lock(&state).position.clone();
        let mut journald = Self {
            directory,
            state,
            store: Arc::new(Mutex::new(store)),
            flushed,
            _task: Task(tokio::spawn(follower.run(is_readable))),
        };
        journald.commit().await;
        journald
    }

    /// Notifies `wake` of each new entry.
    pub fn notify(&self, wake: &Arc<Notify>) {
        lock(&self.state).wake = Arc::clone(wake);
    }
}

#[async_trait::async_trait]
impl Sensor for Journald {
    async fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let mut state = lock(&self.state);
        found.drops = std::mem::take(&mut state.drops);
        state.log.flush(at, &mut found);
        self.flushed.clone_from(&state.position);
        let target = self.directory.as_deref().map(Path::to_string_lossy);
        let target = target.unwrap_or_default();
        found.status.push(match &state.failure {
            Some(cause) => SourceStatus::failing(SOURCE, &target, cause),
            None => SourceStatus::working(SOURCE, &target)
                .with_detail(&format!("entries read: {}", state.entries)),
        });
        found
    }

    async fn commit(&mut self) {
        let is_new = |position: &Position| lock(&self.store).position() != Some(position);
        if let Some(position) = self.flushed.take().filter(is_new) {
            blocking(&self.store, |store| store.save(position)).await;
        }
    }

    fn set_router(&mut self, router: &Router) {
        lock(&self.state).filter.router.clone_from(router);
    }
}

#[cfg(test)]
mod tests;
