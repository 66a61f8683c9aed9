//! The routes of notifiers, alerts and silences: what they need of the node, and their handlers.

use crate::alertmanager::{AlertmanagerMessage, AlertsAccepted};
use crate::backend::Reply;
use crate::call::Call;
use crate::request::{
    AckRequest, ByRequest, Consistency, NotifyTestRequest, SilenceRequest, validate_name,
};
use crate::response::envelopes::{Alerts, NotifierTests, Notifiers, Silences};
use crate::response::{AlertView, NotifierTest, NotifierView};
use async_trait::async_trait;
use hale_model::Timestamp;
use hale_model::history::{DailyDigest, HostHistory};
use hale_model::notify::Silence;

/// The notifications of a node.
#[async_trait]
pub trait Notifications {
    /// Returns the notifiers, by name.
    fn notifiers(&self) -> Vec<NotifierView>;

    /// Sends a test alert from this node.
    async fn test_notifiers(&self, request: NotifyTestRequest) -> Reply<Vec<NotifierTest>>;

    /// Returns this node's history, without what ended before `since`.
    fn history(&self, since: Option<Timestamp>) -> HostHistory;

    /// Returns the cluster's digest of the last 24 hours.
    async fn digest(&self) -> Reply<DailyDigest>;

    /// Returns the open alerts, oldest first.
    async fn alerts(&self, consistency: Consistency) -> Reply<Vec<AlertView>>;

    /// Acknowledges or resolves an alert, given its ID or that of one of its incidents.
    async fn acknowledge(&self, id: String, request: AckRequest) -> Reply<AlertView>;

    /// Stores the alerts of an Alertmanager message.
    async fn receive_alerts(&self, message: AlertmanagerMessage) -> Reply<AlertsAccepted>;

    /// Returns the active silences, oldest first.
    async fn silences(&self, consistency: Consistency) -> Reply<Vec<Silence>>;

    /// Creates a silence.
    async fn add_silence(&self, request: SilenceRequest) -> Reply<Silence>;

    /// Ends a silence.
    async fn end_silence(&self, id: String, request: ByRequest) -> Reply<Silence>;
}

pub(crate) async fn notifiers(c: Call) -> Reply<Notifiers> {
    let notifiers = c.backend().notifiers();
    Ok(Notifiers { notifiers })
}

pub(crate) async fn test(c: Call) -> Reply<NotifierTests> {
    let results = c.backend().test_notifiers(c.body()?).await?;
    Ok(NotifierTests { results })
}

pub(crate) async fn alerts(c: Call) -> Reply<Alerts> {
    let mut alerts = c.backend().alerts(c.consistency()).await?;
    alerts.retain(|alert| (alert.hosts.iter()).any(|host| c.sees(host, alert.service.as_ref())));
    Ok(Alerts { alerts })
}

pub(crate) async fn acknowledge(c: Call) -> Reply<AlertView> {
    let id: String = c.part("id")?;
    validate_name("alert ID", &id)?;
    c.backend().acknowledge(id, c.body()?).await
}

pub(crate) async fn silences(c: Call) -> Reply<Silences> {
    let silences = c.backend().silences(c.consistency()).await?;
    Ok(Silences { silences })
}

pub(crate) async fn end_silence(c: Call) -> Reply<Silence> {
    let id: String = c.part("id")?;
    validate_name("silence ID", &id)?;
    c.backend().end_silence(id, c.body()?).await
}
