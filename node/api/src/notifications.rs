//! The routes of notifiers, alerts and silences: what they need of the node, and their handlers.

use crate::Problem;
use crate::alertmanager::{AlertmanagerMessage, AlertsAccepted};
use crate::backend::Reply;
use crate::call::Call;
use crate::request::{
    AckRequest, ByRequest, Consistency, IncidentFilter, NotifyTestRequest, SilenceRequest,
    validate_name,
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
    async fn notifiers(&self) -> Vec<NotifierView>;

    /// Sends a test alert from this node.
    async fn test_notifiers(&self, request: NotifyTestRequest) -> Reply<Vec<NotifierTest>>;

    /// Returns this node's history, without what ended before `since`.
    fn history(&self, since: Option<Timestamp>) -> HostHistory;

    /// Returns the cluster's digest of the last 24 hours.
    async fn digest(&self) -> Reply<DailyDigest>;

    /// Returns the alerts, oldest first.
    async fn alerts(
        &self,
        state: IncidentFilter,
        consistency: Consistency,
    ) -> Reply<Vec<AlertView>>;

    /// Returns an alert, given its ID or that of one of its incidents.
    async fn alert(&self, id: String, consistency: Consistency) -> Reply<AlertView>;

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
    let notifiers = c.backend().notifiers().await;
    Ok(Notifiers { notifiers })
}

pub(crate) async fn test(c: Call) -> Reply<NotifierTests> {
    let results = c.backend().test_notifiers(c.body()?).await?;
    Ok(NotifierTests { results })
}

pub(crate) async fn alerts(c: Call) -> Reply<Alerts> {
    let state = match c.text("state") {
        Some("resolved") => IncidentFilter::Resolved,
        Some("all") => IncidentFilter::All,
        _ => IncidentFilter::Open,
    };
    let all = c.backend().alerts(state, c.consistency()).await?;
    let alerts = all.into_iter().flat_map(|a| visible(&c, a)).collect();
    Ok(Alerts { alerts })
}

pub(crate) async fn alert(c: Call) -> Reply<AlertView> {
    requested_alert(&c).await
}

/// Returns the alert that the path names, as the caller may see it.
pub(crate) async fn requested_alert(c: &Call) -> Reply<AlertView> {
    let id: String = c.part("id")?;
    validate_name("alert ID", &id)?;
    let alert = c.backend().alert(id, c.consistency()).await?;
    visible(c, alert)
}

/// Returns the part of an alert that is within the caller's scope.
fn visible(c: &Call, alert: AlertView) -> Reply<AlertView> {
    let id = alert.id.clone();
    let part = alert.restricted(|host, service| c.sees(host, service));
    part.ok_or_else(|| Problem::not_found("alert", &id, "hale alerts"))
}

pub(crate) async fn acknowledge(c: Call) -> Reply<AlertView> {
    let id: String = c.part("id")?;
    validate_name("alert ID", &id)?;
    let alert = c.backend().acknowledge(id, c.body()?).await?;
    visible(&c, alert)
}

pub(crate) async fn silences(c: Call) -> Reply<Silences> {
    let silences = c.backend().silences(c.consistency()).await?;
    Ok(Silences { silences })
}

pub(crate) async fn add_silence(c: Call) -> Reply<Silence> {
    let mut request: SilenceRequest = c.body()?;
    request.host = c.resolve(request.host);
    c.backend().add_silence(request).await
}

pub(crate) async fn end_silence(c: Call) -> Reply<Silence> {
    let id: String = c.part("id")?;
    validate_name("silence ID", &id)?;
    c.backend().end_silence(id, c.body()?).await
}
