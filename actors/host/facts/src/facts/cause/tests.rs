mod remeasured;

use super::super::health::Health;
use super::super::health::tests::{facts, serve};
use super::super::port::{Holder, Port};
use super::super::unit::Unit;
use super::classify::classify;
use super::*;
use hale_host::Properties;
use hale_host::log_lines::{Author, Line};
use hale_model::Timestamp;
use serde_json::json;
use std::net::TcpListener;
use std::time::Duration;

const KILLED: &str = "ActiveState=failed Result=signal ExecMainCode=2 ExecMainStatus=9";
const EXITED: &str = "ActiveState=failed Result=exit-code ExecMainCode=1 ExecMainStatus=1";
const FAILED_START: &str = "ActiveState=failed Result=exit-code ExecMainCode=1 ExecMainStatus=1 \
    ExecMainStartTimestampMonotonic=5000000 ExecMainExitTimestampMonotonic=5100000";

fn now() -> Timestamp {
    hale_host::time::timestamp(SystemTime::now())
}

fn unit(shown: &str) -> Evidence {
    let shown = format!("{shown} Id=shop.service LoadState=loaded").replace(' ', "\n");
    let unit = Unit::of(Properties::parse(&shown), Duration::from_secs(1000));
    let mut evidence = Evidence::default();
    evidence.service.is_running = !unit.is_down();
    evidence.service.age = unit.is_active.then_some(Duration::from_secs(1000));
    (evidence.unit, evidence.checked_at) = (Some(unit), now());
    evidence
}

/// Returns a running service whose check fails.
fn failing(failure: FailureKind, status: Option<u16>) -> Evidence {
    let health = Health {
        check: "http",
        address: String::new(),
        is_up: false,
        problem: None,
        failure: Some(failure),
        is_reachable: failure != FailureKind::Refused,
        status,
        body: None,
        latency_ms: 0,
        began_at: now(),
        error: None,
        was_cut_short: false,
    };
    Evidence {
        health: Some(health),
        ..unit("ActiveState=active Result=success")
    }
}

/// Classifies a service that has logged these lines, each so many seconds ago.
fn with_log(evidence: Evidence, lines: &[(u64, &str)]) -> Cause {
    classify(&logging(evidence, lines))
}

fn logging(mut evidence: Evidence, lines: &[(u64, &str)]) -> Evidence {
    let line = |(age, text): &(u64, &str)| Line {
        at: evidence.checked_at.minus(Duration::from_secs(*age)),
        author: Author::Service,
        text: (*text).to_owned(),
    };
    evidence.lines = lines.iter().map(line).collect();
    evidence.findings = findings::all(&evidence, &Target::default());
    evidence
}

#[test]
fn the_last_lines_explain_an_exit_but_not_a_kill() {
    let log = [(
        1,
        "FATAL:  password authentication failed for user \"shop\"",
    )];
    assert_eq!(with_log(unit(EXITED), &log).kind, Kind::AuthFailed);
    assert_eq!(
        with_log(unit(KILLED), &log).summary,
        "the service crashed: signal 9"
    );
}

#[test]
fn an_unexplained_error_is_a_crash_only_after_a_good_run() {
    let log = [(1, "KeyError: 'port'")];
    assert_eq!(with_log(unit(EXITED), &log).kind, Kind::Crashed);
    let cause = with_log(unit(FAILED_START), &log);
    assert_eq!(
        (cause.kind, cause.evidence.unwrap()),
        (Kind::CrashLoop, log[0].1.into())
    );
}

#[test]
fn a_kill_is_named_although_the_stop_command_failed() {
    let killed = unit(&KILLED.replace("signal", "exit-code"));
    assert_eq!(classify(&killed).summary, "the service crashed: signal 9");
}

#[test]
fn a_failure_without_a_status_is_not_reported_as_status_0() {
    let failed = unit("ActiveState=failed Result=exit-code ExecMainCode=0 ExecMainStatus=0");
    assert_eq!(
        classify(&failed).summary,
        "the service crashed: a command of its unit failed"
    );
}

#[test]
fn an_invalid_configuration_names_the_file_with_the_error() {
    let log = [
        (1, "unknown directive \"a\" in /etc/web/d/shop.conf:5"),
        (1, "configuration file /etc/web/main.conf test failed"),
    ];
    let path = with_log(unit(FAILED_START), &log).path;
    assert_eq!(path.as_deref(), Some("/etc/web/d/shop.conf"));
}

#[test]
fn a_job_never_counts_as_crashed_or_stopped() {
    let kind = |shown: &str| classify(&unit(shown)).kind;
    assert_eq!(kind(&format!("{KILLED} Type=oneshot")), Kind::Unknown);
    let done = "ActiveState=inactive Result=success";
    assert_eq!(kind(&format!("{done} Type=oneshot")), Kind::Finished);
}

