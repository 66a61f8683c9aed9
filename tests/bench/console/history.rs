//! The incidents of the last 30 days. The audit log and the hosts' responses both derive from it.
//!
//! The hosts take turns. In one turn, one host has one incident of each scenario.

use crate::documents::{DURATION_SECONDS, Documents};
use crate::scenarios::{SCENARIOS, Scenario};
use hale_model::{Digest, ExecutionId, HostName, IncidentId, Timestamp};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const PERIOD: Duration = Duration::from_secs(30 * 86_400);
/// The number of resolved incidents that a host still has.
const MAX_KEPT: usize = 50;
/// One of this many hosts has an open incident.
const HOSTS_PER_OPEN_INCIDENT: usize = 50;

static DOCUMENTS: LazyLock<[Documents; SCENARIOS.len()]> =
    LazyLock::new(|| SCENARIOS.each_ref().map(Documents::new));

pub(crate) fn now() -> Timestamp {
    Timestamp::from_millis(0).plus(SystemTime::now().duration_since(UNIX_EPOCH).unwrap())
}

/// Returns the name of a simulated host.
pub(crate) fn host_name(host: usize) -> HostName {
    HostName::new(format!("sim-{:03}", host + 1)).unwrap()
}

pub(crate) struct Incident {
    pub(crate) id: IncidentId,
    pub(crate) execution: ExecutionId,
    pub(crate) is_open: bool,
    host: usize,
    scenario: usize,
    opened_at: Timestamp,
}

impl Incident {
    fn new(number: usize, host: usize, scenario: usize, opened_at: Timestamp) -> Self {
        // An odd multiplier keeps the IDs distinct.
        let entropy = (number as u32 + 1).wrapping_mul(0x9e37_79b1);
        Self {
            id: IncidentId::at(opened_at, entropy),
            execution: ExecutionId::at(opened_at, entropy),
            is_open: false,
            host,
            scenario,
            opened_at,
        }
    }

    pub(crate) fn scenario(&self) -> &'static Scenario {
        &SCENARIOS[self.scenario]
    }

    pub(crate) fn documents(&self) -> &'static Documents {
        &DOCUMENTS[self.scenario]
    }

    /// Returns a stand-in for the digests of the plan and the playbook.
    pub(crate) fn digest(&self) -> Digest {
        Digest::of(self.id.as_str().as_bytes())
    }

    /// Returns the values for its documents, except a record's `node` and `fence`.
    pub(crate) fn values(&self) -> Vec<(&'static str, String)> {
        let ended = self.opened_at.plus(Duration::from_secs(DURATION_SECONDS));
        let (state, resolved) = match self.is_open {
            true => ("open", "null".to_owned()),
            false => ("resolved", format!("\"{ended}\"")),
        };
        vec![
            ("id", self.id.to_string()),
            ("execution", self.execution.to_string()),
            ("host", host_name(self.host).to_string()),
            ("digest", self.digest().to_string()),
            ("opened", self.opened_at.to_string()),
            ("ended", ended.to_string()),
            ("state", state.to_owned()),
            ("resolved", resolved),
        ]
    }
}

#[derive(Clone, Copy)]
pub(crate) struct History {
    pub(crate) turns: usize,
    hosts: usize,
    end: Timestamp,
    /// Whether the first host's database fails, and with it every second host.
    has_outage: bool,
}

impl History {
    /// Returns a history that fills at least `entries` audit entries.
    pub(crate) fn new(hosts: usize, entries: usize, has_outage: bool) -> Self {
        let intents = SCENARIOS.iter().filter(|s| s.has_run()).count();
        Self {
            turns: entries.div_ceil(SCENARIOS.len() + intents),
            hosts,
            has_outage,
            end: now().minus(Duration::from_secs(300)),
        }
    }

    pub(crate) fn host_of(&self, turn: usize) -> usize {
        turn % self.hosts
    }

    /// Returns the incidents of a turn, oldest first.
    pub(crate) fn turn(&self, turn: usize) -> Vec<Incident> {
        let count = SCENARIOS.len();
        let interval = PERIOD / (self.turns * count) as u32;
        let incident = |number: usize| {
            let opened_at = self.end.minus(PERIOD).plus(interval * number as u32);
            Incident::new(
                number,
                self.host_of(turn),
                (number + turn) % count,
                opened_at,
            )
        };
        (turn * count..(turn + 1) * count).map(incident).collect()
    }

    /// Returns the oldest incident, which is only in the audit log.
    pub(crate) fn forgotten(&self) -> IncidentId {
        self.turn(0).swap_remove(0).id
    }

    /// Returns a host's open incident.
    pub(crate) fn open_on(&self, host: usize) -> Option<Incident> {
        let (interval, scenario) = match self.has_outage {
            true => (2, host.min(1)),
            false => (HOSTS_PER_OPEN_INCIDENT, SCENARIOS.len() - 1),
        };
        host.is_multiple_of(interval).then(|| Incident {
            is_open: true,
            ..Incident::new(
                self.turns * SCENARIOS.len() + host,
                host,
                scenario,
                self.end,
            )
        })
    }

    /// Returns the incidents that a host still has, newest first.
    pub(crate) fn kept_by(&self, host: usize) -> Vec<Incident> {
        let open = self.open_on(host);
        let (turns, forgotten) = ((host..self.turns).step_by(self.hosts), self.forgotten());
        let resolved = (turns.rev()).flat_map(|turn| self.turn(turn).into_iter().rev());
        let kept = resolved.filter(|incident| incident.id != forgotten);
        open.into_iter().chain(kept.take(MAX_KEPT)).collect()
    }
}
