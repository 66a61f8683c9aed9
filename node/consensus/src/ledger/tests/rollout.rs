//! One fix on several hosts.

use super::budgets::{request, set_services};
use super::*;
use crate::ledger::rollout::{Health, Observer};
use hale_model::ledger::TrialVerdict;
use std::time::Duration;

/// Returns a request to restart `web` for a fault that began at `since`.
fn restart_for(by: u8, run: u8, since: i64, is_down: bool) -> Acquire {
    let at = Timestamp::from_secs(since);
    let body = json!({"run": run, "at": at, "rollout": {"is_restart": true, "is_down": is_down, "since": at}});
    Acquire {
        entry: Signed::new(
            EntryKind::Intent,
            canonical::to_bytes(&body).unwrap(),
            &key(by),
        ),
        playbook: PlaybookName::new(format!("restart_{run}")).unwrap(),
        ..request(by, run, Some("web"))
    }
}

fn restart(by: u8, run: u8) -> Acquire {
    restart_for(by, run, 0, false)
}

fn refused(ledger: &mut Ledger, request: Acquire) -> Refusal {
    match ledger.apply(20, Command::Acquire(request)).answer {
        Answer::Refused(refusal) => refusal,
        other => panic!("not refused: {other:?}"),
    }
}

fn run_verified(ledger: &mut Ledger, by: u8, run: u8) -> Fence {
    verified(ledger, by, run, restart(by, run))
}

fn verified(ledger: &mut Ledger, by: u8, run: u8, request: Acquire) -> Fence {
    let fence = granted(ledger, 20, request);
    done(ledger, 20, close(fence, by, &format!("run {run}")));
    fence
}

/// Lets a node observe each state for a number of seconds.
fn observe(ledger: &mut Ledger, by: u8, course: &[(Health, usize)]) {
    let mut observer = Observer::default();
    let states = course
        .iter()
        .flat_map(|(health, seconds)| vec![*health; *seconds]);
    for (second, health) in (0..).zip(states) {
        for command in observer.poll(
            Duration::from_secs(second),
            ledger,
            key(by).node_id(),
            |_| health,
        ) {
            done(ledger, 20, command);
        }
    }
}

/// Returns a ledger in which the fault persisted on host 0, and a later one returned on host 1.
fn stopped(mut ledger: Ledger) -> Ledger {
    run_verified(&mut ledger, 0, 1);
    observe(&mut ledger, 0, &[(Health::Failing, 40)]);
    verified(&mut ledger, 1, 2, restart_for(1, 2, 120, false));
    observe(
        &mut ledger,
        1,
        &[(Health::Healthy, 8), (Health::Failing, 1)],
    );
    ledger.reopened()
}

#[test]
fn a_fix_widens_once_the_fault_has_stayed_away() {
    let mut ledger = cluster();
    run_verified(&mut ledger, 0, 1);
    observe(&mut ledger, 0, &[(Health::Healthy, 5)]);
    assert_eq!(refused(&mut ledger, restart(1, 2)), Refusal::AwaitsTurn);
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    for by in [1, 2] {
        run_verified(&mut ledger, by, by + 1);
    }
    for by in [1, 2] {
        observe(&mut ledger, by, &[(Health::Healthy, 1)]);
    }
    granted(&mut ledger, 20, restart(2, 4));
    assert_eq!(
        refused(&mut ledger, restart(1, 5)),
        Refusal::AwaitsTurn,
        "the next fault starts on one host"
    );
}

#[test]
fn two_failures_stop_every_restart_with_one_message_until_the_fault_ends() {
    let mut ledger = stopped(cluster());
    for (run, is_first) in [(3, true), (3, true), (4, false)] {
        let (fix, hosts) = ("a restart".into(), "host-0 and host-1".into());
        assert_eq!(
            refused(&mut ledger, restart_for(2, run, 120, false)),
            Refusal::RolloutStopped {
                fix,
                hosts,
                is_first
            }
        );
    }
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    granted(&mut ledger, 20, restart_for(2, 5, 240, false));
}

#[test]
fn one_useless_restart_stops_that_of_the_running_services_that_failed_with_it() {
    let after_one = |is_down| {
        let mut ledger = cluster();
        verified(&mut ledger, 0, 1, restart_for(0, 1, 0, is_down));
        observe(&mut ledger, 0, &[(Health::Failing, 40)]);
        ledger.reopened()
    };
    let stop = Refusal::RolloutStopped {
        fix: "a restart".into(),
        hosts: "host-0".into(),
        is_first: true,
    };
    assert_eq!(
        refused(&mut after_one(false), restart_for(1, 2, 30, false)),
        stop
    );

    // A later fault may be another one, and a start interrupts no one.
    granted(&mut after_one(false), 20, restart_for(1, 2, 120, false));
    granted(&mut after_one(true), 20, restart_for(1, 2, 0, true));
}

#[test]
fn a_relapse_during_the_rollout_turns_a_success_into_a_failure() {
    let mut ledger = cluster();
    run_verified(&mut ledger, 0, 1);
    assert_eq!(refused(&mut ledger, restart(2, 3)), Refusal::AwaitsTurn);
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    run_verified(&mut ledger, 1, 2);
    observe(&mut ledger, 1, &[(Health::Healthy, 3)]);
    for by in [0, 1] {
        observe(&mut ledger, by, &[(Health::Failing, 1)]);
    }
    let refusal = refused(&mut ledger, restart(2, 3));
    assert!(
        matches!(refusal, Refusal::RolloutStopped { .. }),
        "{refusal}"
    );
}

