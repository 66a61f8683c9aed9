//! One fault on every host, at staggered times. Its fix helps in the simulations with an even seed.

use super::clients::Request;
use super::{Due, EPOCH, Scenario, World};
use crate::event::{Happened, What};
use hale_consensus::ledger::rollout::{Health, Observer};
use hale_executor::plan::Pacing;
use hale_model::ServiceName;
use hale_model::ledger::RolloutClaim;
use std::collections::{BTreeMap, BTreeSet};

const POLL_MS: u64 = 1_000;
/// A host whose fault persists decides again after this many polls, which is far more insistent than a node.
const RETRY_POLLS: u64 = 90;

pub(super) struct SharedFault {
    is_curable: bool,
    cured: BTreeSet<usize>,
    /// By host and boot.
    observers: BTreeMap<(usize, u32), Observer>,
}

impl World {
    /// Runs the simulation of a rollout and returns its events.
    pub fn run_rollout(seed: u64, scenario: &Scenario) -> Vec<Happened> {
        let mut world = Self::new(
            seed,
            &Scenario {
                incidents: 0,
                operations: 0,
                ..scenario.clone()
            },
        );
        let (hosts, is_curable) = (world.hosts.len(), seed.is_multiple_of(2));
        world.emit(What::SharedFault { hosts, is_curable });
        world.shared_fault = Some(SharedFault {
            is_curable,
            cured: BTreeSet::new(),
            observers: BTreeMap::new(),
        });
        let start = world.rng.within(1_000, scenario.duration_ms / 2);
        let spread = 1 << world.rng.within(6, 18);
        for host in 0..hosts {
            let at = start + world.rng.within(0, spread);
            world.at(at, Due::Observe { host, polls: 0 });
        }
        world.run_to_end()
    }

    pub(super) fn observe_fault(&mut self, host: usize, polls: u64) {
        self.after(
            POLL_MS,
            Due::Observe {
                host,
                polls: polls + 1,
            },
        );
        let (clock, at) = (self.clock(host), &self.hosts[host]);
        let Some(fault) = self.shared_fault.as_mut().filter(|_| at.up) else {
            return;
        };
        let is_cured = fault.cured.contains(&host);
        let health = if is_cured {
            Health::Healthy
        } else {
            Health::Failing
        };
        let is_idle = at.runs.is_empty() && at.journal.is_empty();
        let observer = fault.observers.entry((host, at.boot)).or_default();
        for verdict in observer.poll(clock, &at.replica.ledger, at.key.node_id(), |_| health) {
            self.submit(host, verdict, Request::Untracked);
        }
        let has_time = self.now_ms < self.end_ms + 3 * RETRY_POLLS * POLL_MS;
        if !is_cured && is_idle && has_time && polls.is_multiple_of(RETRY_POLLS) {
            self.incident(host);
        }
    }

    /// Applies a step to the fault. Returns whether the fix is one that works.
    pub(super) fn treat(&mut self, host: usize, step: &str) -> bool {
        let Some(fault) = self.shared_fault.as_mut().filter(|fault| fault.is_curable) else {
            return false;
        };
        if step == "third" && fault.cured.insert(host) {
            self.emit(What::Cured { host });
        }
        true
    }

    /// Returns the service and the claim of a run that belongs to the rollout.
    pub(super) fn rollout_claim(&self) -> Option<(ServiceName, Pacing)> {
        self.shared_fault.as_ref()?;
        // No step of the hosts' clocks may make the fault look like a later one.
        let since = EPOCH.minus(std::time::Duration::from_secs(86_400));
        let rollout = Some(RolloutClaim {
            is_restart: true,
            is_down: false,
            since,
        });
        Some((
            ServiceName::new("shop").ok()?,
            Pacing {
                max_hosts_percent: None,
                rollout,
            },
        ))
    }
}
