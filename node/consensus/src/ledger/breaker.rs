//! The circuit breaker on the share of a service's hosts that unattended runs change at once.

use super::queue::Blocked;
use super::{Ledger, RULES_WITH_SAFETY};
use hale_model::ledger::{Acquire, Budget, BudgetLimit, HOST_SHARE_BREAKER, Refusal, WaitsFor};
use serde::Deserialize;
use std::collections::BTreeSet;

/// The limit is part of the signed intent of an unattended run, so the audit log shows which applied.
#[derive(Deserialize)]
struct Intent {
    max_hosts_percent: u8,
}

impl Ledger {
    /// Returns why a run has to wait, if too many other hosts of its service hold a lease. An
    /// operator's own limit on concurrent runs replaces this one.
    pub(super) fn blocked_by_breaker(&self, request: &Acquire) -> Option<Blocked> {
        let service = request.service.as_ref()?;
        let replaces = |budget: &Budget| {
            budget.covers(Some(service)) && !matches!(budget.limit, BudgetLimit::PerHour(_))
        };
        if self.rules() < RULES_WITH_SAFETY || self.budgets().any(replaces) {
            return None;
        }
        let leases = self
            .leases()
            .filter(|l| l.live && l.service == request.service);
        let busy: BTreeSet<_> = leases.map(|lease| lease.holder).collect();
        if busy.is_empty() || busy.contains(&request.holder) {
            return None;
        }
        let intent: Intent = serde_json::from_slice(&request.entry.body).ok()?;
        let (percent, hosts) = (intent.max_hosts_percent, self.hosts_of(Some(service)));
        let (used, allowed) = (busy.len() as u64, hosts * u64::from(percent) / 100);
        // A service that no host has configured has no known size.
        (hosts > 0 && percent < 100 && used >= allowed).then(|| Blocked {
            waits_for: WaitsFor::Budgets(vec![HOST_SHARE_BREAKER.into()]),
            why: Refusal::BudgetSpent {
                budget: HOST_SHARE_BREAKER.into(),
                limit_text: format!(
                    "at most {percent} % of the {hosts} hosts of {service} at once"
                ),
                used,
            },
        })
    }
}