#[test]
fn a_stop_spares_a_crash_a_later_fault_and_a_manual_run() {
    for other in [
        restart_for(2, 3, 0, true),
        restart_for(2, 3, 7200, false),
        request(2, 3, Some("web")),
    ] {
        granted(&mut stopped(cluster()), 20, other);
    }
}

#[test]
fn only_an_approval_after_the_failures_overrules_a_stop() {
    let approve = |mut ledger: Ledger, index| {
        done(
            &mut ledger,
            index,
            Command::AskApproval(approval_request(3, 2)),
        );
        done(&mut ledger, index, answer(3, true));
        ledger
    };
    let approved = || Acquire {
        approval: Some(approval_id(3)),
        ..restart(2, 3)
    };
    let refusal = refused(&mut stopped(approve(cluster(), 10)), approved());
    assert!(
        matches!(refusal, Refusal::RolloutStopped { .. }),
        "{refusal}"
    );
    granted(&mut approve(stopped(cluster()), 30), 31, approved());
}

#[test]
fn a_lost_first_host_gives_way_and_no_other_can_vouch_for_it() {
    let mut ledger = cluster();
    let (node, fence) = (key(1).node_id(), run_verified(&mut ledger, 0, 1));
    let forged = Command::Trial {
        node,
        fence,
        verdict: TrialVerdict::Helped,
    };
    assert_eq!(refusal(&mut ledger, 20, forged), Refusal::StaleFence(fence));
    observe(&mut ledger, 1, &[(Health::Failing, 60)]);
    granted(&mut ledger, 20, restart(1, 2));
    assert_eq!(refused(&mut ledger, restart(2, 3)), Refusal::AwaitsTurn);
}

/// Returns a ledger of 8 hosts with `web`, in which host 0 has had its run and the others are queued.
fn queued(request: impl Fn(u8) -> Acquire) -> Ledger {
    let mut ledger = cluster();
    for n in 3..8 {
        let (node, host) = (key(n).node_id(), host(n));
        let entry = enrolment::sign(node, &host, &key(0));
        done(&mut ledger, 9, Command::Enrol { node, host, entry });
    }
    for n in 0..8 {
        done(&mut ledger, 9, set_services(n, &["web"]));
    }
    run_verified(&mut ledger, 0, 0);
    for n in 1..8 {
        assert!(!ledger.awaits_turn(&request(n)), "it has no position yet");
        assert_eq!(refused(&mut ledger, request(n)), Refusal::AwaitsTurn);
    }
    ledger
}

/// Returns those of the hosts 2 to 7 that repeat their request.
fn asking(ledger: &Ledger, request: impl Fn(u8) -> Acquire) -> Vec<u8> {
    Vec::from_iter((2..8).filter(|n| ledger.keeps_waiting(&request(*n)).is_none()))
}

#[test]
fn only_the_runs_for_which_there_is_room_ask_again() {
    let request = |n| restart(n, n);
    let mut ledger = queued(request);
    assert!(asking(&ledger, request).is_empty());
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    assert_eq!(asking(&ledger, request).len(), 6, "host 1 may be dead");
    granted(&mut ledger, 20, request(1));
    assert_eq!(asking(&ledger, request), [2]);
}

#[test]
fn no_run_asks_again_while_the_share_of_hosts_is_used_up() {
    let request = |n| {
        let mut request = restart(n, n);
        let mut body: serde_json::Value = serde_json::from_slice(&request.entry.body).unwrap();
        body["max_hosts_percent"] = 20.into();
        request.entry = Signed::new(
            EntryKind::Intent,
            canonical::to_bytes(&body).unwrap(),
            &key(n),
        );
        request
    };
    let mut ledger = queued(request);
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    let fence = granted(&mut ledger, 20, request(1));
    assert_eq!(refused(&mut ledger, request(2)), Refusal::AwaitsTurn);
    assert!(asking(&ledger, request).is_empty());
    done(&mut ledger, 20, close(fence, 1, "run 1"));
    assert_eq!(asking(&ledger, request), [2]);
}

#[test]
fn every_run_learns_at_once_that_its_rollout_has_stopped() {
    let request = |n| restart(n, n);
    let mut ledger = queued(request);
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    run_verified(&mut ledger, 1, 1);
    granted(&mut ledger, 20, request(2));
    for by in [0, 1] {
        observe(&mut ledger, by, &[(Health::Failing, 40)]);
    }
    assert_eq!(asking(&ledger, request).len(), 6);
}

#[test]
fn a_run_that_awaits_its_turn_writes_every_20_seconds_and_once_it_has_come() {
    let mut ledger = cluster();
    run_verified(&mut ledger, 0, 0);
    let mut asker = super::requester::Asker::new(restart(1, 1));

    let answer = asker.ask(&mut ledger, None, 0..30);
    assert_eq!(answer, Answer::Refused(Refusal::AwaitsTurn));
    observe(&mut ledger, 0, &[(Health::Healthy, 12)]);
    let answer = asker.ask(&mut ledger, None, 30..40);
    assert!(matches!(answer, Answer::Granted { .. }));
    assert_eq!(asker.writes, [0, 20, 30]);
}
