//! Causes that are measured again, and overload.

use super::super::attempts::conclude_with;
use super::super::classify::classify;
use super::super::edits::{self, Edits};
use super::super::evidence::Evidence;
use super::super::servers::{self, Neighbor, Servers};
use super::super::{Cause, Kind};
use super::{FAILED_START, failing, logging, now, unit};
use hale_model::Timestamp;
use hale_services::health::FailureKind;
use std::time::Duration;

const PEER: &str = "db.example:6543";
const BACK: (Kind, Option<Kind>) = (Kind::Crashed, Some(Kind::DependencyDown));

fn ago(seconds: u64) -> Timestamp {
    now().minus(Duration::from_secs(seconds))
}

/// Returns a service whose start failed 100 s ago with these lines.
fn failed(log: &str) -> Evidence {
    let mut evidence = unit(FAILED_START);
    evidence.unit.as_mut().unwrap().history.ends = vec![(ago(100), true)];
    logging(
        evidence,
        &log.lines().map(|line| (100, line)).collect::<Vec<_>>(),
    )
}

fn with_server(mut evidence: Evidence, listens: bool, is_ready: bool, age: u64) -> Evidence {
    let servers = Servers {
        peers: [(PEER.to_owned(), listens)].into(),
        logged: [(PEER.to_owned(), listens)].into(),
        neighbors: vec![Neighbor {
            is_backend: true,
            lost_resolver: None,
            is_ready,
            ports: [6543].into(),
            age: Some(Duration::from_secs(age)),
        }],
    };
    servers::apply(&mut evidence, &servers);
    evidence
}

fn kinds(cause: Cause) -> (Kind, Option<Kind>) {
    (cause.kind, cause.cleared)
}

#[test]
fn a_dependency_blocks_the_start_until_it_is_ready_whatever_the_wording() {
    for log in [
        "dial tcp db.example:6543: i/o timeout",
        "ConnectionRefusedError: [Errno 111] Connection refused",
        "FATAL:  the database system is starting up",
        "Verbindungsaufbau gescheitert",
    ] {
        let of =
            |listens, is_ready| kinds(classify(&with_server(failed(log), listens, is_ready, 5)));
        assert_eq!(of(false, false), (Kind::DependencyDown, None), "{log}");
        assert_eq!(of(true, false), (Kind::DependencyDown, None), "{log}");
        assert_eq!(of(true, true), BACK, "{log}");
    }
    let other = with_server(
        failed("dial tcp pay.example:443: i/o timeout"),
        true,
        true,
        5,
    );
    assert_eq!(classify(&other).kind, Kind::DependencyDown);
    let bug = with_server(failed("KeyError: 'port'"), true, true, 900);
    assert_eq!(classify(&bug).kind, Kind::CrashLoop);
}

#[test]
fn a_running_service_is_at_fault_once_it_has_had_time_to_reconnect() {
    let kind = |server_age| {
        let mut evidence = failing(FailureKind::HttpStatus, Some(500));
        evidence.opened_at = Some(ago(60));
        let evidence = logging(evidence, &[(0, "could not connect to db.example:6543")]);
        classify(&with_server(evidence, true, true, server_age)).kind
    };
    assert_eq!(
        [2, 20, 300].map(kind),
        [Kind::DependencyDown, Kind::Erroring, Kind::DependencyDown]
    );
}

#[test]
fn a_cleared_blocker_permits_one_start_until_it_is_measured_again() {
    let mut memory = None;
    let mut read = |at, failed_at, listens| {
        let mut evidence = failed("Connection refused");
        evidence.checked_at = ago(at);
        evidence.unit.as_mut().unwrap().history.ends = vec![(ago(failed_at), true)];
        kinds(conclude_with(
            with_server(evidence, listens, true, 9000),
            &mut memory,
        ))
    };
    assert_eq!([read(800, 900, true), read(700, 900, true)], [BACK; 2]);
    assert_eq!(
        [read(500, 600, true), read(400, 600, true)],
        [(Kind::DependencyDown, None); 2]
    );
    read(300, 600, false);
    assert_eq!(read(200, 600, true), BACK);
}

