//! The result of a backtest.

use hale_model::{Severity, Timestamp};
use serde::Serialize;
use std::collections::BTreeMap;

/// An alert that would have fired.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Alert {
    pub(crate) at: Timestamp,
    pub(crate) host: String,
    pub(crate) series: String,
    pub(crate) severity: Severity,
    pub(crate) sigma: f64,
    pub(crate) value: f64,
    pub(crate) expected: f64,
    pub(crate) seconds_to_limit: Option<f64>,
    /// Whether it fired during the warm-up period.
    pub(crate) learning: bool,
}

/// How an incident would have been handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    /// A playbook would have run unattended.
    Acted,
    /// Approval would have been requested.
    Asked,
    /// An operator would have been paged.
    Escalated,
}

impl Outcome {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Acted => "acted",
            Self::Asked => "asked",
            Self::Escalated => "escalated",
        }
    }

    /// Returns the estimated minutes of operator attention: reviewing a request, or investigating.
    fn minutes(self) -> f64 {
        match self {
            Self::Acted => 0.0,
            Self::Asked => 3.0,
            Self::Escalated => 20.0,
        }
    }
}

/// An incident that would have been opened.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct IncidentSummary {
    pub(crate) opened_at: Timestamp,
    /// `None` if it was still open when the history ended.
    pub(crate) resolved_at: Option<Timestamp>,
    pub(crate) host: String,
    pub(crate) service: Option<String>,
    pub(crate) severity: Severity,
    pub(crate) title: String,
    pub(crate) series: Vec<String>,
    pub(crate) outcome: Outcome,
    pub(crate) decided_at: Option<Timestamp>,
    pub(crate) playbook: Option<String>,
    pub(crate) confidence: f64,
    pub(crate) why: String,
    /// Whether it opened during the warm-up period.
    pub(crate) learning: bool,
}

/// One host in the history.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Host {
    pub(crate) host: String,
    pub(crate) series: usize,
    pub(crate) samples: usize,
    pub(crate) from: Timestamp,
    /// The end of the warm-up period.
    pub(crate) counted_from: Timestamp,
    pub(crate) until: Timestamp,
}

/// Totals after the warm-up period.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Counts {
    /// The combined duration of all series, in weeks.
    pub(crate) series_weeks: f64,
    pub(crate) alerts: BTreeMap<String, usize>,
    pub(crate) alerts_per_series_week: f64,
    pub(crate) incidents: BTreeMap<String, usize>,
    /// Approval requests and escalations per host and week.
    pub(crate) interruptions_per_host_week: f64,
    /// Minutes of attention per host and week: 3 per approval request, 20 per escalation.
    pub(crate) minutes_per_host_week: f64,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Report {
    pub(crate) hosts: Vec<Host>,
    pub(crate) counts: Counts,
    pub(crate) incidents: Vec<IncidentSummary>,
    pub(crate) alerts: Vec<Alert>,
    /// Reasons why the history may be incomplete or misread.
    pub(crate) warnings: Vec<String>,
    /// The rows of CSV files.
    #[serde(flatten)]
    pub(crate) rows: Option<crate::offline::recorded::RowCounts>,
}

const WEEK_MS: f64 = 7.0 * 86_400_000.0;

impl Report {
    pub(super) fn finish(&mut self) {
        self.alerts.sort_by_key(|a| a.at);
        self.incidents.sort_by_key(|i| i.opened_at);
        let weeks = |h: &Host| h.until.since(h.counted_from).as_millis() as f64 / WEEK_MS;
        let host_weeks: f64 = self.hosts.iter().map(weeks).sum();
        let c = &mut self.counts;
        c.series_weeks = self.hosts.iter().map(|h| weeks(h) * h.series as f64).sum();
        for alert in self.alerts.iter().filter(|a| !a.learning) {
            *c.alerts.entry(alert.severity.as_str().into()).or_default() += 1;
        }
        let mut minutes = 0.0;
        let mut interruptions = 0;
        for incident in self.incidents.iter().filter(|i| !i.learning) {
            let count = c.incidents.entry(incident.outcome.as_str().into());
            *count.or_default() += 1;
            minutes += incident.outcome.minutes();
            interruptions += usize::from(incident.outcome != Outcome::Acted);
        }
        let per_week = |n: f64, weeks: f64| if weeks > 0.0 { n / weeks } else { 0.0 };
        let alerts: usize = c.alerts.values().sum();
        c.alerts_per_series_week = per_week(alerts as f64, c.series_weeks);
        c.interruptions_per_host_week = per_week(interruptions as f64, host_weeks);
        c.minutes_per_host_week = per_week(minutes, host_weeks);
    }
}
