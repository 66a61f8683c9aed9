//! Judges a node's trials by its own clock and measurements. It works from the ledger's state, so it
//! repeats a verdict that was lost, and a restart only starts its periods again.

use super::{Ledger, State};
use hale_model::ledger::{Command, TrialVerdict};
use hale_model::{Fence, NodeId, ServiceName};
use std::collections::BTreeMap;
use std::time::Duration;

/// A fault must stay away for this long.
const SOAK_PERIOD: Duration = Duration::from_secs(10);
/// A fault that returns within this time turns a success into a failure.
pub const RELAPSE_PERIOD: Duration = Duration::from_secs(600);
/// A fault must be gone this long after its run. It exceeds the default collection interval.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(35);
/// Another host must have given its verdict after this time.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(50);

/// The state of a service on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It has no incident, or its harm has ended.
    Healthy,
    /// It has an incident without measured harm, so only a run's verification can judge a fix.
    Unclear,
    /// Harm is measured.
    Failing,
}

/// The trials that one node watches.
#[derive(Debug, Default)]
pub struct Observer(BTreeMap<Fence, Watch>);

#[derive(Debug)]
struct Watch {
    state: State,
    since: Duration,
    well_since: Option<Duration>,
    has_relapsed: bool,
}

impl Watch {
    /// Records a measurement, and returns for how long the service has been well.
    fn measure(&mut self, now: Duration, is_well: bool) -> Option<Duration> {
        self.has_relapsed |= !is_well && self.well_since.is_some();
        self.well_since = is_well.then_some(self.well_since.unwrap_or(now));
        self.well_since.map(|since| now.saturating_sub(since))
    }
}

impl Observer {
    /// Returns the verdicts to propose. `now` is monotonic. Call it every second unless it is idle.
    pub fn poll(
        &mut self,
        now: Duration,
        ledger: &Ledger,
        node: NodeId,
        health: impl Fn(&ServiceName) -> Health,
    ) -> Vec<Command> {
        use TrialVerdict::{Helped, Lost, Obsolete, Persists};
        let (mut before, mut commands) = (std::mem::take(&mut self.0), vec![]);
        let watched = ledger
            .trials
            .iter()
            .filter(|(_, t)| t.node == node || t.state == State::Verified);
        for (&fence, trial) in watched {
            let (state, key) = (trial.state, &trial.key);
            let known = before.remove(&fence).filter(|watch| watch.state == state);
            let mut watch = known.unwrap_or(Watch {
                state,
                since: now,
                well_since: None,
                has_relapsed: false,
            });
            let (age, health) = (now.saturating_sub(watch.since), health(&key.service));
            let verdict = match state {
                _ if trial.node != node => (age >= VERDICT_TIMEOUT).then_some(Lost),
                State::Running => None,
                State::Verified => match watch.measure(now, health != Health::Failing) {
                    _ if watch.has_relapsed => Some(Persists),
                    Some(time) => {
                        (time >= SOAK_PERIOD || ledger.tally(key).is_proven()).then_some(Helped)
                    }
                    None => (age >= RECOVERY_TIMEOUT).then_some(Persists),
                },
                State::Helped if health == Health::Failing && age < RELAPSE_PERIOD => {
                    Some(Persists)
                }
                State::Helped => {
                    (health == Health::Failing || !ledger.is_rolling_out(key)).then_some(Obsolete)
                }
                State::Failed(_) | State::Useless(_) => {
                    (watch.measure(now, health == Health::Healthy) >= Some(SOAK_PERIOD))
                        .then_some(Obsolete)
                }
            };
            commands.extend(verdict.map(|verdict| Command::Trial {
                node,
                fence,
                verdict,
            }));
            self.0.insert(fence, watch);
        }
        commands
    }

    /// Returns whether there is nothing to watch until another lease is closed.
    pub fn is_idle(&self) -> bool {
        self.0.is_empty()
    }
}
