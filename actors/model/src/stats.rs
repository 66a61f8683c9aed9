//! Statistics of incidents and runs, computed from the audit log and the hosts' histories.

use crate::id::HostName;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The length of the periods by which statistics are grouped. Periods are in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StatsPeriod")]
pub enum Period {
    /// A day.
    Day,
    /// A week from Monday.
    #[default]
    Week,
    /// A calendar month.
    Month,
}

/// Statistics of the incidents, runs and approvals in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Stats {
    /// The start of the range. Null for the start of the audit log.
    pub from: Option<Timestamp>,
    /// The end of the range, exclusive. Null for now.
    pub until: Option<Timestamp>,
    /// The length of the periods in `by_period`.
    pub period: Period,
    /// The figures of the whole range.
    pub total: Figures,
    /// The figures by the first day of each period, such as `2026-02-09`.
    pub by_period: BTreeMap<String, Figures>,
    /// The figures by service. Incidents of a host itself are under `(host)`.
    pub by_service: BTreeMap<String, Figures>,
    /// The figures by playbook. Incidents for which none was run or proposed are under `(none)`.
    pub by_playbook: BTreeMap<String, Figures>,
    /// The hosts that did not respond. Only their incidents with an audit record are counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<HostName>,
    /// The outages. Nodes up to 0.11.0 omit them.
    #[serde(default)]
    pub outages: Option<Outages>,
    /// The requests that were always approved, the most frequent first.
    #[serde(default)]
    pub suggestions: Vec<Suggestion>,
    /// The deploys that ran under `hale deploy`. Absent if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploys: Option<DeployFigures>,
}

/// The results of deploys. Each host counts by itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployFigures {
    /// All that have a result.
    pub total: u64,
    /// Those that failed.
    pub failed: u64,
    /// The failed ones that were undone.
    pub undone: u64,
    /// The failed ones that had changed nothing.
    #[serde(default)]
    pub unchanged: u64,
    /// Those that expired.
    pub expired: u64,
    /// The share of `total` that failed.
    pub failed_share: f64,
    /// The time from a failure until the undo, or else the next deploy, worked.
    pub time_to_recover: Option<Distribution>,
}

/// The times at which clients were not served. Incidents with one cause are one outage.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outages {
    /// All outages. The next 5 fields add up to this.
    pub total: OutageCount,
    /// Those that Hale fixed alone.
    pub fixed_alone: OutageCount,
    /// Those that a run fixed which a person approved or started.
    pub fixed_with_approval: OutageCount,
    /// Those that ended after an edit or a restart that Hale did not make.
    pub fixed_by_a_person: OutageCount,
    /// Those that ended without a fix that Hale saw.
    pub ended_otherwise: OutageCount,
    /// Those that still last.
    pub ongoing: OutageCount,
    /// In `observe` mode, those for which a run would have started unattended.
    pub would_run_unattended: OutageCount,
    /// In `observe` mode, those for which Hale would only have requested approval.
    pub would_ask: OutageCount,
    /// The outages by their cause.
    pub by_cause: BTreeMap<String, OutageCount>,
    /// The outages by the service in which they began.
    pub by_service: BTreeMap<String, OutageCount>,
    /// How many of the first and of the repeated outages Hale fixed alone.
    #[serde(default)]
    pub autonomy: Autonomy,
    /// The same by the first day of each period.
    #[serde(default)]
    pub autonomy_by_period: BTreeMap<String, Autonomy>,
    /// Up to 5 outages that woke people most often, and may do so again.
    #[serde(default)]
    pub most_paged: Vec<PagedOutage>,
}

/// The outages that have ended, by whether they had occurred in the 30 days before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutageAutonomy")]
pub struct Autonomy {
    /// Those that had not.
    pub first: FixedShare,
    /// Those that had, on any host.
    pub repeated: FixedShare,
}

/// A number of outages, and how many of them Hale fixed alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FixedShare {
    /// The outages.
    pub outages: u64,
    /// Those that Hale fixed alone.
    pub fixed_alone: u64,
}

