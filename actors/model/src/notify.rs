//! Notifications as the ledger stores them. A host reports a [`Notice`]; notices of the same fault
//! form an [`Alert`]; an alert queues a [`Message`] for each [`Receiver`].

mod detail;
mod members;
mod silence;
mod stage;

pub use detail::{AlertDetail, Delivery, Detail, HostDetail, News, Rise};
pub use members::{AlertRoot, Member};
pub use silence::{
    MAX_SILENCE, NOTIFICATION_SCHEMA, NotificationAction, NotificationEntry, Silence,
};
pub use stage::Stage;

use crate::{
    ApprovalId, Digest, HostName, IncidentId, OutcomeStatus, ServiceName, Severity, Timestamp,
    Urgency,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A destination, as `TYPE.NAME`. Nodes that configure the same name mean the same destination.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Receiver(pub String);

impl Receiver {
    /// The name of the receiver that `notify.webhook_url` configures.
    pub const TEXT_WEBHOOK: &str = "webhook_url";

    /// Returns the receiver for `notify.webhook_url`. It has no name of its own, and hosts may
    /// have different URLs, so a hash of the URL identifies it.
    pub fn text_webhook(url: &str) -> Self {
        let hash = Digest::of(url.as_bytes()).short();
        Self(format!("{}#{hash}", Self::TEXT_WEBHOOK))
    }

    /// Returns the receiver with this name that stands for one destination.
    #[must_use]
    pub fn bound_to(&self, destination: &[&str]) -> Self {
        let parts = Vec::from_iter(destination.iter().map(|part| part.as_bytes()));
        Self(format!(
            "{}#{}",
            self.name(),
            Digest::of_parts(&parts).short()
        ))
    }

    /// Returns whether it stands for one destination.
    pub fn is_bound(&self) -> bool {
        self.0.contains('#')
    }

    /// Returns the name that routes, metrics and logs use.
    pub fn name(&self) -> &str {
        self.0.split_once('#').map_or(&self.0, |(name, _)| name)
    }

    /// Returns whether it tracks alerts itself, so that it needs one trigger for each.
    pub fn is_pager(&self) -> bool {
        self.0.starts_with("pagerduty.")
    }

    /// Returns whether it has threads, in which a reply does not notify anybody again.
    pub fn has_threads(&self) -> bool {
        self.0.starts_with("slack.")
    }
}

/// What a notice reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoticeKind {
    /// A fault needs a person. It is not repeated while the alert is open for the host.
    Raised,
    /// A fault needs a person, also if that was reported before.
    Unresolved(OutcomeStatus),
    /// A plan needs approval.
    Approval {
        /// The request.
        id: ApprovalId,
        /// The plan that is shown.
        plan_digest: Digest,
    },
    /// A run succeeded.
    Fixed {
        /// Whether no person started or approved it.
        is_unattended: bool,
    },
    /// A problem record was opened.
    Recurring,
    /// A circuit breaker delays a run.
    Delayed,
    /// The host has recovered.
    Recovered,
    /// A person is working on the alert.
    Acknowledged,
    /// An update that requires no action.
    Update,
    /// The daily summary of what was not sent.
    Digest,
}

impl NoticeKind {
    /// Returns whether it opens an alert, which stays open until the host recovers.
    pub fn opens(&self) -> bool {
        matches!(
            self,
            Self::Raised | Self::Unresolved(_) | Self::Approval { .. }
        )
    }

    /// Returns the name that routes match and that payloads carry.
    pub fn outcome(&self) -> &'static str {
        match self {
            Self::Raised => OutcomeStatus::Escalated.as_str(),
            Self::Unresolved(status) => status.as_str(),
            Self::Approval { .. } => "approval_required",
            Self::Fixed { .. } => OutcomeStatus::Success.as_str(),
            Self::Recurring => "recurring",
            Self::Delayed => "circuit_breaker",
            Self::Recovered => "recovered",
            Self::Acknowledged => "acknowledged",
            Self::Update => "update",
            Self::Digest => "digest",
        }
    }
}

/// One host's report about one fault. All text is plain and already redacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The idempotency key.
    pub id: Digest,
    /// The kind of notice.
    pub kind: NoticeKind,
    /// Identifies the fault on any host.
    pub key: String,
    /// The time, by the reporting node's clock.
    pub at: Timestamp,
    /// The severity.
    pub severity: Severity,
    /// The affected host.
    pub host: HostName,
    /// The environment.
    pub environment: String,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// The affected host's tags.
    pub tags: BTreeMap<String, String>,
    /// The incident.
    pub incident: Option<IncidentId>,
    /// A one-line summary.
    pub title: String,
    /// A description of the event.
    pub text: String,
    /// Preformatted text, such as the commands of a plan.
    pub details: String,
    /// The commands to run next.
    pub next: String,
    /// The receivers that the reporting node's routes selected.
    pub receivers: Vec<Receiver>,
    /// The urgency and the briefing.
    #[serde(default, with = "crate::wire::json_only")]
    pub detail: Detail,
}

impl Notice {
    /// Returns false for a notice that passed through ledger rules before 12.
    pub fn has_detail(&self) -> bool {
        self.detail != Detail::default()
    }

    /// Returns the urgency. Without a detail, a critical alert counts as a page.
    pub fn urgency(&self) -> Urgency {
        match self.kind {
            _ if self.has_detail() => self.detail.urgency,
            NoticeKind::Digest => Urgency::None,
            _ if self.kind.opens() && self.severity == Severity::Critical => Urgency::Page,
            _ => Urgency::Notice,
        }
    }

