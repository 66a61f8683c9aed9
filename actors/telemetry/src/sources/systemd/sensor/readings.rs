//! Queries systemd only about the units that may have changed. It computes every property of a unit
//! for each query, which costs both sides several milliseconds.

use super::client::Client;
use super::state::Unit;
use hale_host::unit::sockets;
use hale_host::{container, proc, systemd};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

/// Limit on the failed units that are reported individually.
const MAX_FAILED: usize = 50;
/// One client can make its own instance fail. This many in a row show a fault of the service.
const MIN_FAILED_CONNECTIONS: u64 = 3;
/// A running unit can gain a trigger without any sign.
const MAX_AGE: Duration = Duration::from_secs(300);

/// The units of the last query.
#[derive(Debug, Default)]
pub(super) struct Readings {
    pub(super) client: Client,
    units: BTreeMap<String, (Instant, Unit)>,
    /// When a unit had last started or ended, before that query.
    changed_at: Option<SystemTime>,
}

/// Returns whether a unit that was active is still in the same run.
fn still_runs(unit: &Unit) -> bool {
    let has_process = || match unit.main_pid {
        0 => proc::cgroup::members(&unit.group).is_ok_and(|pids| !pids.is_empty()),
        pid => proc::of(pid).stat().is_ok_and(|main| main.is_running()),
    };
    unit.active == "active"
        && !unit.group.is_empty()
        && systemd::invocation(&unit.id).is_some_and(|id| id == unit.invocation)
        && has_process()
}

impl Readings {
    /// Returns the `monitored` and the failed units. Between the polls that are due, it queries
    /// systemd only after a sign of a change.
    pub(super) async fn read(
        &mut self,
        monitored: BTreeSet<String>,
        is_due: bool,
    ) -> Result<Vec<Unit>, hale_host::Error> {
        let changed_at = systemd::last_start_or_end();
        let is_steady = |(_, unit): &(Instant, Unit)| match unit.active.as_str() {
            // Only a service leaves a sign when it starts.
            "failed" | "inactive" => unit.id.ends_with(".service"),
            "active" if unit.main_pid == 0 && unit.has_daemon != Some(true) => true,
            _ => still_runs(unit),
        };
        let is_unchanged = changed_at.is_some() && self.changed_at.take() == changed_at;

        // A due poll always lists the failed units, which also proves that the bus still responds.
        if is_due || !is_unchanged || !self.units.values().all(is_steady) {
            let is_quiet = !self.client.may_have_changed().await && is_unchanged;
            self.query(monitored, is_quiet).await?;
        }
        self.changed_at = changed_at;
        Ok(self.units.values().map(|(_, unit)| unit.clone()).collect())
    }

    async fn query(
        &mut self,
        monitored: BTreeSet<String>,
        is_quiet: bool,
    ) -> Result<(), hale_host::Error> {
        let mut listed = self.client.list_units("failed,deactivating").await?;
        listed.retain(|unit| !container::is_health_check_unit(unit));

        // Keep the units that are known to be unchanged. Only a signal tells that of one without a
        // process, such as a socket or a timer.
        self.units.retain(|id, (at, unit)| {
            let is_at_rest = is_quiet
                && unit.main_pid == 0
                && unit.has_daemon != Some(true)
                && unit.active != "failed";
            monitored.contains(id)
                && !listed.contains(id)
                && at.elapsed() < MAX_AGE
                && (is_at_rest || still_runs(unit))
        });

        let accepting = accepting_sockets(&mut self.client, &mut listed).await?;
        listed.truncate(MAX_FAILED);
        let unknown = monitored
            .iter()
            .chain(&listed)
            .filter(|id| !self.units.contains_key(*id));
        let unknown = Vec::from_iter(BTreeSet::from_iter(unknown));
        for unit in self.client.show(&unknown).await? {
            if unit.active == "failed" || monitored.contains(&unit.id) || !listed.contains(&unit.id)
            {
                self.units.insert(unit.id.clone(), (Instant::now(), unit));
            }
        }
        for socket in accepting {
            self.units
                .insert(socket.id.clone(), (Instant::now(), socket));
        }
        Ok(())
    }
}

/// Takes the instances of sockets with `Accept=yes` out of the `failed` units, and returns their
/// sockets. systemd keeps each such instance until someone resets it.
async fn accepting_sockets(
    client: &mut Client,
    failed: &mut Vec<String>,
) -> Result<Vec<Unit>, hale_host::Error> {
    let connections =
        BTreeSet::from_iter(failed.iter().filter_map(|id| sockets::connection_of(id)));
    let names = BTreeSet::from_iter(connections.iter().map(|(socket, _)| socket));
    let names = Vec::from_iter(names.into_iter().take(MAX_FAILED));
    let mut all = client.show(&names).await?;
    all.retain(|socket| socket.accepted.is_some());

    for socket in &mut all {
        socket.fails_connections = have_latest_failed(socket, &connections);
    }
    let is_accepting = |(name, _): (String, u64)| all.iter().any(|socket| socket.id == name);
    failed.retain(|id| !sockets::connection_of(id).is_some_and(is_accepting));
    Ok(all)
}

/// Returns whether a socket's latest connections have failed. They are numbered from 0.
pub(super) fn have_latest_failed(socket: &Unit, failed: &BTreeSet<(String, u64)>) -> bool {
    let accepted = socket.accepted.unwrap_or(0);
    let has_failed = |number| failed.contains(&(socket.id.clone(), number));
    let first = accepted.checked_sub(MIN_FAILED_CONNECTIONS);
    first.is_some_and(|first| (first..accepted).all(has_failed))
}