#[test]
fn a_clean_exit_is_a_finished_job_unless_something_shows_a_daemon() {
    let exited = |shown: &str| {
        unit(&format!(
            "{shown} ActiveState=inactive Result=success Type=simple ExecMainCode=1"
        ))
    };
    for name in ["shop", "price-import", "node-exporter"] {
        for (shown, expected) in [
            ("Restart=on-failure", (Kind::Finished, false)),
            ("Type=exec", (Kind::Finished, false)),
            ("Type=notify TriggeredBy=a.timer", (Kind::Finished, true)),
            ("TriggeredBy=a.path", (Kind::Finished, true)),
            ("TriggeredBy=a.socket", (Kind::Stopped, true)),
            ("Type=forking", (Kind::Stopped, true)),
            ("Restart=always", (Kind::Stopped, true)),
            ("ExecMainCode=0", (Kind::Stopped, true)),
            ("ExecMainCode=2 ExecMainStatus=15", (Kind::Stopped, true)),
        ] {
            let cause = classify(&exited(&format!("Id={name}.service {shown}")));
            assert_eq!((cause.kind, cause.is_confirmed), expected, "{name} {shown}");
        }
    }
    let [mut declared, mut listening] = ["Restart=no"; 2].map(exited);
    declared.is_declared_daemon = true;
    listening.port = Some(Port::default());
    assert_eq!(classify(&declared).kind, Kind::Stopped);
    assert_eq!(classify(&listening).kind, Kind::Stopped);
    listening.may_be_job = true;
    assert_eq!(classify(&listening).kind, Kind::Finished);
    let mut unloaded = exited("ExecMainCode=0");
    unloaded.unit.as_mut().unwrap().history.ends = vec![(now(), false)];
    assert_eq!(classify(&unloaded).kind, Kind::Finished);
}

#[test]
fn a_logged_cause_ends_when_the_host_contradicts_it() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let refused = format!("Error: connect ECONNREFUSED {address}");
    let taken = format!("listen tcp {address}: bind: address already in use");
    let of = |line: &str| {
        let cause = with_log(unit(FAILED_START), &[(5, line)]);
        (cause.kind, cause.is_confirmed, cause.cleared)
    };
    assert_eq!(
        of(&refused),
        (Kind::Crashed, true, Some(Kind::DependencyDown))
    );
    assert_eq!(of(&taken), (Kind::PortInUse, true, None));
    let erroring = || failing(FailureKind::HttpStatus, Some(500));
    assert_eq!(with_log(erroring(), &[(9, &refused)]).kind, Kind::Erroring);
    assert_eq!(
        with_log(erroring(), &[(0, &refused)]).kind,
        Kind::DependencyDown,
        "it persists"
    );

    // Nothing can listen on port 0.
    assert_eq!(
        of("connect ECONNREFUSED 127.0.0.1:0"),
        (Kind::DependencyDown, true, None)
    );
    assert_eq!(
        of("connect ECONNREFUSED db.example:5432"),
        (Kind::DependencyDown, false, None)
    );
    let free = "listen tcp :0: bind: address already in use";
    assert_eq!(of(free), (Kind::Crashed, true, Some(Kind::PortInUse)));
}

#[test]
fn a_missing_file_is_the_cause_until_it_is_back() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("shop.ini");
    let line = format!("open {}: no such file or directory", path.display());
    let cause = with_log(unit(FAILED_START), &[(0, &line)]);
    assert_eq!((cause.kind, cause.is_confirmed), (Kind::MissingFile, true));
    assert_eq!(cause.path.as_deref(), path.to_str());
    std::fs::write(&path, "").unwrap();
    assert_eq!(
        with_log(unit(FAILED_START), &[(5, &line)]).kind,
        Kind::Crashed
    );
}

#[test]
fn a_database_is_not_blamed_for_its_clients_errors() {
    let mut database = unit(EXITED);
    database.service.is_backend = true;
    let log = [(1, "ERROR:  relation \"orders\" does not exist")];
    assert_eq!(with_log(database, &log).kind, Kind::Crashed);
}

#[test]
fn a_silent_service_is_hung_unless_it_works_or_waits() {
    let silent = || failing(FailureKind::Timeout, None);
    let kind = |log: &[(u64, &str)]| with_log(silent(), log).kind;
    assert_eq!(
        kind(&[(5, "order 1 paid"), (4, "order 2 paid")]),
        Kind::Hung
    );
    assert_eq!(
        kind(&[(1, "10:00:01 alive"), (0, "10:00:02 alive")]),
        Kind::Hung
    );
    assert_eq!(
        kind(&[(1, "order 1 paid"), (0, "order 2 paid")]),
        Kind::Busy
    );
    assert_eq!(
        kind(&[(20, "step 1 of 9"), (10, "step 2 of 9")]),
        Kind::Busy
    );
    assert_eq!(
        kind(&[(20, "step 2 of 9"), (10, "step 2 of 9")]),
        Kind::Hung
    );
    let mut overrun = silent();
    overrun.health.as_mut().unwrap().is_reachable = false;
    assert_eq!(
        with_log(overrun, &[(9, "step 1 of 9")]).kind,
        Kind::Busy,
        "its backlog is full"
    );
    let mut waiting = silent();
    waiting.blocked_by = Some(classify::dependency_down("10.0.0.7:5432"));
    assert_eq!(
        classify(&waiting).summary,
        "a dependency is unavailable: 10.0.0.7:5432"
    );
}

