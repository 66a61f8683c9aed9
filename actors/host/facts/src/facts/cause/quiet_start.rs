//! Measures whether a service that fails its checks may still be starting.

use super::evidence::Evidence;
use crate::facts::Facts;
use crate::startup::quiet;
use hale_host::proc::{self, Process, net};
use hale_host::sockets::requests::MIN_EPHEMERAL_PORT;
use hale_host::{Properties, ReadError, blocking, time};
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

const MAX_PROCESSES: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;

/// Returns the time that its start may take, if it has not worked since and that time has not passed.
pub(super) async fn read(facts: &Facts, evidence: &Evidence) -> Option<Duration> {
    let snapshot = evidence.snapshot.as_deref();
    let no_unit = Properties::default();
    let unit = evidence.unit.as_ref().map_or(&no_unit, |unit| &unit.shown);
    let allowance = quiet::allowance(unit, snapshot.map(|s| s.habits).unwrap_or_default());

    // The age in the evidence may be some seconds old, which would move the start before a pass.
    let pids = evidence.service.pids.clone();
    let processes = proc::existing(&pids).ok()?;
    let age = processes.iter().map(Process::elapsed).max()?;
    let started_at = time::timestamp(SystemTime::now()).minus(age);
    let report = facts.report();
    let has_not_worked =
        quiet::awaits_first_pass(&report, snapshot, started_at) || report.awaits_first_answer;
    if age >= allowance || !has_not_worked {
        return None;
    }

    let usual = snapshot.map(|s| s.listens.clone()).unwrap_or_default();
    let open = blocking(move || addresses(&pids)).await;
    let is_elsewhere = matches!(open, Ok(Ok(open)) if has_moved(&usual, &open));
    (!is_elsewhere).then_some(allowance)
}

/// Returns whether a service has finished its start on other addresses. A port that it opens early,
/// as for metrics, leaves it with fewer than usual.
fn has_moved(usual: &BTreeSet<String>, open: &BTreeSet<String>) -> bool {
    !usual.is_subset(open) && open.len() >= usual.len()
}

/// Returns the fixed addresses on which some processes listen, as a snapshot has them. This blocks.
fn addresses(pids: &[i32]) -> Result<BTreeSet<String>, ReadError> {
    let pids = pids.get(..MAX_PROCESSES).unwrap_or(pids);
    let open = proc::each(pids, |pid| proc::of(pid).first_descriptors(MAX_DESCRIPTORS))?;
    let own = BTreeSet::from_iter(open.iter().flatten().filter_map(|fd| fd.socket_inode()));

    let mut listeners = net::listeners()?;
    listeners.retain(|socket| {
        own.contains(&socket.inode) && socket.local_address.port() < MIN_EPHEMERAL_PORT
    });
    let addresses = listeners.iter().map(|s| s.local_address.to_string());
    Ok(addresses.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_has_ended_once_other_ports_replace_the_usual_ones() {
        let set = |ports: &str| ports.split_whitespace().map(str::to_owned).collect();
        for (usual, open, expected) in [
            ("80", "81", true),
            ("80", "", false),
            ("80", "80", false),
            ("80 9100", "9100", false),
            ("", "81", false),
        ] {
            assert_eq!(has_moved(&set(usual), &set(open)), expected, "{open}");
        }
    }
}
