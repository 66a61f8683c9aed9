//! The subject of a notification, and the key by which the same fault on many hosts is grouped.

use super::details;
use hale_model::briefing::{Activity, Briefing, NextStep};
use hale_model::human::truncate;
use hale_model::ledger::Approval;
use hale_model::notify::{Detail, Notice, NoticeKind};
use hale_model::review::Review;
use hale_model::{
    Analysis, Change, Digest, HostName, Incident, IncidentId, ServiceName, Severity, Timestamp,
    Urgency,
};
use std::collections::BTreeMap;

/// The limit of the diffs and the plan together.
const MAX_DETAILS_BYTES: usize = 8000;
/// The limit of the details and the tags together.
const MAX_BULK_BYTES: usize = 12_000;
const MAX_TAGS: usize = 32;
/// The maximum length of an environment, or of a tag's name or value.
const MAX_LABEL_BYTES: usize = 128;

/// A fault on one host.
#[derive(Debug, Clone)]
pub(crate) struct Alert {
    /// Identifies the fault. Hosts that report the same key share one page.
    pub key: String,
    pub(crate) severity: Severity,
    pub(crate) urgency: Urgency,
    /// The affected host.
    pub host: HostName,
    pub(crate) service: Option<ServiceName>,
    /// The affected host's tags, which routes and silences match.
    pub tags: BTreeMap<String, String>,
    pub(crate) incident: Option<IncidentId>,
    pub(crate) briefing: Briefing,
    /// The changes whose diffs are shown, most relevant first.
    pub changes: Vec<Change>,
    /// The plan of an approval request, which follows the diffs.
    pub plan: String,
    /// Whether another host's message has counted this one, so that it is no news.
    pub(crate) is_counted: bool,
}

impl Alert {
    /// Describes an incident. Its key is the environment, the service and the worst symptom.
    pub(crate) fn of(incident: &Incident, activity: &Activity) -> Self {
        let symptom = incident.symptoms.first().map(|s| &s.key);
        let template = incident.events.first().map(|e| &e.template);
        let signal = symptom.or(template).unwrap_or(&incident.title);
        let service = incident.service.as_ref();
        Self {
            key: key(&incident.environment, service, signal),
            severity: incident.severity,
            host: incident.host.clone(),
            service: incident.service.clone(),
            tags: incident.tags.clone(),
            incident: Some(incident.id.clone()),
            urgency: incident.urgency,
            briefing: Briefing::of(incident, activity),
            changes: Analysis::of(incident, None).changes,
            plan: String::new(),
            is_counted: false,
        }
    }

    /// Adds the plan of a request, and the diffs from the time at which it was made.
    pub(crate) fn with_plan(self, approval: &Approval) -> Self {
        let review = Review::of(approval);
        Self {
            plan: details::plan(&review, &self.briefing),
            changes: review.analysis.changes,
            ..self
        }
    }

    /// Returns the notice: redacted, and within the ledger's size limit.
    pub(crate) fn into_notice(
        mut self,
        kind: NoticeKind,
        environment: &str,
        at: Timestamp,
    ) -> Notice {
        let identity = format!("{kind:?} {self:?} {at}");
        // These follow a message that gave the cause.
        if matches!(kind, NoticeKind::Recovered | NoticeKind::Update) {
            self.changes.clear();
        }
        if kind == NoticeKind::Recovered {
            self.briefing.cause.clear();
            self.briefing.changes.clear();
            self.briefing.peers.clear();
        }
        let briefing = self.briefing.bounded();
        let short = |text: &str| truncate(text, MAX_LABEL_BYTES);
        let tags = self.tags.iter().take(MAX_TAGS);
        let tags = BTreeMap::from_iter(tags.map(|(k, v)| (short(k), short(v))));
        let tag_bytes: usize = tags.iter().map(|(k, v)| k.len() + v.len()).sum();
        let room = MAX_DETAILS_BYTES.min(MAX_BULK_BYTES.saturating_sub(tag_bytes));
        Notice {
            id: Digest::of(identity.as_bytes()),
            kind,
            // The key can contain a log line.
            key: Digest::of(self.key.as_bytes()).to_string(),
            at,
            severity: self.severity,
            environment: short(environment),
            tags,
            title: briefing.headline.clone(),
            text: briefing.text(),
            host: self.host,
            service: self.service,
            incident: self.incident,
            details: details::render(&self.changes, &self.plan, room),
            next: Vec::from_iter(briefing.next.iter().map(NextStep::quoted)).join("\n"),
            receivers: vec![],
            detail: Detail {
                urgency: self.urgency,
                briefing: Some(briefing),
                news: (!self.is_counted).then(Default::default),
                ..Detail::default()
            },
        }
    }
}

pub(super) fn key(environment: &str, service: Option<&ServiceName>, signal: &str) -> String {
    let service = service.map_or("", ServiceName::as_str);
    format!("{environment}/{service}/{signal}")
}
