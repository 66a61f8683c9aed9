//! Reads alerts. Without a quorum each node keeps its own, so the other hosts are asked too.

use super::NodeState;
use hale_api::{AlertView, Consistency, IncidentFilter, Problem, Reply};
use hale_cluster::remote::Request;
use hale_consensus::Ledger;
use hale_model::Urgency;
use hale_model::notify::Alert;
use serde::Deserialize;
use std::time::Duration;

/// How long a read waits for a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn view(alert: &Alert, ledger: &Ledger) -> AlertView {
    AlertView::new(alert, &Vec::from_iter(ledger.approvals()))
}

impl NodeState {
    pub(super) async fn list_alerts(
        &self,
        state: IncidentFilter,
        consistency: Consistency,
    ) -> Vec<AlertView> {
        let needs_peers = self.lacks_quorum(consistency).await;
        let is_wanted = |is_open: bool| {
            state == IncidentFilter::All || is_open == (state == IncidentFilter::Open)
        };
        let mut alerts = self.notifier.read_alerts(|outbox, ledger| {
            let wanted = outbox.alerts().filter(|alert| {
                let is_digest = !alert.is_open() && alert.urgency() == Urgency::None;
                alert.is_announced() && !is_digest && is_wanted(alert.is_open())
            });
            Vec::from_iter(wanted.map(|alert| view(alert, ledger)))
        });
        if needs_peers {
            self.add_alerts_of_peers(&mut alerts).await;
            alerts.retain(|alert| is_wanted(alert.resolved_at.is_none()));
        }
        alerts.sort_by_key(|alert| alert.opened_at);
        alerts
    }

    pub(super) async fn find_alert(&self, id: &str, consistency: Consistency) -> Reply<AlertView> {
        let needs_peers = self.lacks_quorum(consistency).await;
        let own = (self.notifier).read_alerts(|outbox, l| outbox.lookup(id).map(|a| view(a, l)));
        let is_known = own.is_some();
        let mut alerts = Vec::from_iter(own);
        if needs_peers {
            self.add_alerts_of_peers(&mut alerts).await;
        }
        let is_meant =
            |a: &AlertView| is_known || a.id == id || a.incidents.iter().any(|i| i.as_str() == id);
        let found = alerts.into_iter().find(is_meant);
        found.ok_or_else(|| Problem::not_found("alert", id, "hale alerts --state all"))
    }

    /// Updates this node's copy of the ledger unless a stale one will do. Returns whether that failed.
    async fn lacks_quorum(&self, consistency: Consistency) -> bool {
        if matches!(consistency, Consistency::Stale) {
            return false;
        }
        let read = tokio::time::timeout(QUORUM_TIMEOUT, self.consensus.read(|_| ())).await;
        !matches!(read, Ok(Ok(())))
    }

    async fn add_alerts_of_peers(&self, alerts: &mut Vec<AlertView>) {
        #[derive(Deserialize)]
        struct Listed {
            alerts: Vec<AlertView>,
        }
        let request = Request::get("/v1/alerts?consistency=stale");
        let (mut responses, _) = self.fan_out::<Listed>(request).await;
        responses.sort_by(|a, b| a.0.cmp(&b.0));
        for (host, listed) in responses {
            // A peer knows nothing newer about other hosts than this node does.
            let is_own = |alert: &AlertView| alert.members.iter().any(|m| m.host == host);
            for other in listed.alerts.into_iter().filter(is_own) {
                match alerts.iter_mut().find(|known| known.is_same(&other)) {
                    Some(known) => *known = known.clone().merged(other, &host),
                    None => alerts.push(other),
                }
            }
        }
    }
}
