//! Generates the fault schedule of a scenario.

use super::faults::{RealFault, Step, Whom};
use crate::rng::Rng;
use serde::Serialize;
use std::ops::Range;
use std::time::Duration;

/// A list of faults to draw from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Scenario {
    /// All kinds except those of [`Self::Churn`]. About 3 in 10 faults kill the leader.
    Mixed,
    /// Each of those kinds once, in a fixed order.
    Each,
    /// Killed and suspended processes.
    Processes,
    /// Isolated hosts, partitions and degraded links.
    Network,
    /// Disks that are full, stuck, slow, read-only or broken, and power loss.
    Disks,
    /// Wall clocks that jump.
    Clocks,
    /// CPU and memory limits.
    Resources,
    /// Rolling restarts, upgrades and host replacements.
    Operations,
    /// Voters that stop, expire or lose their name, once each, on hosts with voter preferences.
    Churn,
}

impl Scenario {
    /// Every scenario with its name and purpose.
    pub const ALL: [(Self, &'static str, &'static str); 9] = [
        (
            Self::Mixed,
            "mixed",
            "all fault kinds but churn; 3 in 10 faults kill the leader",
        ),
        (Self::Each, "each", "each of those kinds once"),
        (
            Self::Processes,
            "processes",
            "availability when processes die or hang",
        ),
        (
            Self::Network,
            "network",
            "minorities stop writing, and no action runs twice",
        ),
        (
            Self::Disks,
            "disks",
            "acknowledged writes survive disk failures",
        ),
        (
            Self::Clocks,
            "clocks",
            "leases and expiry follow monotonic time",
        ),
        (
            Self::Resources,
            "resources",
            "a host short of CPU or memory steps down",
        ),
        (
            Self::Operations,
            "operations",
            "restarts, upgrades and host replacement under load",
        ),
        (
            Self::Churn,
            "churn",
            "the quorum survives voters that stop, expire or are replaced",
        ),
    ];

    /// Returns the scenario's range in the 50 weighted slots of [`fault`].
    fn kinds(self) -> Range<u8> {
        match self {
            Self::Mixed | Self::Each => 0..50,
            Self::Processes => 0..22,
            Self::Network => 22..30,
            Self::Disks => 30..41,
            Self::Clocks => 41..44,
            Self::Resources => 44..47,
            Self::Operations => 47..50,
            Self::Churn => 0..0,
        }
    }
}

/// The number of steps in [`Scenario::Each`].
const EACH_STEPS: usize = 23;
/// A slot for each kind of fault.
const FIRST_OF_KIND: [u8; EACH_STEPS] = [
    0, 12, 14, 16, 17, 19, 22, 24, 25, 27, 30, 32, 33, 34, 35, 38, 40, 41, 44, 46, 47, 49, 1,
];

/// The slots of [`Scenario::Churn`], with an isolation and a leader kill between its own faults.
const CHURN: [u8; 5] = [50, 22, 51, 0, 52];

/// Returns the schedule for a seed. It is infinite, except for [`Scenario::Each`] and
/// [`Scenario::Churn`].
pub fn plan(
    seed: u64,
    hosts: usize,
    pause: Duration,
    scenario: Scenario,
) -> impl Iterator<Item = Step> {
    let mut rng = Rng::new(seed);
    let (kinds, mut number) = (scenario.kinds(), 0);
    std::iter::from_fn(move || {
        let host = rng.within(0, hosts as u64) as usize;
        // A fault that can target any host targets the leader half of the time.
        let target = [Whom::Leader, Whom::Follower(host)][rng.within(0, 2) as usize];
        let drawn = rng.within(kinds.start.into(), kinds.end.into()) as u8;
        let kind = match scenario {
            Scenario::Each => *FIRST_OF_KIND.get(number)?,
            Scenario::Churn => *CHURN.get(number)?,
            _ => drawn,
        };
        number += 1;
        let offset = rng.within(30, 7_200) as i64;
        let seconds = [offset, -offset][rng.within(0, 2) as usize];
        let pause = pause.as_millis() as u64;
        Some(Step {
            after: Duration::from_millis(rng.within(pause / 2, pause * 3 / 2 + 1)),
            lasts: Duration::from_millis(rng.within(500, 6_000)),
            fault: fault(kind, host, target, seconds),
        })
    })
}

/// Maps a slot to a fault. More frequent kinds have more slots, and those from 50 are never drawn.
fn fault(kind: u8, host: usize, target: Whom, seconds: i64) -> RealFault {
    match kind {
        0..=11 => RealFault::Kill(Whom::Leader),
        12..=13 => RealFault::Kill(Whom::Follower(host)),
        14..=15 => RealFault::KillHolder,
        16 => RealFault::KillTwo(host),
        17..=18 => RealFault::KillAll,
        19..=21 => RealFault::Stop(target),
        22..=23 => RealFault::CutOff(target),
        24 => RealFault::MuteLeader,
        25..=26 => RealFault::Partition(host),
        27..=29 => RealFault::BadLine(target),
        30..=31 => RealFault::DiskFull(target),
        32 => RealFault::DiskStuck(target),
        33 => RealFault::DiskFails(target),
        34 => RealFault::DiskReadOnly(host),
        35..=37 => RealFault::PowerLoss(target),
        38..=39 => RealFault::SlowSync(target),
        40 => RealFault::FailingSync(target),
        41..=43 => RealFault::ClockJump(target, seconds),
        44..=45 => RealFault::LittleCpu(target),
        46 => RealFault::LittleMemory(target),
        47..=48 => RealFault::RollingRestart,
        49 => RealFault::Replace(host),
        50 => RealFault::ScaleIn(host),
        51 => RealFault::TakeName,
        _ => RealFault::Expire,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::mem::discriminant;

    #[test]
    fn the_each_scenario_covers_every_kind() {
        let steps = plan(1, 5, Duration::from_secs(1), Scenario::Each);
        let each: Vec<_> = steps.map(|s| discriminant(&s.fault)).collect();
        let all: Vec<_> = (0..50)
            .map(|k| discriminant(&fault(k, 0, Whom::Leader, 60)))
            .collect();
        assert!(all.iter().all(|k| each.contains(k)), "{each:?}");
        assert_eq!(each.len(), EACH_STEPS);
    }

    #[test]
    fn the_specific_scenarios_partition_the_faults() {
        let narrow = Scenario::ALL.iter().skip(2);
        let kinds: Vec<u8> = narrow.flat_map(|(s, ..)| s.kinds()).collect();
        let different: BTreeSet<u8> = kinds.iter().copied().collect();
        assert_eq!(kinds.len(), 50);
        assert_eq!(different.len(), 50);
    }
}
