//! Freezes and resumes remediation across the cluster.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::FreezeBackend;
use hale_api::{Consistency, FreezeRequest, FreezeState, Reply};
use hale_audit::log::{Filter, Order, Segments};
use hale_consensus::Ledger;
use hale_model::ledger::{Command, EntryKind};
use hale_model::{Timestamp, redact};
use hale_support::now;
use serde_json::{Value, json};

#[async_trait]
impl FreezeBackend for NodeBackend {
    async fn freeze_state(&self, consistency: Consistency) -> Reply<FreezeState> {
        let state = self
            .node
            .ledger(consistency, NodeState::freeze_state)
            .await?;
        Ok(self.node.with_freeze_time(state).await)
    }

    async fn freeze(&self, frozen: bool, mut request: FreezeRequest) -> Reply<FreezeState> {
        let caller = &self.claiming(&request.by)?;
        redact::in_place(&mut request.reason);
        let body = json!({
            "schema": "hale.freeze.v1",
            "frozen": frozen,
            "by": caller.name(),
            "reason": request.reason,
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Freeze, body)?;
        let (by, reason) = (caller.name(), request.reason);
        self.node
            .propose_as(
                caller,
                Command::Freeze {
                    frozen,
                    by,
                    reason,
                    entry,
                },
            )
            .await?;
        self.freeze_state(Consistency::Linearizable).await
    }
}

impl NodeState {
    pub(crate) fn freeze_state(ledger: &Ledger) -> FreezeState {
        match ledger.frozen() {
            None => FreezeState::default(),
            Some(f) => FreezeState {
                frozen: true,
                by: Some(f.by.clone()),
                reason: Some(f.reason.clone()),
                since: None,
            },
        }
    }

    /// Adds the start time of a freeze from its audit entry, unless that entry is pruned.
    pub(crate) async fn with_freeze_time(&self, state: FreezeState) -> FreezeState {
        let Ok(segments) = self.segments() else {
            return state;
        };
        if !state.frozen {
            return state;
        }
        let since = tokio::task::spawn_blocking(move || frozen_since(&segments)).await;
        FreezeState {
            since: since.ok().flatten(),
            ..state
        }
    }
}

/// Returns the time of the latest freeze, searching backwards from the end of the audit log.
fn frozen_since(chain: &Segments) -> Option<Timestamp> {
    let freezes = Filter {
        kinds: vec![EntryKind::Freeze],
        ..Filter::default()
    };
    let mut end = chain.len();
    loop {
        let newest = chain.search(&freezes, chain.pruned()..end, Order::NewestFirst, 1);
        end = newest.ok()?.pop()?;
        let entry = chain.read(end..end + 1).next()?.ok()?;
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        if body["frozen"] == json!(true) {
            return body["at"].as_str()?.parse().ok();
        }
    }
}
