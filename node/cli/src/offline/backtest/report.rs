//! The result of a backtest.

use super::charts::Charts;
use hale_model::{Decision, HostName, IncidentId, Route, Severity, Timestamp, Urgency};
use hale_pipeline::backtest::{Handled, Previewed};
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
    /// It would have been left to an operator, who is notified only if it is urgent.
    Escalated,
    /// It ended, or the history did, while Hale was still waiting for evidence.
    Observed,
}

impl Outcome {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Acted => "acted",
            Self::Asked => "asked",
            Self::Escalated => "escalated",
            Self::Observed => "observed",
        }
    }

    /// Returns the estimated minutes of operator attention: reviewing a request, or investigating.
    fn minutes(self) -> f64 {
        match self {
            Self::Acted => 0.0,
            Self::Asked => 3.0,
            Self::Escalated | Self::Observed => 20.0,
        }
    }
}

/// An incident that would have been opened.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct IncidentSummary {
    pub(crate) id: IncidentId,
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
    /// The highest urgency that it reached.
    pub(crate) urgency: Urgency,
    /// Whether a person would have received a new message that calls for them.
    pub(crate) notified: bool,
    /// The time of the first such message.
    pub(crate) notified_at: Option<Timestamp>,
    /// Why a deviation had no such message.
    pub(crate) withheld: Option<String>,
    /// Whether it opened during the warm-up period.
    pub(crate) learning: bool,
}

impl IncidentSummary {
    /// Summarizes an incident. [`Report::finish`] adds its notification.
    pub(super) fn new(handled: Handled, counted_from: Timestamp) -> Self {
        let (incident, decision) = (handled.incident, handled.decision.as_ref());
        let series = incident.anomalies.iter().map(|a| &a.reading.series);
        Self {
            opened_at: incident.opened_at,
            resolved_at: incident.resolved_at,
            host: incident.host.to_string(),
            service: incident.service.as_ref().map(ToString::to_string),
            severity: incident.severity,
            series: series.map(ToString::to_string).collect(),
            outcome: match decision.map(|d| d.route) {
                Some(Route::Execute) => Outcome::Acted,
                Some(Route::Ask) => Outcome::Asked,
                _ if handled.is_escalated => Outcome::Escalated,
                _ => Outcome::Observed,
            },
            decided_at: decision.map(|d| d.at),
            playbook: (decision.and_then(Decision::chosen)).map(|m| m.playbook.to_string()),
            confidence: decision.map_or(0.0, |d| d.confidence.total),
            why: decision.map(|d| d.rationale.clone()).unwrap_or_default(),
            urgency: incident.urgency,
            notified: false,
            notified_at: None,
            withheld: handled.withheld,
            learning: incident.opened_at < counted_from,
            id: incident.id,
            title: incident.title,
        }
    }
}

/// A message that would have been sent.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Message {
    pub(crate) at: Timestamp,
    pub(crate) host: String,
    pub(crate) incident: Option<IncidentId>,
    /// The `type` of its JSON webhook.
    pub(crate) kind: String,
    pub(crate) urgency: Urgency,
    /// Whether it calls for a person, unlike a closing message.
    pub(crate) interrupts: bool,
    pub(crate) receivers: Vec<String>,
    pub(crate) title: String,
    pub(crate) text: String,
    /// Whether it was sent during the warm-up period.
    pub(crate) learning: bool,
}

impl Message {
    pub(super) fn new(sent: Previewed, learning: bool) -> Self {
        Self {
            at: sent.at,
            host: sent.host.to_string(),
            incident: sent.incident,
            kind: sent.kind.to_owned(),
            urgency: sent.urgency,
            interrupts: sent.interrupts,
            receivers: sent.receivers,
            title: sent.title,
            text: sent.text,
            learning,
        }
    }
}

/// One host in the history.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Host {
    pub(crate) host: String,
    /// The valid host name under which it is replayed.
    #[serde(skip)]
    pub(crate) name: HostName,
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
    /// The messages that call for a person, by their urgency.
    pub(crate) pages: usize,
    pub(crate) notices: usize,
    /// Those messages per host and week.
    pub(crate) interruptions_per_host_week: f64,
    /// Minutes of attention per host and week: 3 per approval request that was sent, and 20 per
    /// other incident that was sent and that no playbook would have fixed.
    pub(crate) minutes_per_host_week: f64,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Report {
    pub(crate) hosts: Vec<Host>,
    pub(crate) counts: Counts,
    pub(crate) messages: Vec<Message>,
    pub(crate) incidents: Vec<IncidentSummary>,
    pub(crate) alerts: Vec<Alert>,
    /// Reasons why the history may be incomplete or misread.
    pub(crate) warnings: Vec<String>,
    /// The rows of CSV files.
    #[serde(flatten)]
    pub(crate) rows: Option<crate::offline::recorded::RowCounts>,
    /// Empty unless the settings ask for charts.
    #[serde(skip)]
    pub(crate) charts: Charts,
}

