//! The fake backend's notifier, alert and silence.

use crate::fake::Fake;
use crate::fixtures::{at, host, incident_id};
use async_trait::async_trait;
use hale_api::*;
use hale_model::Severity;
use hale_model::history::{DailyDigest, HostHistory};
use hale_model::notify::{Acknowledgment, AlertRoot, Silence};

fn alert(by: Option<String>) -> AlertView {
    AlertView {
        id: "alr_1".into(),
        title: "shop is down".into(),
        severity: Severity::Critical,
        urgency: hale_model::Urgency::Page,
        environment: "production".into(),
        service: None,
        opened_at: at(),
        updated_at: at(),
        resolved_at: None,
        briefing: Default::default(),
        root: Some(AlertRoot {
            key: "key".into(),
            host: Some(host()),
            service: None,
            incident: Some(incident_id()),
            title: "shop is down".into(),
        }),
        members: vec![AlertMember {
            host: host(),
            service: None,
            incident: Some(incident_id()),
            title: "shop is down".into(),
            is_dependent: false,
            joined_at: at(),
            ended_at: None,
            requests: vec![],
        }],
        hosts: vec![host()],
        incidents: vec![incident_id()],
        acknowledged: by.map(|by| Acknowledgment { by, at: at() }),
    }
}

fn silence() -> Silence {
    Silence {
        id: "sil_1".into(),
        host: Some(host()),
        service: None,
        tags: [("rack".into(), "7".into())].into(),
        by: "ana".into(),
        reason: "tested".into(),
        started_at: at(),
        until: at(),
    }
}

#[async_trait]
impl Notifications for Fake {
    async fn notifiers(&self) -> Vec<NotifierView> {
        vec![NotifierView {
            name: "slack.ops".into(),
            queued: 1,
            sent: 2,
            failed: 3,
            every_anomaly: false,
            error: Some("HTTP status 503".into()),
        }]
    }
    async fn test_notifiers(&self, _: NotifyTestRequest) -> Reply<Vec<NotifierTest>> {
        Ok(vec![NotifierTest {
            name: "slack.ops".into(),
            ok: true,
            error: None,
        }])
    }
    fn history(&self, _: Option<hale_model::Timestamp>) -> HostHistory {
        HostHistory {
            host: host(),
            observed: vec![],
            incidents: vec![],
            digest_until: Some(at()),
            risks: vec![],
        }
    }
    async fn digest(&self) -> Reply<DailyDigest> {
        Ok(DailyDigest::of(&[], at(), at(), vec![host()]))
    }
    async fn alert(&self, _: String, _: Consistency) -> Reply<AlertView> {
        Ok(alert(None))
    }
    async fn alerts(&self, _: IncidentFilter, _: Consistency) -> Reply<Vec<AlertView>> {
        Ok(vec![alert(None)])
    }
    async fn acknowledge(&self, _: String, request: AckRequest) -> Reply<AlertView> {
        Ok(alert(Some(request.by)))
    }
    async fn receive_alerts(
        &self,
        message: hale_api::AlertmanagerMessage,
    ) -> Reply<hale_api::AlertsAccepted> {
        let signals = message.alerts.iter().map(|alert| alert.signal(None));
        Ok(hale_api::AlertsAccepted {
            routed: signals.filter(|s| s.is_within_limits()).count() as u64,
            unrouted: 0,
        })
    }
    async fn silences(&self, _: Consistency) -> Reply<Vec<Silence>> {
        Ok(vec![silence()])
    }
    async fn add_silence(&self, _: SilenceRequest) -> Reply<Silence> {
        Ok(silence())
    }
    async fn end_silence(&self, _: String, _: ByRequest) -> Reply<Silence> {
        Ok(silence())
    }
}

#[test]
fn an_alert_merged_from_two_hosts_shows_each_caller_only_their_scope() {
    let (web, mut other) = (hale_model::HostName::new("web-1").unwrap(), alert(None));
    other.members[0] = AlertMember {
        host: web.clone(),
        title: "nginx on web-1 fails".into(),
        is_dependent: true,
        ..other.members[0].clone()
    };
    let both = other.merged(alert(None), &host());
    assert_eq!(both.briefing.affects, ["nginx on web-1 fails"]);
    let shown = |is_web| {
        format!(
            "{:?}",
            both.clone()
                .restricted(|h, _| (*h == web) == is_web)
                .unwrap()
        )
    };
    assert!(!shown(true).contains("shop") && !shown(true).contains(host().as_str()));
    assert!(shown(false).contains("shop") && !shown(false).contains("web-1"));
    assert_eq!(both.restricted(|_, _| false), None);
}