#[test]
fn a_database_without_a_health_check_is_judged_by_its_own_state() {
    let kind = |state, is_working| {
        let mut evidence = unit("ActiveState=active Result=success");
        (evidence.database, evidence.is_working) = (Some(state), is_working);
        evidence.service.pids = vec![7];
        classify(&evidence).kind
    };
    assert_eq!(kind(State::Timeout, false), Kind::Hung);
    assert_eq!(kind(State::Timeout, true), Kind::Busy);
    assert_eq!(kind(State::Refused, false), Kind::Unknown);
    assert_eq!(kind(State::Denied, false), Kind::None);
}

#[test]
fn a_refused_connection_is_judged_by_the_port_and_the_age() {
    let mut evidence = failing(FailureKind::Refused, None);
    assert_eq!(classify(&evidence).kind, Kind::Hung);
    evidence.port = Some(Port {
        is_listening: true,
        is_own: true,
        ..Port::default()
    });
    assert_eq!(classify(&evidence).kind, Kind::Unreachable);
    evidence.service.age = Some(Duration::from_secs(1));
    assert_eq!(classify(&evidence).kind, Kind::Starting);
}

#[test]
fn a_process_that_has_not_worked_yet_is_starting_unless_it_responds_with_errors() {
    for (failure, status, while_allowed, afterwards) in [
        (FailureKind::Refused, None, Kind::Starting, Kind::Hung),
        (FailureKind::Timeout, None, Kind::Starting, Kind::Hung),
        (FailureKind::Reset, None, Kind::Starting, Kind::Hung),
        (
            FailureKind::HttpStatus,
            Some(503),
            Kind::Starting,
            Kind::Erroring,
        ),
        (
            FailureKind::HttpStatus,
            Some(500),
            Kind::Erroring,
            Kind::Erroring,
        ),
    ] {
        let mut evidence = failing(failure, status);
        assert_eq!(classify(&evidence).kind, afterwards);
        evidence.start_allowance = Some(Duration::from_secs(90));
        assert_eq!(classify(&evidence).kind, while_allowed);
    }
}

#[test]
fn only_a_503_that_nginx_sends_by_itself_is_a_maintenance_page() {
    for (product, status, answers_itself, expected) in [
        ("nginx", 503, true, Kind::Maintenance),
        ("nginx", 503, false, Kind::DependencyDown),
        ("nginx", 504, true, Kind::DependencyDown),
        ("haproxy", 503, true, Kind::DependencyDown),
    ] {
        let mut evidence = failing(FailureKind::RequestsFail, Some(status));
        evidence.service.is_proxy = true;
        evidence.service.product = product.into();
        evidence.answers_itself = answers_itself;
        assert_eq!(classify(&evidence).kind, expected);
    }
}

#[test]
fn only_a_server_error_of_the_service_itself_is_erroring() {
    let kind = |status, is_proxy| {
        let mut evidence = failing(FailureKind::HttpStatus, Some(status));
        evidence.service.is_proxy = is_proxy;
        classify(&evidence).kind
    };
    assert_eq!(
        [kind(500, false), kind(404, false)],
        [Kind::Erroring, Kind::Unknown]
    );
    assert_eq!(
        [kind(502, true), kind(500, true)],
        [Kind::DependencyDown, Kind::Unknown]
    );
}

#[test]
fn a_port_is_taken_unless_its_holder_forwards_to_the_service() {
    let kind = |name: &str| {
        let holder = Holder {
            pid: 7,
            name: name.into(),
            unit: None,
        };
        let port = Port {
            holder: Some(holder),
            ..Port::default()
        };
        let mut evidence = unit(KILLED);
        (evidence.port, evidence.owns_port) = (Some(port), true);
        classify(&evidence).kind
    };
    assert_eq!(
        [kind("python3"), kind("haproxy")],
        [Kind::PortInUse, Kind::Crashed]
    );
}

#[tokio::test]
async fn a_real_service_is_classified_by_its_response_and_its_log_directory() {
    let directory = tempfile::tempdir().unwrap();
    let cause = async |status, body| {
        let settings =
            json!({"health_url": serve(status, body).await, "log_dir": directory.path()});
        read(&facts(settings)).await.unwrap().unwrap()
    };
    assert_eq!(cause(200, "").await.kind, Kind::None);
    assert_eq!(cause(500, "oops").await.kind, Kind::Erroring);
    assert_eq!(
        cause(503, "HTTP Error 502: Bad Gateway").await.kind,
        Kind::DependencyDown
    );
    let line =
        "ERROR GET /health failed: ERROR 145 (HY000): Table './shop/visits' is marked as crashed\n";
    std::fs::write(directory.path().join("shop.log"), line).unwrap();
    assert_eq!(cause(500, "").await.summary, "data is damaged: shop.visits");
}
