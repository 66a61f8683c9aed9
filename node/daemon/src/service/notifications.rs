//! Lists and tests notifiers, acknowledges alerts, and manages silences.

use super::NodeState;
use super::alerts;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::metrics::{Family, Kind};
use hale_api::{
    AckRequest, AlertView, AlertmanagerMessage, AlertsAccepted, ByRequest, Consistency,
    IncidentFilter, Notifications, NotifierTest, NotifierView, NotifyTestRequest, Problem, Reply,
    SilenceRequest,
};
use hale_cluster::remote::Request;
use hale_consensus::Ledger;
use hale_model::access::Caller;
use hale_model::history::{DailyDigest, HostHistory};
use hale_model::ledger::{Command, EntryKind};
use hale_model::notify::{NOTIFICATION_SCHEMA, NotificationAction, NotificationEntry, Silence};
use hale_model::redact;
use hale_support::now;
use serde_json::json;
use std::time::Duration;

/// Another node's list.
#[derive(serde::Deserialize)]
struct Listed {
    notifiers: Vec<NotifierView>,
}

#[async_trait]
impl Notifications for NodeBackend {
    async fn notifiers(&self) -> Vec<NotifierView> {
        let status = self.node.notifier.status();
        let (receivers, every_anomaly) = (status.receivers.into_iter(), status.every_anomaly);
        let view = |(name, status): (String, hale_notify::ReceiverStatus)| NotifierView {
            name,
            queued: status.queued_in_cluster + status.queued_locally,
            sent: status.sent,
            failed: status.failed,
            error: status.error,
            every_anomaly,
        };
        let mut all = Vec::from_iter(receivers.map(view));
        let is_unexplained = |own: &NotifierView| own.queued > 0 && own.error.is_none();
        if self.check_direct().is_ok() && all.iter().any(is_unexplained) {
            // Only the node that sends knows why it fails.
            let (others, _) = self
                .node
                .query_hosts_with(
                    Request::get("/v1/notifiers"),
                    |_| true,
                    |_, response| response.read::<Listed>(),
                )
                .await;
            for own in all.iter_mut().filter(|own| is_unexplained(own)) {
                own.error = others.iter().find_map(|(host, list)| {
                    let error = list
                        .notifiers
                        .iter()
                        .find(|n| n.name == own.name)?
                        .error
                        .as_ref()?;
                    Some(format!("on {host}: {error}"))
                });
            }
        }
        all
    }

    async fn test_notifiers(&self, request: NotifyTestRequest) -> Reply<Vec<NotifierTest>> {
        let caller = self.caller()?;
        let only = request.notifier.as_deref();
        let results = self.node.notifier.test(only, &caller.name()).await;
        let view = |(name, error): (String, Option<String>)| NotifierTest {
            name,
            ok: error.is_none(),
            error,
        };
        match (only, results.is_empty()) {
            (_, false) => Ok(results.into_iter().map(view).collect()),
            (Some(name), true) => Err(Problem::not_found("notifier", name, "hale notify ls")),
            (None, true) => Err(Problem::refused(
                "cannot send a test notification: this node has no notifier",
                "add one to the [notify] section of the configuration",
            )),
        }
    }

    fn history(&self, since: Option<hale_model::Timestamp>) -> HostHistory {
        self.node.history.since(since.unwrap_or_default())
    }

    async fn digest(&self) -> Reply<DailyDigest> {
        self.check_direct()?;
        Ok(self.node.current_digest().await)
    }

    async fn alerts(
        &self,
        state: IncidentFilter,
        consistency: Consistency,
    ) -> Reply<Vec<AlertView>> {
        Ok(self.node.list_alerts(state, consistency).await)
    }

    async fn alert(&self, id: String, consistency: Consistency) -> Reply<AlertView> {
        self.node.find_alert(&id, consistency).await
    }

    async fn acknowledge(&self, id: String, request: AckRequest) -> Reply<AlertView> {
        let caller = self.claiming(&request.by)?;
        let missing = || Problem::not_found("open alert", &id, "hale ack");
        let open = |l: &Ledger| l.outbox().lookup(&id).filter(|a| a.is_open()).cloned();
        let open = self.node.ledger(Consistency::Linearizable, open).await?;
        let alert = open.ok_or_else(missing)?;
        let action = match request.resolve {
            true => NotificationAction::Resolve,
            false => NotificationAction::Acknowledge,
        };
        let entry = NotificationEntry {
            reason: redact::text(&request.reason).into_owned(),
            ..entry(&caller, action, &alert.id, alert.title)
        };
        self.node.write_notification(&caller, &entry).await?;
        let changed = |ledger: &Ledger| {
            ledger
                .outbox()
                .alert(&alert.id)
                .map(|a| alerts::view(a, ledger))
        };
        let changed = self.node.ledger(Consistency::Linearizable, changed).await?;
        changed.ok_or_else(missing)
    }

