//! The subject of a notification, and the key by which the same fault on many hosts is grouped.

use crate::support::text::one_line;
use hale_model::notify::{Notice, NoticeKind};
use hale_model::{
    Digest, HostName, Incident, IncidentId, ServiceName, Severity, Timestamp, redact,
};
use hale_notify::truncate;
use std::collections::BTreeMap;

const MAX_TITLE_BYTES: usize = 500;
const MAX_TEXT_BYTES: usize = 2000;
const MAX_TAGS: usize = 32;
/// The maximum length of an environment, or of a tag's name or value.
const MAX_LABEL_BYTES: usize = 128;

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

    /// Returns the notice: redacted, and within the ledger's size limit.
    pub(super) fn into_notice(self, kind: NoticeKind, environment: &str, at: Timestamp) -> Notice {
        let identity = format!("{kind:?} {self:?} {at}");
        let tags = self.tags.iter().take(MAX_TAGS);
        let short = |text: &str| truncate(text, MAX_LABEL_BYTES);
        Notice {
            id: Digest::of(identity.as_bytes()),
            kind,
            // The key can contain a log line.
            key: Digest::of(self.key.as_bytes()).to_string(),
            at,
            severity: self.severity,
            environment: short(environment),
            tags: tags.map(|(k, v)| (short(k), short(v))).collect(),
            title: truncate(&one_line(&redact::text(&self.title)), MAX_TITLE_BYTES),
            text: truncate(&redact::text(&self.text), MAX_TEXT_BYTES),
            host: self.host,
            service: self.service,
            incident: self.incident,
            details: String::new(),
            next: String::new(),
            receivers: vec![],
        }
    }
}

pub(super) fn key(environment: &str, service: Option<&ServiceName>, signal: &str) -> String {
    let service = service.map_or("", ServiceName::as_str);
    format!("{environment}/{service}/{signal}")
}
