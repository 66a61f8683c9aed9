//! Disruption budgets, and the runs that wait for a lease.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::BudgetBackend;
use hale_api::{
    BudgetLimitView, BudgetView, ByRequest, Consistency, Problem, Reply, SetBudgetRequest, WaitView,
};
use hale_consensus::Ledger;
use hale_model::ledger::{
    Budget, BudgetLimit, Command, EntryKind, Lease, SharedLease, Waiting, WaitsFor,
};
use hale_support::now;
use serde_json::json;

#[async_trait]
impl BudgetBackend for NodeBackend {
    async fn leases(&self, consistency: Consistency) -> Reply<Vec<Lease>> {
        self.node
            .ledger(consistency, |l| l.leases().cloned().collect())
            .await
    }

    async fn looks(&self, consistency: Consistency) -> Reply<Vec<SharedLease>> {
        self.node
            .ledger(consistency, |l| l.looks().cloned().collect())
            .await
    }

    async fn waiting(&self, consistency: Consistency) -> Reply<Vec<WaitView>> {
        self.node
            .ledger(consistency, |l| {
                let numbered = l.waiting().zip(1u64..);
                numbered
                    .map(|(w, position)| wait_view(w, position))
                    .collect()
            })
            .await
    }

    async fn budgets(&self, consistency: Consistency) -> Reply<Vec<BudgetView>> {
        self.node
            .ledger(consistency, |l| {
                l.budgets().map(|b| budget_view(l, b)).collect()
            })
            .await
    }

    async fn set_budget(&self, request: SetBudgetRequest) -> Reply<BudgetView> {
        let caller = &self.claiming(&request.by)?;
        let to_u32 = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
        let budget = Budget {
            name: request.name.clone(),
            service: request.service.clone(),
            limit: match request.limit()? {
                BudgetLimitView::AtMost(n) => BudgetLimit::AtMost(to_u32(n)),
                BudgetLimitView::Percent(p) => {
                    BudgetLimit::Percent(u8::try_from(p).unwrap_or(u8::MAX))
                }
                BudgetLimitView::PerHour(n) => BudgetLimit::PerHour(to_u32(n)),
            },
        };
        let body = json!({
            "schema": "hale.budget.v1",
            "budget": budget,
            "by": caller.name(),
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Budget, body)?;
        let by = caller.name();
        self.node
            .propose_as(caller, Command::SetBudget { budget, by, entry })
            .await?;
        self.node.budget(&request.name).await
    }

    async fn remove_budget(&self, name: String, request: ByRequest) -> Reply<BudgetView> {
        let caller = &self.claiming(&request.by)?;
        let previous = self.node.budget(&name).await?;
        let body = json!({
            "schema": "hale.budget-dropped.v1",
            "name": name,
            "by": caller.name(),
            "at": now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Budget, body)?;
        let by = caller.name();
        self.node
            .propose_as(caller, Command::DropBudget { name, by, entry })
            .await?;
        Ok(previous)
    }
}

impl NodeState {
    async fn budget(&self, name: &str) -> Reply<BudgetView> {
        let found = self
            .ledger(Consistency::Linearizable, |l| {
                l.budget(name).map(|b| budget_view(l, b))
            })
            .await?;
        found.ok_or_else(|| Problem::not_found("budget", name, "hale budget ls"))
    }
}

fn budget_view(ledger: &Ledger, budget: &Budget) -> BudgetView {
    let (used, allowed) = ledger.usage(budget);
    BudgetView {
        name: budget.name.clone(),
        service: budget.service.clone(),
        limit: match budget.limit {
            BudgetLimit::AtMost(n) => BudgetLimitView::AtMost(u64::from(n)),
            BudgetLimit::Percent(p) => BudgetLimitView::Percent(u64::from(p)),
            BudgetLimit::PerHour(n) => BudgetLimitView::PerHour(u64::from(n)),
        },
        used,
        allowed,
    }
}

fn wait_view(waiting: &Waiting, position: u64) -> WaitView {
    WaitView {
        execution: waiting.execution.clone(),
        scope: waiting.scope.to_string(),
        holder: waiting.holder,
        service: waiting.service.clone(),
        waits_for: match &waiting.waits_for {
            WaitsFor::Scope => "its turn".into(),
            WaitsFor::Budgets(names) if names[..] == [hale_model::ledger::ROLLOUT_TURN] => {
                "the result on other hosts".into()
            }
            WaitsFor::Budgets(names) => format!("budget {}", names.join(", ")),
        },
        position,
    }
}
