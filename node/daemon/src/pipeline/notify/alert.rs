//! The subject of a notification, and the key by which the same fault on many hosts is grouped.

use super::analysis;
use super::wording::MAX_PLAN_BYTES;
use crate::support::text::one_line;
use hale_model::human::truncate;
use hale_model::notify::{Notice, NoticeKind};
use hale_model::{
    Analysis, Digest, HostName, Incident, IncidentId, ServiceName, Severity, Timestamp, redact,
};
use std::collections::BTreeMap;

const MAX_TITLE_BYTES: usize = 500;
/// Slack shows 3,000 characters in one section.
const MAX_TEXT_BYTES: usize = 2800;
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
    /// The cause and the changes, which precede the text.
    pub(crate) analysis: Analysis,
    /// The plan of an approval request, which follows the diffs.
    pub(crate) plan: String,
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
            analysis: Analysis::of(incident, None),
            plan: String::new(),
        }
    }

    /// Returns the notice: redacted, and within the ledger's size limit.
    pub(super) fn into_notice(
        mut self,
        kind: NoticeKind,
        environment: &str,
        at: Timestamp,
    ) -> Notice {
        let identity = format!("{kind:?} {self:?} {at}");
        // These follow a message that gave the cause.
        if matches!(kind, NoticeKind::Recovered | NoticeKind::Update) {
            self.analysis = Analysis::default();
        }
        if matches!(kind, NoticeKind::Fixed { .. }) {
            self.analysis.guard_reasons.clear();
        }
        let own = redact::text(&self.text).into_owned();
        let mut lines = analysis::lines(&self.analysis, &format!("{} {own}", self.title));
        lines.push(own);
        let diffs = analysis::diffs(
            &self.analysis,
            MAX_PLAN_BYTES.saturating_sub(self.plan.len()),
        );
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
            text: truncate(&lines.join("\n"), MAX_TEXT_BYTES),
            host: self.host,
            service: self.service,
            incident: self.incident,
            details: format!("{diffs}\n{}", self.plan).trim().to_owned(),
            next: String::new(),
            receivers: vec![],
        }
    }
}

pub(super) fn key(environment: &str, service: Option<&ServiceName>, signal: &str) -> String {
    let service = service.map_or("", ServiceName::as_str);
    format!("{environment}/{service}/{signal}")
}
