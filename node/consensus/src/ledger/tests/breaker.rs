//! The limit on the share of a service's hosts that are changed at once.

use super::budgets::{exhausted_budget, request, set, set_services};
use super::record::with_rules;
use super::*;
use hale_model::ledger::{BudgetLimit, HOST_SHARE_BREAKER};

/// Returns a request of a node for the service `web` whose intent carries the limit.
fn limited(by: u8, run: u8, percent: u8) -> Acquire {
    let body = json!({"run": run, "max_hosts_percent": percent});
    let body = canonical::to_bytes(&body).unwrap();
    Acquire {
        entry: Signed::new(EntryKind::Intent, body, &key(by)),
        ..request(by, run, Some("web"))
    }
}

/// Returns a ledger in which 3 hosts run `web`, and the lease that node 0 holds on it.
fn one_of_three_busy(rules: u32) -> (Ledger, Fence) {
    let mut ledger = with_rules(rules);
    for n in 0..3 {
        done(&mut ledger, 9, set_services(n, &["web"]));
    }
    let fence = granted(&mut ledger, 10, limited(0, 1, 20));
    (ledger, fence)
}

#[track_caller]
fn assert_waits(ledger: &mut Ledger, index: u64, request: Acquire) {
    assert_eq!(exhausted_budget(ledger, index, request), HOST_SHARE_BREAKER);
}

#[test]
fn a_second_host_waits_until_the_first_is_done() {
    let (mut ledger, fence) = one_of_three_busy(RULES);
    assert_waits(&mut ledger, 11, limited(1, 2, 20));
    done(&mut ledger, 12, close(fence, 0, "done"));
    granted(&mut ledger, 13, limited(1, 2, 20));
}

#[test]
fn the_limit_is_the_one_in_the_intent() {
    let (mut ledger, _) = one_of_three_busy(RULES);
    granted(&mut ledger, 11, limited(1, 2, 67));
    assert_waits(&mut ledger, 12, limited(2, 3, 67));
    granted(&mut ledger, 13, limited(2, 4, 100));
}

#[test]
fn a_busy_host_and_an_intent_without_a_limit_do_not_wait() {
    let (mut ledger, _) = one_of_three_busy(RULES);
    granted(&mut ledger, 11, limited(0, 2, 20));
    granted(&mut ledger, 12, request(1, 3, Some("web")));
}

#[test]
fn a_budget_on_concurrent_runs_replaces_the_breaker() {
    for limit in [BudgetLimit::AtMost(3), BudgetLimit::Percent(100)] {
        let (mut ledger, _) = one_of_three_busy(RULES);
        done(&mut ledger, 11, set("web", Some("web"), limit));
        granted(&mut ledger, 12, limited(1, 2, 20));
    }
}

#[test]
fn an_hourly_budget_or_one_for_another_service_does_not_replace_it() {
    let (mut ledger, _) = one_of_three_busy(RULES);
    done(&mut ledger, 11, set("calm", None, BudgetLimit::PerHour(9)));
    done(
        &mut ledger,
        12,
        set("db", Some("db"), BudgetLimit::AtMost(3)),
    );
    assert_waits(&mut ledger, 13, limited(1, 2, 20));
}

#[test]
fn rules_6_have_no_breaker() {
    let (mut ledger, _) = one_of_three_busy(RULES_WITH_LEVELS);
    granted(&mut ledger, 11, limited(1, 2, 20));
}