    /// Returns whether it opens an alert with the urgency `page`.
    pub fn is_page(&self) -> bool {
        self.kind.opens() && self.urgency() == Urgency::Page
    }

    /// Returns whether it reports a recovery, alone or with a fix.
    pub fn closes(&self) -> bool {
        match self.kind {
            NoticeKind::Fixed { .. } => self.detail.resolves,
            _ => self.kind == NoticeKind::Recovered,
        }
    }

    /// Returns whether both are about the same fault on the same host.
    pub fn has_subject_of(&self, other: &Self) -> bool {
        let is_same_incident = self.incident.is_some() && self.incident == other.incident;
        self.host == other.host && (is_same_incident || self.key == other.key)
    }
}

/// One cause, with its incidents on any number of hosts: one page, and one thread in chat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// The ID: `alr_5b1e9d20f3`.
    pub id: String,
    /// The [`Notice::key`] of its first notice.
    pub key: String,
    /// The title of its first notice, or of the latest that reported more harm.
    pub title: String,
    /// The highest severity reported.
    pub severity: Severity,
    /// The environment.
    pub environment: String,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// When it was opened or reopened.
    pub opened_at: Timestamp,
    /// The time of its latest notice.
    pub updated_at: Timestamp,
    /// The hosts that reported it.
    pub hosts: BTreeMap<HostName, AlertHost>,
    /// The latest message per receiver and outcome.
    pub sent: Vec<Sent>,
    /// Each receiver's reference to its thread.
    pub threads: BTreeMap<Receiver, String>,
    /// Set once a person has acknowledged it.
    pub acknowledged: Option<Acknowledgment>,
    /// The urgency and the briefing.
    #[serde(default, with = "crate::wire::json_only")]
    pub detail: AlertDetail,
}

impl Alert {
    /// Returns false for an alert that has only notices without a detail.
    pub fn has_detail(&self) -> bool {
        self.detail != AlertDetail::default()
    }

    /// Returns the urgency. Without a detail, a critical alert counts as a page.
    pub fn urgency(&self) -> Urgency {
        match self.severity {
            _ if self.has_detail() => self.detail.urgency,
            Severity::Critical => Urgency::Page,
            _ => Urgency::Notice,
        }
    }

    /// Returns the hosts that have not recovered.
    pub fn open_hosts(&self) -> impl Iterator<Item = &HostName> {
        let open = self.hosts.iter().filter(|(_, state)| state.is_open);
        open.map(|(host, _)| host)
    }

    /// Returns whether any host has not recovered.
    pub fn is_open(&self) -> bool {
        self.open_hosts().next().is_some()
    }

    /// Returns the receivers at which it was opened, with any urgency.
    pub fn paged(&self) -> BTreeSet<Receiver> {
        let pages = self.sent.iter().filter(|sent| sent.is_page);
        pages.map(|sent| sent.receiver.clone()).collect()
    }
}

/// The state of one host in an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertHost {
    /// The host's latest incident.
    pub incident: Option<IncidentId>,
    /// False once it has recovered.
    pub is_open: bool,
    /// The ID of its latest notice, by which a retry is recognized.
    pub last_notice: Digest,
    /// Its latest approval request, which is announced only once.
    pub last_approval: Option<ApprovalId>,
    /// Its part in the rises.
    #[serde(default, with = "crate::wire::json_only")]
    pub detail: HostDetail,
}

/// A message that an alert has queued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The receiver.
    pub receiver: Receiver,
    /// The [`NoticeKind::outcome`].
    pub outcome: String,
    /// Whether its kind opens an alert.
    pub is_page: bool,
    /// The host that it was about.
    pub host: HostName,
    /// Its severity.
    pub severity: Severity,
    /// Its time.
    pub at: Timestamp,
}

/// The acknowledgment of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Acknowledgment {
    /// The person who acknowledged the alert.
    pub by: String,
    /// The time of the acknowledgment.
    pub at: Timestamp,
}

/// A notification that waits for delivery to one receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Its position in the outbox.
    pub seq: u64,
    /// The receiver.
    pub receiver: Receiver,
    /// The alert's ID.
    pub alert: String,
    /// The content. Its key is that of the alert.
    pub notice: Notice,
    /// Some of the other hosts that it is about.
    pub other_hosts: BTreeSet<HostName>,
    /// The number of hosts that it is about.
    pub host_count: u32,
    /// Whether this is the receiver's first page for the alert.
    pub is_first_page: bool,
    /// When a sweep found it undelivered. It expires counted from then, so that a reporting node's
    /// wrong clock cannot shorten its life.
    pub overdue_since: Option<Timestamp>,
}

/// The end of a message's delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivered {
    /// The receiver accepted it, and may have started a thread.
    Accepted(Option<String>),
    /// The receiver will never accept it.
    Rejected,
}

/// A change of the outbox. The order of the variants is part of the wire format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutboxChange {
    /// Registers the receivers that the proposing node can send to.
    Receivers(BTreeSet<Receiver>),
    /// Adds a notice without its detail.
    Submit(Box<Notice>),
    /// Takes over an alert that a node sent by itself while the ledger was unavailable.
    Adopt(Box<Alert>),
    /// Removes the message with this [`Message::seq`].
    Finish(u64, Delivered),
    /// Applies what is due at this time. Only the leader proposes this.
    Sweep(Timestamp),
    /// Adds a notice with its detail.
    SubmitDetailed(#[serde(with = "crate::wire::as_json")] Box<Notice>),
    /// Takes over an alert with its detail.
    AdoptDetailed(#[serde(with = "crate::wire::as_json")] Box<Alert>),
}
