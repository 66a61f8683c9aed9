//! What hosts report to the ledger about a fix that several of them need.

use crate::{EventKind, Incident, SymptomKind, Timestamp};
use serde::{Deserialize, Serialize};

/// What a queued run waits for while other hosts try its fix.
pub const ROLLOUT_TURN: &str = "rollout.turn";

/// The part of an intent that makes its run one of a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutClaim {
    /// Whether the playbook restarts the service. All that do count as one fix.
    pub is_restart: bool,
    /// Whether the service does not run. That is another fault than one of a running service.
    pub is_down: bool,
    /// When the fault began on this host.
    pub since: Timestamp,
}

impl RolloutClaim {
    /// Describes a run for an incident.
    pub fn of(incident: &Incident, is_restart: bool) -> Self {
        let harm = || {
            incident
                .symptoms
                .iter()
                .filter(|s| s.is_measured_harm() && s.ended_at.is_none())
        };
        // A check can notice a crash before the service manager does.
        let probes = [
            EventKind::HealthCheckFailed,
            EventKind::CheckFailed,
            EventKind::DatabaseUnavailable,
        ];
        let failures = incident.events.iter().filter(|e| probes.contains(&e.kind));
        let cause = failures
            .max_by_key(|e| e.at)
            .and_then(|e| e.fields.get("cause")?.as_str());
        let is_absent = matches!(
            cause,
            Some("refused" | "no_socket" | "no_pid_file" | "process_gone")
        );
        Self {
            is_restart,
            is_down: is_absent || harm().any(|s| s.kind == SymptomKind::Down),
            since: harm().map(|s| s.since).min().unwrap_or(incident.opened_at),
        }
    }
}

/// What became of a fault after its run. Variants are append-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrialVerdict {
    /// The fault has stayed away.
    Helped,
    /// The fault persists or has returned.
    Persists,
    /// The run's result says nothing about the present any more.
    Obsolete,
    /// The host has given no verdict in time. Any member may report this.
    Lost,
}
