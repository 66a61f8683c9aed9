//! Budgets limit concurrent and hourly runs. The ledger counts them, so that the two sides of a
//! partition cannot both spend one.

use super::{Applied, Ledger, LedgerEvent, Row, bad_entry, check, full, limits};
use hale_model::ledger::{Budget, BudgetLimit, EntryKind, Lease, MAX_SERVICES, Refusal, Signed};
use hale_model::{Fence, NodeId, ServiceName};

impl Ledger {
    /// Returns all budgets, ordered by name.
    pub fn budgets(&self) -> impl Iterator<Item = &Budget> {
        self.budgets.values()
    }

    /// Returns a budget by its name.
    pub fn budget(&self, name: &str) -> Option<&Budget> {
        self.budgets.get(name)
    }

    /// Returns a budget's current usage and limit.
    pub fn usage(&self, budget: &Budget) -> (u64, u64) {
        match budget.limit {
            BudgetLimit::AtMost(n) => (self.running(budget), u64::from(n)),
            BudgetLimit::Percent(p) => {
                let hosts = self.hosts_of(budget.service.as_ref());
                (self.running(budget), (hosts * u64::from(p) / 100).max(1))
            }
            BudgetLimit::PerHour(n) => {
                let marks = self.marks.get(&budget.name);
                (marks.map_or(0, |m| m.len() as u64), u64::from(n))
            }
        }
    }

    /// Returns the services that a node last reported.
    pub fn services(&self, node: &NodeId) -> &[ServiceName] {
        self.services.get(node).map_or(&[], Vec::as_slice)
    }

    /// Returns the outstanding charges to hourly budgets.
    pub fn marks(&self) -> impl Iterator<Item = (&str, Fence)> {
        self.marks
            .iter()
            .flat_map(|(name, fences)| fences.iter().map(move |f| (name.as_str(), *f)))
    }

    /// Counts the open grants, including expired ones, whose runs may still be rolling back.
    fn running(&self, budget: &Budget) -> u64 {
        let counted = |l: &&Lease| budget.covers(l.service.as_ref());
        self.grants.values().filter(counted).count() as u64
    }

    pub(super) fn hosts_of(&self, service: Option<&ServiceName>) -> u64 {
        let Some(service) = service else {
            return self.roster.len() as u64;
        };
        let runs = |s: &&Vec<ServiceName>| s.binary_search(service).is_ok();
        self.services.values().filter(runs).count() as u64
    }

    /// Returns the names of the budgets that apply to a service.
    pub(super) fn budgets_of(&self, service: Option<&ServiceName>) -> Vec<String> {
        let covering = self.budgets.values().filter(|b| b.covers(service));
        covering.map(|b| b.name.clone()).collect()
    }

    /// Returns the exhausted budgets among these, and the refusal for the first.
    pub(super) fn exhausted(&self, budgets: &[String]) -> Option<(Vec<String>, Refusal)> {
        let (mut exhausted, mut why) = (vec![], None);
        for budget in budgets.iter().filter_map(|name| self.budgets.get(name)) {
            let (used, allowed) = self.usage(budget);
            if used >= allowed {
                exhausted.push(budget.name.clone());
                why.get_or_insert_with(|| Refusal::BudgetSpent {
                    budget: budget.name.clone(),
                    limit_text: budget.to_string(),
                    used,
                });
            }
        }
        why.map(|why| (exhausted, why))
    }

    /// Charges a grant to each of these budgets that is hourly.
    pub(super) fn charge(&mut self, budgets: &[String], fence: Fence, out: &mut Applied) {
        for name in budgets {
            let is_hourly = |b: &Budget| matches!(b.limit, BudgetLimit::PerHour(_));
            if self.budgets.get(name).is_some_and(is_hourly) {
                self.marks.entry(name.clone()).or_default().insert(fence);
                self.touched.insert(Row::Mark(name.clone(), fence));
                out.news.push(LedgerEvent::Marked {
                    budget: name.clone(),
                    fence,
                });
            }
        }
    }

