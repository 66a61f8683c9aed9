//! Budgets for concurrent and hourly runs.

use super::*;
use hale_model::ledger::BudgetLimit;

fn service(name: &str) -> ServiceName {
    ServiceName::new(name).unwrap()
}

pub(super) fn set(name: &str, target: Option<&str>, limit: BudgetLimit) -> Command {
    Command::SetBudget {
        budget: Budget {
            name: name.into(),
            service: target.map(service),
            limit,
        },
        by: "ada".into(),
        entry: signed(EntryKind::Budget, 0, &format!("set {name}")),
    }
}

pub(super) fn drop_budget(name: &str) -> Command {
    Command::DropBudget {
        name: name.into(),
        by: "ada".into(),
        entry: signed(EntryKind::Budget, 0, &format!("drop {name}")),
    }
}

pub(super) fn set_services(n: u8, services: &[&str]) -> Command {
    Command::Services {
        node: key(n).node_id(),
        services: services.iter().map(|s| service(s)).collect(),
    }
}

/// Returns a request with a scope that is unique to the run.
pub(super) fn request(by: u8, run: u8, target: Option<&str>) -> Acquire {
    Acquire {
        scope: Scope::Custom(format!("scope {run}")),
        service: target.map(service),
        ..acquire(by, 0, run, None)
    }
}

pub(super) fn exhausted_budget(ledger: &mut Ledger, index: u64, request: Acquire) -> String {
    match ledger.apply(index, Command::Acquire(request)).answer {
        Answer::Refused(Refusal::BudgetSpent { budget, .. }) => budget,
        other => panic!("not spent: {other:?}"),
    }
}

fn with_web_budget(limit: BudgetLimit) -> Ledger {
    let mut ledger = cluster();
    done(&mut ledger, 9, set("web", Some("web"), limit));
    ledger
}

#[track_caller]
fn assert_web_exhausted(ledger: &mut Ledger, index: u64, request: Acquire) {
    assert_eq!(exhausted_budget(ledger, index, request), "web");
}

#[test]
fn an_expired_grant_counts_until_it_is_closed() {
    let mut ledger = with_web_budget(BudgetLimit::AtMost(1));
    let fence = granted(&mut ledger, 10, request(0, 1, Some("web")));
    done(&mut ledger, 11, expire_lease(fence, 0));
    assert_web_exhausted(&mut ledger, 12, request(1, 2, Some("web")));
    granted(&mut ledger, 13, request(1, 3, Some("db")));
    granted(&mut ledger, 14, request(1, 4, None));
    done(&mut ledger, 15, close(fence, 0, "done"));
    granted(&mut ledger, 16, request(1, 2, Some("web")));
}

#[test]
fn a_percentage_counts_the_services_hosts_and_allows_at_least_one() {
    let mut ledger = with_web_budget(BudgetLimit::Percent(67));
    granted(&mut ledger, 10, request(0, 1, Some("web")));
    assert_web_exhausted(&mut ledger, 11, request(1, 2, Some("web")));
    for n in 0..3 {
        done(
            &mut ledger,
            12 + u64::from(n),
            set_services(n, &["db", "web"][usize::from(n > 1)..]),
        );
    }
    let budget = ledger.budget("web").unwrap();
    assert_eq!(ledger.usage(budget), (1, 2), "67 % of three");
    granted(&mut ledger, 20, request(1, 2, Some("web")));
    done(&mut ledger, 21, set_services(2, &[]));
    let budget = ledger.budget("web").unwrap();
    assert_eq!(ledger.usage(budget), (2, 1));
}

#[test]
fn an_hourly_budget_is_refilled_grant_by_grant() {
    let mut ledger = cluster();
    done(&mut ledger, 9, set("all", None, BudgetLimit::PerHour(2)));
    let first = granted(&mut ledger, 10, request(0, 1, Some("web")));
    done(&mut ledger, 11, close(first, 0, "done"));
    granted(&mut ledger, 12, request(0, 2, None));
    let waits = ledger.apply(13, Command::Acquire(request(1, 3, None)));
    let Answer::Refused(refusal_) = &waits.answer else {
        panic!("{:?}", waits.answer)
    };
    assert_eq!(
        refusal_.to_string(),
        "budget `all` is exhausted: at most 2 an hour, 2 used; see `hale budget ls`"
    );
    let refill = Command::Refill {
        budget: "all".into(),
        fence: first,
    };
    let refilled = done(&mut ledger, 14, refill.clone());
    assert_eq!(
        refilled.news,
        [LedgerEvent::Refilled {
            budget: "all".into(),
            fence: first
        }]
    );
    assert_stale_fence(&mut ledger, 15, refill, first);
    granted(&mut ledger, 16, request(1, 3, None));
    let dropped = done(&mut ledger, 17, drop_budget("all"));
    let marks = dropped.news.iter();
    assert_eq!(
        marks
            .filter(|n| matches!(n, LedgerEvent::Refilled { .. }))
            .count(),
        2
    );
    assert_eq!(ledger.marks().count(), 0);
    assert_eq!(
        refusal(&mut ledger, 18, drop_budget("all")),
        Refusal::UnknownBudget("all".into())
    );
}

#[test]
fn waiting_for_a_budget_blocks_only_requests_that_need_it() {
    let mut ledger = with_web_budget(BudgetLimit::AtMost(1));
    let fence = granted(&mut ledger, 10, request(0, 1, Some("web")));
    assert_web_exhausted(&mut ledger, 11, request(1, 2, Some("web")));
    // The scope that exe_2 requests is free, and exe_3 needs no budget.
    let same_scope = Acquire {
        scope: Scope::Custom("scope 2".into()),
        ..request(2, 3, Some("db"))
    };
    let other = granted(&mut ledger, 12, same_scope);
    done(&mut ledger, 13, close(other, 2, "done 3"));
    done(&mut ledger, 14, close(fence, 0, "done 1"));
    let late = ledger.apply(15, Command::Acquire(request(2, 4, Some("web"))));
    assert!(matches!(
        late.answer,
        Answer::Refused(Refusal::Queued { position: 2, .. })
    ));
    granted(&mut ledger, 16, request(1, 2, Some("web")));
}

#[test]
fn budgets_and_services_out_of_bounds_are_refused() {
    let mut ledger = cluster();
    for limit in [
        BudgetLimit::Percent(0),
        BudgetLimit::Percent(101),
        BudgetLimit::PerHour(10_001),
    ] {
        assert_bad_entry(&mut ledger, 9, set("x", None, limit));
    }
    for services in [&["b", "a"][..], &["a", "a"]] {
        assert_bad_entry(&mut ledger, 9, set_services(0, services));
    }
    let many: Vec<_> = (0..65).map(|n| format!("s{n:02}")).collect();
    let many: Vec<_> = many.iter().map(String::as_str).collect();
    assert_full(&mut ledger, 9, set_services(0, &many));
    for n in 0..limits::MAX_BUDGETS {
        let command = set(&format!("b{n}"), None, BudgetLimit::AtMost(1));
        done(&mut ledger, 10, command);
    }
    assert_full(&mut ledger, 11, set("x", None, BudgetLimit::AtMost(1)));
}

#[test]
fn reporting_services_is_idempotent_and_not_logged() {
    let mut ledger = cluster();
    assert!(
        done(&mut ledger, 9, set_services(0, &["a", "b"]))
            .entries
            .is_empty()
    );
    ledger.take_touched().unwrap();
    done(&mut ledger, 10, set_services(0, &["a", "b"]));
    assert!(ledger.take_touched().unwrap().is_empty());
}