impl std::fmt::Display for FixedShare {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.fixed_alone, self.outages) {
            (_, 0) => f.write_str("-"),
            (alone, all) => {
                let percent = 100.0 * alone as f64 / all as f64;
                write!(f, "{alone} of {all} ({percent:.0} %)")
            }
        }
    }
}

/// An outage with all of its repetitions that woke a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PagedOutage {
    /// The service in which it began, or `(host)`.
    pub service: String,
    /// Its cause, as a clause.
    pub cause: String,
    /// How often it woke a person.
    pub times: u64,
    /// Its latest incident.
    pub latest: crate::IncidentId,
    /// What would end that.
    pub step: NextMeasure,
    /// That step as an instruction, with its command.
    pub advice: String,
}

impl PagedOutage {
    /// Returns it as one line.
    pub fn line(&self) -> String {
        let times = crate::human::many(self.times, "time", "times");
        format!(
            "{}, {times} ({}): {}",
            self.service, self.cause, self.advice
        )
    }
}

/// What lets Hale fix an outage alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NextMeasure {
    /// A check of the service.
    Check,
    /// An approval with `--always`.
    StandingApproval,
    /// A playbook of the team's own.
    Runbook,
    /// A setting, because the service was stopped on purpose.
    Setting,
}

/// A number of outages, and their duration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OutageCount {
    /// The number.
    pub count: u64,
    /// The sum of their durations.
    pub minutes: f64,
}

/// A request that was never denied, and whose runs never failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AutonomySuggestion")]
pub struct Suggestion {
    /// The playbook.
    pub playbook: String,
    /// The service, or `(host)`.
    pub service: String,
    /// How often it was approved and fixed the incident.
    pub approved: u64,
    /// How many of those requests the setting would have spared.
    pub spared: u64,
    /// The TOML to add. It is empty if only guards asked that have no setting.
    pub setting: String,
}

/// Counts and durations of one group.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StatsFigures")]
pub struct Figures {
    /// Incidents, with or without a record. Deviations without harm do not count. The next 5 counts
    /// add up to this.
    pub incidents: u64,
    /// Incidents fixed by a run that no operator started or approved.
    pub resolved_unattended: u64,
    /// Incidents fixed by a run that an operator started or approved.
    pub resolved_attended: u64,
    /// Incidents that ended without a successful run.
    pub self_resolved: u64,
    /// Incidents that were left to an operator.
    pub escalated: u64,
    /// Incidents that are still open, and have neither a record nor a page.
    #[serde(default)]
    pub open: u64,
    /// Pages that were queued for a receiver. One that covers several incidents counts once.
    #[serde(default)]
    pub pages: u64,
    /// The time for which hosts were observed, summed over the hosts, in weeks.
    #[serde(default)]
    pub host_weeks: f64,
    /// `pages` divided by `host_weeks`. Null if no host was observed.
    #[serde(default)]
    pub pages_per_host_week: Option<f64>,
    /// `resolved_unattended` divided by `incidents`. Null without incidents.
    pub unattended_share: Option<f64>,
    /// The time from the last passing check, or else the first abnormal sample or event, to the
    /// opening of the incident.
    pub time_to_detect: Option<Distribution>,
    /// The time from the opening of an incident to the end of the run that fixed it.
    pub time_to_resolve: Option<Distribution>,
    /// Runs that held a lease, including manual ones.
    pub runs: u64,
    /// Runs that failed a step or a verification, or were abandoned.
    pub failures: u64,
    /// Runs that started a rollback.
    pub rollbacks: u64,
    /// Approval requests.
    pub approvals_requested: u64,
    /// Requests that an operator approved.
    pub approvals_granted: u64,
    /// Requests that an operator denied.
    pub approvals_denied: u64,
    /// Requests that expired without a response.
    pub approvals_expired: u64,
}

/// A summary of durations. Percentiles use the nearest rank.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StatsDistribution")]
pub struct Distribution {
    /// The number of durations.
    pub count: u64,
    /// The median, in seconds.
    pub median_seconds: f64,
    /// The 90th percentile, in seconds.
    pub p90_seconds: f64,
    /// The mean, in seconds.
    pub mean_seconds: f64,
}