    pub(super) fn set_budget(
        &mut self,
        budget: Budget,
        by: &str,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::text("the name", by, limits::MAX_BY_BYTES)?;
        check::text(
            "the budget's name",
            &budget.name,
            limits::MAX_BUDGET_NAME_BYTES,
        )?;
        if budget.name.is_empty() {
            return bad_entry("a budget needs a name");
        }
        check_limit(budget.limit)?;
        self.check(&entry, EntryKind::Budget)?;
        let known = self.budgets.get(&budget.name);
        if known == Some(&budget) {
            return Ok(Applied::nothing());
        }
        if known.is_none() && self.budgets.len() >= limits::MAX_BUDGETS {
            return Err(full(
                "budgets (remove one with `hale budget rm`)",
                limits::MAX_BUDGETS,
            ));
        }
        let mut out = Applied::nothing();
        let name = budget.name.clone();
        if !matches!(budget.limit, BudgetLimit::PerHour(_)) {
            self.drop_charges(&name, &mut out);
        }
        self.budgets.insert(name.clone(), budget);
        self.touched.insert(Row::Budget(name.clone()));
        out.news.push(LedgerEvent::Budget { name, exists: true });
        Ok(self.finish(entry, out))
    }

    pub(super) fn drop_budget(
        &mut self,
        name: String,
        by: &str,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::text("the name", by, limits::MAX_BY_BYTES)?;
        self.check(&entry, EntryKind::Budget)?;
        if self.budgets.remove(&name).is_none() {
            return Err(Refusal::UnknownBudget(name));
        }
        let mut out = Applied::nothing();
        self.drop_charges(&name, &mut out);
        self.touched.insert(Row::Budget(name.clone()));
        out.news.push(LedgerEvent::Budget {
            name,
            exists: false,
        });
        Ok(self.finish(entry, out))
    }

    fn drop_charges(&mut self, name: &str, out: &mut Applied) {
        for fence in self.marks.remove(name).unwrap_or_default() {
            self.emit_refill(name, fence, out);
        }
    }

    fn emit_refill(&mut self, name: &str, fence: Fence, out: &mut Applied) {
        self.touched.insert(Row::Mark(name.to_owned(), fence));
        out.news.push(LedgerEvent::Refilled {
            budget: name.to_owned(),
            fence,
        });
    }

    pub(super) fn refill(&mut self, budget: &str, fence: Fence) -> Result<Applied, Refusal> {
        let marks = self
            .marks
            .get_mut(budget)
            .ok_or_else(|| Refusal::UnknownBudget(budget.to_owned()))?;
        if !marks.remove(&fence) {
            return Err(Refusal::StaleFence(fence));
        }
        if marks.is_empty() {
            self.marks.remove(budget);
        }
        let mut out = Applied::nothing();
        self.emit_refill(budget, fence, &mut out);
        Ok(out)
    }

    pub(super) fn set_services(
        &mut self,
        node: NodeId,
        services: Vec<ServiceName>,
    ) -> Result<Applied, Refusal> {
        self.check_member(&node)?;
        if services.len() > MAX_SERVICES {
            return Err(full("services of one node", MAX_SERVICES));
        }
        if !services.is_sorted_by(|a, b| a < b) {
            return bad_entry("services must be sorted and unique");
        }
        if self.services(&node) != services {
            if services.is_empty() {
                self.services.remove(&node);
            } else {
                self.services.insert(node, services);
            }
            self.touched.insert(Row::Services(node));
        }
        Ok(Applied::nothing())
    }
}

fn check_limit(limit: BudgetLimit) -> Result<(), Refusal> {
    let what = match limit {
        BudgetLimit::Percent(p) if !(1..=100).contains(&p) => {
            format!("{p} % is not between 1 and 100 %")
        }
        BudgetLimit::PerHour(n) if n > limits::MAX_PER_HOUR => {
            format!("{n} per hour exceeds the limit of {}", limits::MAX_PER_HOUR)
        }
        BudgetLimit::AtMost(_) | BudgetLimit::Percent(_) | BudgetLimit::PerHour(_) => return Ok(()),
    };
    bad_entry(format!("a budget of {what}"))
}
