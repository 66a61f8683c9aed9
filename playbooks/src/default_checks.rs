//! The checks that every run makes without its playbook listing them. They are added after the
//! digest is computed, under names that a playbook cannot use.

use crate::language::{Action, FailAction, Playbook, ScopeKind, Step};
use crate::steps::concurrency_check::ConcurrencyStep;
use crate::steps::facts::FactsStep;
use crate::steps::tag_check::TagStep;
use std::time::Duration;

const MAINTENANCE_TAG: &str = "maintenance_mode";
const PREFIX: &str = "default:";
const CONCURRENCY_WAIT: Duration = Duration::from_secs(60);

impl Step {
    /// Returns whether Hale added this check to the playbook.
    pub fn is_default(&self) -> bool {
        self.name.starts_with(PREFIX)
    }
}

/// Adds each default check that the playbook does not make itself.
///
/// Language version 1 predates these checks. Such a playbook waits only for runs in its own scope,
/// and its own checks keep their positions in the audit record.
pub(crate) fn add(playbook: &mut Playbook, language: u32) {
    if playbook.steps.is_empty() {
        return;
    }
    let has = |checks: &[Step], is_it: fn(&Action) -> bool| checks.iter().any(|c| is_it(&c.action));
    let reads_facts = !playbook.facts().is_empty();
    let checks = &mut playbook.pre_execution_checks;
    let (scope, at) = match language {
        1 => (playbook.scope.clone(), checks.len()),
        _ => (ScopeKind::Host, 0),
    };
    if !has(checks, |a| matches!(a, Action::ConcurrencyCheck(_))) {
        let action = Action::ConcurrencyCheck(ConcurrencyStep { scope, max: 0 });
        let mut check = check("concurrency", action, FailAction::Wait);
        check.max_wait = CONCURRENCY_WAIT;
        checks.insert(at, check);
    }
    let reads_tag = |a: &Action| matches!(a, Action::TagCheck(step) if step.tag == MAINTENANCE_TAG);
    if !has(checks, reads_tag) {
        let action = Action::TagCheck(TagStep {
            tag: MAINTENANCE_TAG.into(),
            expect_value: false.into(),
        });
        checks.insert(at, check("maintenance", action, FailAction::Abort));
    }
    let first_use = checks.iter().position(|check| !check.facts().is_empty());
    let at = first_use.unwrap_or(checks.len());
    if reads_facts && !has(&checks[..at], |a| matches!(a, Action::Facts(_))) {
        let action = Action::Facts(FactsStep {});
        checks.insert(at, check("facts", action, FailAction::Escalate));
    }
}

fn check(name: &str, action: Action, fail_action: FailAction) -> Step {
    Step::new(format!("{PREFIX}{name}"), action, fail_action)
}
