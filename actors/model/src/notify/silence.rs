//! Silences, and the audit entry for what operators do about notifications.

use super::Notice;
use crate::{HostName, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The schema of a [`NotificationEntry`].
pub const NOTIFICATION_SCHEMA: &str = "hale.notification.v1";
/// The longest silence.
pub const MAX_SILENCE: Duration = Duration::from_secs(30 * 86_400);

/// A period in which matching notifications are withheld. Remediation continues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Silence {
    /// The silence's ID.
    pub id: String,
    /// The host. Null matches every host.
    pub host: Option<HostName>,
    /// The service. Null matches every service, and the host itself.
    pub service: Option<ServiceName>,
    /// The tags that the host must have.
    pub tags: BTreeMap<String, String>,
    /// The operator who created the silence.
    pub by: String,
    /// The reason for the silence.
    pub reason: String,
    /// The start time.
    pub started_at: Timestamp,
    /// The expiry time.
    pub until: Timestamp,
}

impl Silence {
    /// Returns whether it withholds a notice at `now`.
    pub fn covers(&self, notice: &Notice, now: Timestamp) -> bool {
        now < self.until
            && self.host.as_ref().is_none_or(|host| *host == notice.host)
            && (self.service.is_none() || self.service == notice.service)
            && self.tags.iter().all(|(k, v)| notice.tags.get(k) == Some(v))
    }

    /// Describes what it matches: `shop on all hosts with role=web`.
    pub fn scope(&self) -> String {
        let host = self.host.as_ref().map_or("all hosts", HostName::as_str);
        let mut scope = match &self.service {
            Some(service) => format!("{service} on {host}"),
            None => host.to_owned(),
        };
        for (i, (name, value)) in self.tags.iter().enumerate() {
            scope += &format!("{} {name}={value}", if i == 0 { " with" } else { "," });
        }
        scope
    }
}

/// What an operator did about notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NotificationAction {
    /// Created a silence.
    Silence,
    /// Ended a silence early.
    Unsilence,
    /// Acknowledged an alert.
    Acknowledge,
    /// Resolved an alert without a measured recovery.
    Resolve,
}

/// The body of a `notification` audit entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotificationEntry {
    /// Always [`NOTIFICATION_SCHEMA`].
    pub schema: String,
    /// The action.
    pub action: NotificationAction,
    /// The ID of the silence or the alert.
    pub id: String,
    /// The silence's scope or the alert's title.
    pub title: String,
    /// The operator.
    pub by: String,
    /// The operator's reason or comment.
    pub reason: String,
    /// The time, by the signing node's clock.
    pub at: Timestamp,
    /// The silence that is created or ended.
    pub silence: Option<Silence>,
}
