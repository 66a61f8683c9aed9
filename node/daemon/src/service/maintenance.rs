//! Lists, starts and ends maintenance windows.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::MaintenanceBackend;
use hale_api::{ByRequest, Consistency, Problem, Reply, StartWindowRequest, StartedWindow};
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES_WITH_SAFETY;
use hale_model::access::Caller;
use hale_model::ledger::{Answer, Command, EntryKind, MAINTENANCE_SCHEMA, Window, WindowEnd};
use hale_model::redact;
use hale_support::now;
use serde_json::json;
use std::time::Duration;

#[async_trait]
impl MaintenanceBackend for NodeBackend {
    async fn windows(&self, consistency: Consistency) -> Reply<Vec<Window>> {
        self.node
            .ledger(consistency, |l| self.node.windows.active(l))
            .await
    }

    async fn start_window(&self, request: StartWindowRequest) -> Reply<StartedWindow> {
        let caller = &self.claiming(&request.by)?;
        let checked = self
            .node
            .ledger(Consistency::Linearizable, |l| check(l, &request));
        let warnings = checked.await??;
        let random = getrandom::u32()
            .map_err(|e| Problem::internal(format!("cannot generate a window ID: {e}")))?;
        let started_at = now();
        let window = Window {
            schema: MAINTENANCE_SCHEMA.into(),
            id: format!("mnt_{random:08x}"),
            host: request.host,
            service: request.service,
            by: caller.name(),
            reason: redact::text(&request.reason).into_owned(),
            started_at,
            until: started_at.plus(Duration::from_secs(request.duration_seconds)),
            ended: None,
        };
        self.node.write_window(caller, &window).await?;
        Ok(StartedWindow { window, warnings })
    }

    async fn end_window(&self, id: String, request: ByRequest) -> Reply<Window> {
        let caller = &self.claiming(&request.by)?;
        let active = self.windows(Consistency::Linearizable).await?;
        let mut window = active.into_iter().find(|w| w.id == id).ok_or_else(|| {
            Problem::not_found("active maintenance window", &id, "hale maintenance ls")
        })?;
        window.ended = Some(WindowEnd {
            by: caller.name(),
            at: now(),
        });
        self.node.write_window(caller, &window).await?;
        Ok(window)
    }
}

impl NodeState {
    /// Returns the active windows that apply to this host or to a service on it.
    pub(super) fn own_windows(&self, ledger: &Ledger) -> Vec<Window> {
        let mut windows = self.windows.active(ledger);
        windows.retain(|window| window.concerns(&self.host));
        windows
    }

    async fn write_window(&self, caller: &Caller, window: &Window) -> Reply<Answer> {
        let entry = self.signed_as(caller, EntryKind::Maintenance, json!(window))?;
        self.propose_as(caller, Command::Maintenance { entry })
            .await
    }
}

/// Checks a new window against the cluster's state and returns the warnings.
fn check(ledger: &Ledger, request: &StartWindowRequest) -> Reply<Vec<String>> {
    if ledger.rules() < RULES_WITH_SAFETY {
        return Err(Problem::refused(
            "cannot start a maintenance window: every member of the Raft group, and every other \
             running node, has to be upgraded to this release first",
            "`hale members` shows their versions; `hale freeze` works in the meantime",
        ));
    }
    let is_selected = |host| request.host.as_ref().is_none_or(|wanted| wanted == host);
    let nodes: Vec<_> = ledger.roster().filter(|(_, h)| is_selected(*h)).collect();
    if let Some(host) = request.host.as_ref().filter(|_| nodes.is_empty()) {
        return Err(Problem::invalid(
            format!("cannot start a maintenance window: host {host} is not in this cluster"),
            "`hale members` lists the hosts",
        ));
    }
    let is_configured = |service| {
        nodes
            .iter()
            .any(|(n, _)| ledger.services(n).contains(service))
    };
    let unknown = request.service.iter().filter(|s| !is_configured(*s));
    let host = request.host.as_ref().map_or("any host", |h| h.as_str());
    let warn = |service| format!("service {service} is not configured on {host}; check the name");
    Ok(unknown.map(warn).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_refused_until_the_cluster_is_upgraded() {
        let request = StartWindowRequest {
            host: None,
            service: None,
            duration_seconds: 60,
            by: "ada".into(),
            reason: "kernel update".into(),
        };
        let refused = check(&Ledger::default(), &request).unwrap_err();
        assert_eq!(refused.code, hale_api::Code::Refused);
        assert!(refused.message.contains("every member of the Raft group"));
    }
}