#[test]
fn a_disk_that_was_measured_full_is_cleared_without_a_log_line() {
    let (mut memory, mut full) = (None, failed(""));
    assert_eq!(conclude_with(failed(""), &mut memory).kind, Kind::CrashLoop);
    full.full_path = Some("/srv".into());
    assert_eq!(conclude_with(full, &mut memory).kind, Kind::DiskFull);
    for _ in 0..2 {
        assert_eq!(
            conclude_with(failed(""), &mut memory).cleared,
            Some(Kind::DiskFull)
        );
    }
}

#[test]
fn a_configuration_is_cleared_if_it_is_untried_or_was_put_back() {
    let kind = |log, edited, is_known_good: bool| {
        let mut evidence = failed(log);
        evidence.changes = is_known_good.then(Vec::new);
        let file = evidence.failed_at().map(|at| {
            at.plus(Duration::from_secs(100))
                .minus(Duration::from_secs(edited))
        });
        edits::apply(
            &mut evidence,
            Edits {
                file,
                ..Edits::default()
            },
        );
        classify(&evidence).kind
    };
    assert_eq!(kind("invalid configuration", 50, false), Kind::Crashed);
    assert_eq!(kind("KeyError: 'port'", 50, false), Kind::Crashed);
    assert_eq!(kind("invalid configuration", 101, true), Kind::Crashed);
    assert_eq!(kind("invalid configuration", 101, false), Kind::BadConfig);
    assert_eq!(kind("invalid configuration", 900, true), Kind::BadConfig);
    assert_eq!(kind("checksum mismatch", 50, true), Kind::DataCorrupt);
}

#[test]
fn a_file_that_was_written_just_before_the_service_worked_was_not_put_back() {
    for (worked_ago, expected) in [(2, Kind::BadConfig), (4, Kind::Crashed)] {
        let mut evidence = failed("invalid configuration");
        let failed_at = evidence.failed_at().unwrap();
        evidence.changes = Some(vec![]);
        evidence.snapshot = Some(std::sync::Arc::new(hale_snapshots::known_good::Snapshot {
            taken_at: failed_at.minus(Duration::from_secs(worked_ago)),
            ..Default::default()
        }));
        let edits = Edits {
            file: Some(failed_at.minus(Duration::from_secs(3))),
            ..Edits::default()
        };
        edits::apply(&mut evidence, edits);
        assert_eq!(classify(&evidence).kind, expected);
    }
}

#[test]
fn a_crash_loop_carries_its_error_and_not_a_file_that_was_only_touched() {
    let mut evidence = failed("KeyError: 'port'\n[ERROR] Reason: Worker failed to boot.\nbye");
    evidence.unit.as_mut().unwrap().changed_config_file = Some("/etc/shop.ini".into());
    evidence.changes = Some(vec![]);
    edits::apply(&mut evidence, Edits::default());
    let cause = classify(&evidence);
    assert_eq!(
        (cause.kind, cause.evidence.as_deref()),
        (Kind::CrashLoop, Some("KeyError: 'port'"))
    );
}

#[test]
fn responses_and_not_logged_requests_distinguish_overload_from_a_hang() {
    let log = [(1, "begin 1 GET (path)"), (0, "begin 2 GET (path)")];
    let mut evidence = logging(failing(FailureKind::Timeout, None), &log);
    evidence.load.traffic.waiting = 12;
    let cause = classify(&evidence);
    assert_eq!((cause.kind, cause.is_confirmed), (Kind::Hung, false));
    evidence.load.traffic.completed = 4;
    let cause = classify(&evidence);
    assert!(cause.kind == Kind::Busy && cause.summary.contains("overloaded"));
}
