//! Maintenance windows.

use super::record::{with_latest_rules, with_rules};
use super::*;
use hale_model::ledger::{MAINTENANCE_SCHEMA, MAX_WINDOW, WindowEnd};
use std::time::Duration;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_millis(seconds * 1_000)
}

/// Returns a window for host 1 from second 10 to second 100.
pub(super) fn window(n: usize) -> Window {
    Window {
        schema: MAINTENANCE_SCHEMA.into(),
        id: format!("mnt_{n}"),
        host: Some(host(1)),
        service: None,
        by: "ada".into(),
        reason: "kernel update".into(),
        started_at: at(10),
        until: at(100),
        ended: None,
    }
}

fn ended(window: Window) -> Window {
    let end = WindowEnd {
        by: "bob".into(),
        at: at(20),
    };
    Window {
        ended: Some(end),
        ..window
    }
}

pub(super) fn set(by: u8, window: &Window) -> Command {
    let body = canonical::to_bytes(window).unwrap();
    Command::Maintenance {
        entry: Signed::new(EntryKind::Maintenance, body, &key(by)),
    }
}

fn active(ledger: &Ledger, second: i64) -> Vec<Window> {
    ledger.windows(at(second)).cloned().collect()
}

#[test]
fn a_window_is_logged_and_active_until_it_expires() {
    let mut ledger = with_latest_rules();
    let entries = done(&mut ledger, 9, set(0, &window(1))).entries;
    let kinds: Vec<_> = entries.iter().map(|entry| entry.kind).collect();
    assert_eq!(kinds, [EntryKind::Maintenance]);
    assert_eq!(active(&ledger, 99), [window(1)]);
    assert_eq!(active(&ledger, 100), []);
}

#[test]
fn any_member_ends_a_window_and_repetitions_change_nothing() {
    let mut ledger = with_latest_rules();
    let mut written = |by, window| done(&mut ledger, 9, set(by, &window)).entries.len();
    assert_eq!(written(0, window(1)), 1);
    assert_eq!(written(0, window(1)), 0);
    assert_eq!(written(2, ended(window(1))), 1);
    assert_eq!(written(2, ended(window(1))), 0);
    assert_eq!(written(0, window(1)), 0, "a late copy of the start");
    assert_eq!(active(&ledger, 30), []);
}

#[test]
fn invalid_windows_are_refused() {
    let mut ledger = with_latest_rules();
    done(&mut ledger, 9, set(0, &window(1)));
    let lasting = |n, length| Window {
        until: at(10).plus(length),
        ..window(n)
    };
    for invalid in [
        lasting(2, Duration::ZERO),
        lasting(2, MAX_WINDOW + Duration::from_secs(1)),
        ended(window(2)),
        ended(lasting(1, MAX_WINDOW)),
    ] {
        let why = refusal(&mut ledger, 10, set(0, &invalid));
        assert!(matches!(why, Refusal::BadEntry(_)), "{invalid:?}: {why}");
    }
    let why = refusal(&mut ledger, 10, set(7, &window(2)));
    assert_eq!(why, Refusal::UnknownNode(key(7).node_id()));
    done(&mut ledger, 11, set(0, &lasting(2, MAX_WINDOW)));
}

#[test]
fn at_the_limit_only_a_window_that_is_over_is_replaced() {
    let mut ledger = with_latest_rules();
    for n in 0..limits::MAX_WINDOWS {
        done(&mut ledger, 9, set(0, &window(n)));
    }
    let one_more = window(limits::MAX_WINDOWS);
    assert_full(&mut ledger, 10, set(0, &one_more));
    done(&mut ledger, 11, set(0, &ended(window(5))));
    ledger.take_touched().unwrap();
    done(&mut ledger, 12, set(0, &one_more));
    assert_eq!(active(&ledger, 30).len(), limits::MAX_WINDOWS);
    let rows = ledger.take_touched().unwrap();
    assert_eq!(rows.iter().filter(|(_, row)| row.is_none()).count(), 1);
}

#[test]
fn windows_survive_a_snapshot_and_a_restore() {
    let mut ledger = with_latest_rules();
    for window in [window(1), window(2), ended(window(2))] {
        done(&mut ledger, 9, set(0, &window));
    }
    let read = ledger.reopened();
    assert_eq!(read.windows, ledger.windows);
    let restored = read.restored(key(0).node_id(), host(0)).unwrap();
    assert_eq!(active(&restored, 30), [window(1)]);
}

#[test]
fn the_changed_rows_rebuild_the_windows() {
    let mut ledger = with_latest_rules();
    let mut disk = BTreeMap::new();
    for window in [window(1), window(2), ended(window(2))] {
        done(&mut ledger, 9, set(0, &window));
        disk.extend(ledger.take_touched().unwrap());
    }
    let read = Ledger::from_rows(disk.values().flatten().map(Vec::as_slice)).unwrap();
    assert_eq!(read.windows, ledger.windows);
}

#[test]
fn rules_6_refuse_a_window() {
    let command = set(0, &window(1));
    assert_eq!(rules_for(&command), RULES_WITH_SAFETY);
    let mut ledger = with_rules(RULES_WITH_LEVELS);
    assert_eq!(refusal(&mut ledger, 9, command), upgrade_required());
}
