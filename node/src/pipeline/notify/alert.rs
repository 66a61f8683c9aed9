//! The subject of a notification, and the key by which the same fault on many hosts is grouped.

use hale_model::{HostName, Incident, IncidentId, ServiceName, Severity};
use std::collections::BTreeMap;

/// A fault on one host.
#[derive(Debug, Clone)]
pub(crate) struct Alert {
    /// Identifies the fault. Hosts that report the same key share one page.
    pub(crate) key: String,
    pub(crate) severity: Severity,
    /// The affected host.
    pub(crate) host: HostName,
    pub(crate) service: Option<ServiceName>,
    /// The affected host's tags, which routes and silences match.
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) incident: Option<IncidentId>,
    /// One line of plain text.
    pub(crate) title: String,
    /// Plain text.
    pub(crate) text: String,
}

impl Alert {
    /// Describes an incident. Its key is the environment, the service and the leading signal.
    pub(crate) fn of(incident: &Incident, text: impl Into<String>) -> Self {
        // Sigmas differ between hosts, so the name decides among equally severe anomalies.
        let anomalies = incident.anomalies.iter();
        let metric = anomalies.min_by_key(|a| (std::cmp::Reverse(a.severity), &a.reading.series));
        let metric = metric.map(|a| a.reading.series.metric.as_str());
        let template = incident.events.first().map(|e| e.template.as_str());
        let signal = metric.or(template).unwrap_or(&incident.title);
        let service = incident.service.as_ref();
        Self {
            key: key(&incident.environment, service, signal),
            severity: incident.severity,
            host: incident.host.clone(),
            service: incident.service.clone(),
            tags: incident.tags.clone(),
            incident: Some(incident.id.clone()),
            title: incident.title.clone(),
            text: text.into(),
        }
    }
}

fn key(environment: &str, service: Option<&ServiceName>, signal: &str) -> String {
    let service = service.map_or("", ServiceName::as_str);
    format!("{environment}/{service}/{signal}")
}
