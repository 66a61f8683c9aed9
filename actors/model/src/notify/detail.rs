//! The parts of notices and alerts that need ledger rules 12.
//!
//! The binary encoding of the enclosing types is fixed, so it omits these parts. Commands and rows
//! that have them hold JSON instead; see [`crate::wire::as_json`].

use super::{AlertRoot, Member, Notice, Receiver};
use crate::briefing::Briefing;
use crate::{Digest, IncidentId, NodeId, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How urgent a notice is, and how it is delivered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detail {
    /// The urgency.
    pub urgency: Urgency,
    /// Whether it reports more harm or a relapse, which notifies again despite an acknowledgment.
    pub is_worse: bool,
    /// Identifies what is worse, on any host. Hosts that worsen alike share one message.
    pub harm: String,
    /// Whether the paging deadline is near, so that it must not wait for other hosts.
    pub is_due: bool,
    /// Whether a [`super::NoticeKind::Fixed`] also reports the host's recovery.
    pub resolves: bool,
    /// The failing dependency, whose alert the notice joins. An opening notice without one takes
    /// its incident out of such an alert.
    pub root: Option<AlertRoot>,
    /// Whether it only joins the alert of `root`, and sends nothing.
    pub is_quiet: bool,
    /// The content for people.
    pub briefing: Option<Briefing>,
    /// What the engine and the outbox add.
    pub delivery: Delivery,
    /// What may distinguish it from the other reports of its alert. It needs ledger rules 18.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub news: Option<News>,
}

impl Detail {
    /// The [`harm`](Self::harm) of a notice that updates a page. It is a value and not a field, so
    /// that every version of the ledger's rules stores it.
    pub const REVISION: &str = "revision";
    /// The same for a fix after which the service was not seen to work.
    pub const UNCONFIRMED: &str = "unconfirmed";

    /// Returns whether it updates a page that has been sent.
    pub fn is_revision(&self) -> bool {
        self.harm == Self::REVISION
    }
}

/// The facts from which the outbox decides whether a report adds anything to its alert.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct News {
    /// See [`crate::Incident::cause_ids`].
    pub causes: BTreeSet<String>,
    /// When the harm began.
    pub began_at: Timestamp,
    /// The number of hosts that run the service. It is 0 unless the service fails its clients.
    pub replicas: usize,
    /// Whether the service now fails on all of them. The outbox sets it.
    pub is_total: bool,
    /// Whether only timing links it to its root.
    pub is_link_guessed: bool,
    /// Whether its incident has paged.
    pub has_paged: bool,
    /// Identifies the unattended run that has failed, by its playbook and its error. It needs ledger
    /// rules 19.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Digest>,
    /// Whether a failed run is its only reason to page again. It needs ledger rules 19.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_only_failure: bool,
    /// Whether it only updates a recent page if it is a further host or dependent of that outage, also
    /// after an acknowledgment. It needs ledger rules 26.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub joins_recent_page: bool,
}

/// The state of a notice on its way to a receiver.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Delivery {
    /// The reporting node. A message keeps it only if it wakes a person, and that node then makes
    /// the first attempt.
    pub reporter: Option<NodeId>,
    /// The reporting node's `notify.every_anomaly`.
    pub every_anomaly: bool,
    /// Whether the reporting node has resolved an alert of its own with this recovery.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_sent: bool,
    /// The [`AlertDetail::pager_keys`] that a message triggers, acknowledges or resolves.
    pub pager_keys: BTreeSet<String>,
}

/// How urgent an alert is, and how it has worsened.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AlertDetail {
    /// The highest urgency reported.
    pub urgency: Urgency,
    /// The latest briefing of the cause, or of a dependent until the cause reports.
    pub briefing: Option<Briefing>,
    /// The incident that the briefing describes.
    pub lead: Option<IncidentId>,
    /// The cause, as the first dependent named it.
    pub root: Option<AlertRoot>,
    /// Its incidents, in the order in which they joined.
    pub members: Vec<Member>,
    /// The cause's fix or recovery, which is sent when all members have recovered.
    pub closing: Option<Box<Notice>>,
    /// The IDs under which nodes announced it without the ledger.
    pub aliases: BTreeSet<String>,
    /// Whether another outbox has held the same fault, and so may have resolved its key in PagerDuty.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_split: bool,
    /// The receivers that got a message with the urgency `page`.
    pub woken: BTreeSet<Receiver>,
    /// The causes and the dependent services that its messages have named.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub named: BTreeSet<String>,
    /// The [`News::failure`] that its latest page reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paged_failure: Option<Digest>,
    /// The latest rises, oldest first.
    pub rises: Vec<Rise>,
    /// The IDs of the rises that opened a further alert in PagerDuty.
    pub pager_keys: BTreeSet<String>,
}

/// One worsening of an alert, on any number of hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rise {
    /// The ID. Nodes without a quorum derive the same one for the same harm.
    pub id: String,
    /// A hash of what became worse.
    pub harm: String,
    /// When the first host reported it.
    pub at: Timestamp,
    /// The receivers that were notified.
    pub receivers: BTreeSet<Receiver>,
}

/// A host's part in the rises of an alert.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostDetail {
    /// Whether it has reported a page.
    pub has_paged: bool,
    /// The latest incident for which it has.
    pub paged_incident: Option<IncidentId>,
    /// The IDs of the rises that it has reported.
    pub rises: BTreeSet<String>,
}
