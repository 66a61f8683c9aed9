//! Keeps a database's role current. It is queried when its number of connections has changed, as
//! it does when a replica attaches.

use crate::facts::Facts;
use crate::role;
use hale_host::Properties;
use hale_host::proc::{self, Process, cgroup};
use hale_model::ServiceName;
use hale_model::change::{Change, Part};
use hale_snapshots::known_good::{DataRole, Snapshot, compare};
use std::time::{Duration, Instant};

/// The longest time between two queries.
const MAX_QUERY_INTERVAL: Duration = Duration::from_secs(300);
/// How long a primary's last replicas are remembered. They often disconnect just before it fails.
const REPLICA_GRACE_PERIOD: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Replication {
    queried_at: Option<Instant>,
    is_database: bool,
    /// The numbers of descriptors and of processes at the last test.
    activity: (Option<u64>, Option<usize>),
    /// Whether they had changed then. A replica may still have been in its handshake.
    was_active: bool,
    alone_since: Option<Instant>,
}

impl Replication {
    pub(super) fn is_unknown(&self) -> bool {
        self.queried_at.is_none()
    }

    pub(super) fn is_due(&mut self, main: Option<&Process>, unit: Option<&Properties>) -> bool {
        if !self.is_database {
            return false;
        }
        let descriptors = main.and_then(|main| proc::of(main.pid).descriptor_count().ok());
        let members = unit.and_then(|unit| cgroup::members(unit.get("ControlGroup")).ok());
        let activity = (descriptors, members.map(|all| all.len()));
        // Without a unit, the processes that serve connections cannot be counted cheaply.
        let is_active =
            std::mem::replace(&mut self.activity, activity) != activity || activity.1.is_none();
        std::mem::replace(&mut self.was_active, is_active)
            || is_active
            || self
                .queried_at
                .is_none_or(|at| at.elapsed() > MAX_QUERY_INTERVAL)
    }

    /// Updates the role in the latest snapshot.
    pub(super) async fn update(&mut self, facts: &Facts, service: &ServiceName) {
        let store = &facts.resources.known_good;
        if let Ok(Some(latest)) = store.latest(service) {
            let mut next = Snapshot::clone(&latest);
            let change = self.read(facts, service, &mut next).await;
            store.adopt(service, next, Default::default(), Vec::from_iter(change));
        }
    }

    /// Sets the role in a snapshot, and returns how it changed. An error keeps the previous role.
    pub(super) async fn read(
        &mut self,
        facts: &Facts,
        service: &ServiceName,
        next: &mut Snapshot,
    ) -> Option<Change> {
        let found =
            tokio::time::timeout(hale_host::reading::TIMEOUT, Box::pin(role::read(facts))).await;
        self.queried_at = Some(Instant::now());
        self.is_database = !matches!(found, Ok(Ok(None)));
        let mut new = found.ok()?.ok()??;
        if !new.is_primary || !new.replicas.is_empty() {
            self.alone_since = None;
        } else if let Some(old) = &next.role
            && self.alone_since.get_or_insert_with(Instant::now).elapsed() < REPLICA_GRACE_PERIOD
        {
            new.replicas.clone_from(&old.replicas);
        }
        let (after, before) = (describe(&new), describe(&next.role.replace(new)?));
        let predicate = format!("changed from {before} to {after}");
        (before != after).then(|| compare::change(service, Part::Role, "role", &predicate))
    }
}

fn describe(role: &DataRole) -> String {
    let name = if role.is_primary {
        "primary"
    } else {
        "replica"
    };
    let replicas = hale_model::human::many(role.replicas.len() as u64, "replica", "replicas");
    let storage = if role.persists {
        ""
    } else {
        " and no persistence"
    };
    format!("{name} with {replicas}{storage}")
}
