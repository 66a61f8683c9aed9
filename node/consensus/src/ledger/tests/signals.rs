//! Signals from outside systems: routing, deduplication and the readers' leases.

use super::*;
use hale_model::ledger::Delegated;
use hale_model::signal::SignalState::{Firing, Occurred, Resolved};
use hale_model::signal::Upstream::{Alertmanager, Kubernetes};
use hale_model::signal::{Signal, SignalChange, SignalState, Update, Upstream};
use hale_model::{Level, Timestamp};

fn change(by: u8, change: SignalChange) -> Command {
    let node = key(by).node_id();
    Command::Signals { node, change }
}

pub(super) fn claim(by: u8, generation: u64) -> Command {
    let (upstream, at) = (Kubernetes, Timestamp::from_secs(0));
    change(
        by,
        SignalChange::Claim {
            upstream,
            generation,
            at,
        },
    )
}

fn signal(key: &str, at: i64, state: SignalState) -> Signal {
    Signal {
        key: key.into(),
        at: Timestamp::from_secs(at),
        state,
        hosts: vec![host(1).to_string()],
        service: None,
        level: Level::Error,
        name: "DiskFull".into(),
        message: "the disk is full".into(),
    }
}

fn store(by: u8, upstream: Upstream, signal: Signal) -> Command {
    let update = Update {
        cursor: Some(format!("by {by}")),
        signals: vec![signal],
        ..Update::default()
    };
    let at = Timestamp::from_secs(0);
    change(
        by,
        SignalChange::Store {
            upstream,
            at,
            update,
        },
    )
}

/// Applies a command, checks that the state survives a snapshot, and returns whether it emitted an
/// event.
fn emits_event(ledger: &mut Ledger, command: Command) -> bool {
    let events = done(ledger, 9, command).news;
    let bytes = ledger.encode().unwrap();
    assert_eq!(
        Ledger::decode(&bytes).unwrap().reopened().encode().unwrap(),
        bytes
    );
    events == [LedgerEvent::Signal(host(1))]
}

#[test]
fn repeated_and_reordered_alerts_emit_no_event() {
    let mut ledger = cluster();
    for (by, at, state, expected) in [
        (0, 10, Firing, true),
        (1, 10, Firing, false),
        (0, 10, Resolved, true),
        (1, 10, Firing, false),
        (0, 20, Firing, true),
        (1, 10, Resolved, false),
        (1, 20, Resolved, true),
    ] {
        let command = store(by, Alertmanager, signal("a", at, state));
        assert_eq!(
            emits_event(&mut ledger, command),
            expected,
            "{at} {state:?}"
        );
    }
}

#[test]
fn only_the_holder_stores_and_its_successor_has_its_cursor() {
    let mut ledger = cluster();
    let event = |by, count| store(by, Kubernetes, signal("e", 0, Occurred(count)));
    refusal(&mut ledger, 9, event(0, 1));
    done(&mut ledger, 9, claim(0, 0));
    assert!(emits_event(&mut ledger, event(0, 1)));
    // A renewal outdates the generation that another node saw.
    done(&mut ledger, 9, claim(0, 0));
    refusal(&mut ledger, 9, claim(1, 1));
    done(&mut ledger, 9, claim(1, 2));
    refusal(&mut ledger, 9, event(0, 2));
    let reader = &ledger.feed(Kubernetes).unwrap().reader;
    assert_eq!(reader.cursor.as_deref(), Some("by 0"));
    assert!(!emits_event(&mut ledger, event(1, 1)));
    assert!(emits_event(&mut ledger, event(1, 2)));
    done(&mut ledger, 9, remove(1, 0));
    assert_eq!(ledger.feed(Kubernetes).unwrap().signals["e"].host, None);
    done(&mut ledger, 9, claim(0, 0));
}

#[test]
fn a_name_denotes_one_member_or_none() {
    let mut ledger = cluster();
    for (n, own) in [(0, "i-0abc"), (1, "10.0.0.7")] {
        let names = vec![own.to_owned(), "shared".to_owned()];
        done(&mut ledger, 9, change(n, SignalChange::Aliases(names)));
    }
    let find = |name: &str| ledger.member_named(&[name.into()]).map(|(_, h)| h.clone());
    assert_eq!(find(&host(1).as_str().to_uppercase()), Some(host(1)));
    assert_eq!(find(&format!("{}.example.com.", host(1))), Some(host(1)));
    assert_eq!(find("i-0abc"), Some(host(0)));
    assert_eq!(find("10.0.0.7"), Some(host(1)));
    for name in ["shared", "localhost", "10.0.0.8", ""] {
        assert_eq!(find(name), None, "{name}");
    }
}

#[test]
fn a_detected_name_counts_only_once_the_proposer_has_resolved_it() {
    let mut ledger = cluster();
    let names = vec![hale_model::hosts::detected("2001:db8::7")];
    done(&mut ledger, 9, change(1, SignalChange::Aliases(names)));
    for (key, is_resolved) in [("earlier", false), ("current", true)] {
        let mut signal = signal(key, 0, Firing);
        signal.hosts = vec!["2001:db8::7".to_owned()];
        if is_resolved {
            ledger.resolve_host(&mut signal.hosts);
        }
        done(&mut ledger, 9, store(0, Alertmanager, signal));
        let stored = &ledger.feed(Alertmanager).unwrap().signals[key];
        assert_eq!(stored.host, is_resolved.then(|| host(1)));
    }
}

#[test]
fn a_full_table_evicts_only_what_has_ended_and_counts_the_rest() {
    let mut ledger = cluster();
    let mut put = |key: &str, state| {
        done(
            &mut ledger,
            9,
            store(0, Alertmanager, signal(key, 0, state)),
        );
        let feed = ledger.feed(Alertmanager).unwrap();
        (feed.signals.contains_key(key), feed.reader.dropped)
    };
    for n in 0..limits::MAX_SIGNALS {
        put(&n.to_string(), Firing);
    }
    assert_eq!(put("late", Firing), (false, 1));
    put("7", Resolved);
    assert_eq!(put("late", Firing), (true, 1));

    let critical = Signal {
        level: Level::Critical,
        ..signal("outage", 0, Firing)
    };
    done(&mut ledger, 10, store(0, Alertmanager, critical));
    let feed = ledger.feed(Alertmanager).unwrap();
    assert!(feed.signals.contains_key("outage"));
    assert_eq!(
        (feed.signals.len(), feed.reader.dropped),
        (limits::MAX_SIGNALS, 2)
    );
}

#[test]
fn alerts_need_the_new_rules_and_a_known_token() {
    let alert = || store(0, Alertmanager, signal("a", 0, Firing));
    assert_eq!(refusal(&mut founded(), 9, alert()), upgrade_required());
    let forged = Command::As(Box::new(Delegated::signed(alert(), &key(9), 0).unwrap()));
    let mut ledger = cluster();
    let answer = ledger.apply(9, forged).answer;
    assert!(matches!(answer, Answer::Refused(Refusal::Forbidden(_))));
    assert!(ledger.feed(Alertmanager).is_none());
}
