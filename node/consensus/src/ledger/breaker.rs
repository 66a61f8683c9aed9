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

/// The use of the limit on one service.
pub(super) struct HostShare {
    percent: u8,
    hosts: u64,
    used: u64,
}

impl HostShare {
    /// Returns how many more hosts may start a run.
    pub(super) fn room(&self) -> usize {
        (self.hosts * u64::from(self.percent) / 100).saturating_sub(self.used) as usize
    }
}

impl Ledger {
    /// Returns why a run has to wait, if too many other hosts of its service hold a lease.
    pub(super) fn blocked_by_breaker(&self, request: &Acquire) -> Option<Blocked> {
        let service = request.service.as_ref()?;
        let share = self.host_share(request).filter(|share| share.room() == 0)?;
        Some(Blocked {
            waits_for: WaitsFor::Budgets(vec![HOST_SHARE_BREAKER.into()]),
            why: Refusal::BudgetSpent {
                budget: HOST_SHARE_BREAKER.into(),
                limit_text: format!(
                    "at most {} % of the {} hosts of {service} at once",
                    share.percent, share.hosts
                ),
                used: share.used,
            },
        })
    }

    /// Returns the limit if it applies to a run. An operator's own limit on concurrent runs
    /// replaces it.
    pub(super) fn host_share(&self, request: &Acquire) -> Option<HostShare> {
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
        // A service that no host has configured has no known size.
        (hosts > 0 && percent < 100).then_some(HostShare {
            percent,
            hosts,
            used: busy.len() as u64,
        })
    }
}