const WEEK_MS: f64 = 7.0 * 86_400_000.0;

impl Report {
    /// Replaces each host's stand-in with the name that it has in the history.
    pub(super) fn restore_names(&mut self) {
        for host in self.hosts.iter().filter(|h| h.name.as_str() != h.host) {
            let alerts = self.alerts.iter_mut().map(|alert| &mut alert.host);
            let moments = self.charts.moments.iter_mut().map(|m| &mut m.host);
            let messages = self.messages.iter_mut();
            let messages = messages.flat_map(|m| [&mut m.host, &mut m.title, &mut m.text]);
            let incidents = self.incidents.iter_mut();
            let incidents = incidents.flat_map(|i| [&mut i.host, &mut i.title, &mut i.why]);

            let shown = host.host.replace(char::is_control, " ");
            for text in alerts.chain(moments).chain(messages).chain(incidents) {
                if text.contains(host.name.as_str()) {
                    *text = text.replace(host.name.as_str(), &shown);
                }
            }
        }
    }

    pub(super) fn finish(&mut self) {
        self.alerts.sort_by_key(|a| a.at);
        self.incidents.sort_by_key(|i| i.opened_at);
        self.messages.sort_by_key(|m| m.at);
        let mut notified = BTreeMap::new();
        for message in self.messages.iter().filter(|m| m.interrupts) {
            if let Some(id) = &message.incident {
                notified.entry(id).or_insert(message.at);
            }
            match message.urgency {
                _ if message.learning => {}
                Urgency::Page => self.counts.pages += 1,
                _ => self.counts.notices += 1,
            }
        }
        for incident in &mut self.incidents {
            incident.notified_at = notified.get(&incident.id).copied();
            incident.notified = incident.notified_at.is_some();
            incident.withheld.take_if(|_| incident.notified);
        }
        let weeks = |h: &Host| h.until.since(h.counted_from).as_millis() as f64 / WEEK_MS;
        let host_weeks: f64 = self.hosts.iter().map(weeks).sum();
        let c = &mut self.counts;
        c.series_weeks = self.hosts.iter().map(|h| weeks(h) * h.series as f64).sum();
        for alert in self.alerts.iter().filter(|a| !a.learning) {
            *c.alerts.entry(alert.severity.as_str().into()).or_default() += 1;
        }
        let mut minutes = 0.0;
        for incident in self.incidents.iter().filter(|i| !i.learning) {
            let count = c.incidents.entry(incident.outcome.as_str().into());
            *count.or_default() += 1;
            if incident.notified {
                minutes += incident.outcome.minutes();
            }
        }
        let per_week = |n: f64, weeks: f64| if weeks > 0.0 { n / weeks } else { 0.0 };
        let alerts: usize = c.alerts.values().sum();
        c.alerts_per_series_week = per_week(alerts as f64, c.series_weeks);
        c.interruptions_per_host_week = per_week((c.pages + c.notices) as f64, host_weeks);
        c.minutes_per_host_week = per_week(minutes, host_weeks);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_a_host_as_its_history_does() {
        let at = Timestamp::default();
        let mut report = Report::default();
        for (host, number) in [("склад", 1), ("касса 2", 11)] {
            let name = format!("unnamed-{number}-host");
            report.hosts.push(Host {
                host: host.into(),
                name: name.parse().unwrap(),
                series: 1,
                samples: 1,
                from: at,
                counted_from: at,
                until: at,
            });
            report.messages.push(Message {
                at,
                incident: None,
                kind: String::new(),
                urgency: Urgency::Page,
                interrupts: true,
                receivers: vec![],
                title: format!("the disk of {name} is full"),
                text: String::new(),
                learning: false,
                host: name,
            });
        }

        report.restore_names();
        for (message, host) in report.messages.iter().zip(&report.hosts) {
            assert_eq!(message.host, host.host);
            assert_eq!(message.title, format!("the disk of {} is full", host.host));
        }
    }
}