    async fn receive_alerts(&self, message: AlertmanagerMessage) -> Reply<AlertsAccepted> {
        self.node.receive_alerts(self.caller()?, message).await
    }

    async fn silences(&self, consistency: Consistency) -> Reply<Vec<Silence>> {
        let mut silences = self.node.ledger(consistency, |l| l.silences(now())).await?;
        silences.sort_by_key(|silence| silence.started_at);
        Ok(silences)
    }

    async fn add_silence(&self, request: SilenceRequest) -> Reply<Silence> {
        let caller = self.claiming(&request.by)?;
        if let Some(host) = &request.host {
            let is_member = |ledger: &Ledger| ledger.roster().any(|(_, h)| h == host);
            if !self
                .node
                .ledger(Consistency::Linearizable, is_member)
                .await?
            {
                return Err(Problem::invalid(
                    format!("cannot create a silence: host {host} is not in this cluster"),
                    "`hale members` lists the hosts",
                ));
            }
        }
        let random = getrandom::u32()
            .map_err(|e| Problem::internal(format!("cannot generate a silence ID: {e}")))?;
        let started_at = now();
        let silence = Silence {
            id: format!("sil_{random:08x}"),
            host: request.host,
            service: request.service,
            tags: request.tags,
            by: caller.name(),
            reason: redact::text(&request.reason).into_owned(),
            started_at,
            until: started_at.plus(Duration::from_secs(request.duration_seconds)),
        };
        let action = NotificationAction::Silence;
        let entry = NotificationEntry {
            reason: silence.reason.clone(),
            silence: Some(silence.clone()),
            ..entry(&caller, action, &silence.id, silence.scope())
        };
        self.node.write_notification(&caller, &entry).await?;
        Ok(silence)
    }

    async fn end_silence(&self, id: String, request: ByRequest) -> Reply<Silence> {
        let caller = self.claiming(&request.by)?;
        let active = self.silences(Consistency::Linearizable).await?;
        let silence = active.into_iter().find(|silence| silence.id == id);
        let silence =
            silence.ok_or_else(|| Problem::not_found("active silence", &id, "hale silence ls"))?;
        let entry = NotificationEntry {
            silence: Some(silence.clone()),
            ..entry(&caller, NotificationAction::Unsilence, &id, silence.scope())
        };
        self.node.write_notification(&caller, &entry).await?;
        Ok(silence)
    }
}

impl NodeState {
    async fn write_notification(&self, caller: &Caller, body: &NotificationEntry) -> Reply<()> {
        let entry = self.signed_as(caller, EntryKind::Notification, json!(body))?;
        let command = Command::Notification { entry };
        self.propose_as(caller, command).await.map(drop)
    }
}

fn entry(
    caller: &Caller,
    action: NotificationAction,
    id: &str,
    title: String,
) -> NotificationEntry {
    NotificationEntry {
        schema: NOTIFICATION_SCHEMA.into(),
        action,
        id: id.to_owned(),
        title,
        by: caller.name(),
        reason: String::new(),
        at: now(),
        silence: None,
    }
}

/// Adds the metrics of notifications.
pub(super) fn families(n: &NodeState, out: &mut Vec<Family>) {
    let status = n.notifier.status();
    let mut queued = Family::new(
        Kind::Gauge,
        "hale_notifications_queued",
        "Undelivered notifications. Every node reports the same cluster outbox.",
    );
    let mut sent = Family::new(
        Kind::Counter,
        "hale_notifications_sent_total",
        "Notifications that this node delivered.",
    );
    let mut failed = Family::new(
        Kind::Counter,
        "hale_notifications_failed_total",
        "Delivery attempts by this node that failed.",
    );
    for (name, receiver) in &status.receivers {
        let notifier = ("notifier", name.as_str());
        for (outbox, count) in [
            ("cluster", receiver.queued_in_cluster),
            ("local", receiver.queued_locally),
        ] {
            queued = queued.point([notifier, ("outbox", outbox)], count as f64);
        }
        sent = sent.point([notifier], receiver.sent as f64);
        failed = failed.point([notifier], receiver.failed as f64);
    }
    let mut dropped = Family::new(
        Kind::Counter,
        "hale_notifications_dropped_total",
        "Notifications that will never be delivered, by reason.",
    );
    let mut silenced = Family::new(
        Kind::Counter,
        "hale_notifications_silenced_total",
        "Notifications that matched a silence.",
    );
    for (outbox, totals) in [("cluster", status.cluster), ("local", status.local)] {
        let outbox = ("outbox", outbox);
        for (reason, count) in [
            ("overflow", totals.overflowed),
            ("expired", totals.expired),
            ("rejected", totals.rejected),
        ] {
            dropped = dropped.point([outbox, ("reason", reason)], count as f64);
        }
        silenced = silenced.point([outbox], totals.silenced as f64);
    }
    let unrouted = [("outbox", "local"), ("reason", "unrouted")];
    dropped = dropped.point(unrouted, status.unrouted as f64);
    out.extend([queued, sent, failed, dropped, silenced]);
}
