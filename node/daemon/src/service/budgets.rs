//! Disruption budgets, and the runs that wait for a lease.

use super::NodeState;
use crate::support::now;
use hale_api::{BudgetLimitView, BudgetView, Consistency, Problem, SetBudgetRequest, WaitView};
use hale_consensus::Ledger;
use hale_model::access::Caller;
use hale_model::ledger::{Budget, BudgetLimit, Command, EntryKind, Waiting, WaitsFor};
use serde_json::json;

impl NodeState {
    pub(crate) async fn budgets(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<BudgetView>, Problem> {
        self.ledger(consistency, |l| {
            l.budgets().map(|b| budget_view(l, b)).collect()
        })
        .await
    }

    pub(crate) async fn set_budget(
        &self,
        caller: &Caller,
        request: SetBudgetRequest,
    ) -> Result<BudgetView, Problem> {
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
        let entry = self.signed_as(caller, EntryKind::Budget, body)?;
        let by = caller.name();
        self.propose_as(caller, Command::SetBudget { budget, by, entry })
            .await?;
        self.budget(&request.name).await
    }

    pub(crate) async fn remove_budget(
        &self,
        caller: &Caller,
        name: String,
    ) -> Result<BudgetView, Problem> {
        let previous = self.budget(&name).await?;
        let body = json!({
            "schema": "hale.budget-dropped.v1",
            "name": name,
            "by": caller.name(),
            "at": now(),
        });
        let entry = self.signed_as(caller, EntryKind::Budget, body)?;
        let by = caller.name();
        self.propose_as(caller, Command::DropBudget { name, by, entry })
            .await?;
        Ok(previous)
    }

    async fn budget(&self, name: &str) -> Result<BudgetView, Problem> {
        let found = self
            .ledger(Consistency::Linearizable, |l| {
                l.budget(name).map(|b| budget_view(l, b))
            })
            .await?;
        found.ok_or_else(|| Problem::not_found("budget", name, "hale budget ls"))
    }

    pub(crate) async fn waiting(&self, consistency: Consistency) -> Result<Vec<WaitView>, Problem> {
        self.ledger(consistency, |l| {
            let numbered = l.waiting().zip(1u64..);
            numbered
                .map(|(w, position)| wait_view(w, position))
                .collect()
        })
        .await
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
            WaitsFor::Budgets(names) => format!("budget {}", names.join(", ")),
        },
        position,
    }
}
