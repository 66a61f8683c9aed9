//! The guards, on real processes and a real PostgreSQL.

use crate::support::{command, step};
use crate::world::{World, incident, logged_steps, playbook};
use hale_executor::ExecutorConfig;
use hale_harness::Cluster;
use hale_host::{Clients, Runner};
use hale_model::ledger::ApprovalState;
use hale_model::{Route, ServiceName};
use hale_snapshots::known_good::Store;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

/// Runs a command for the service `shop` to its end. With a `reason`, the run must first request
/// approval for that reason and change nothing.
async fn run(settings: Value, argv: &[&str], reason: Option<&str>) {
    let notes = tempfile::NamedTempFile::new().unwrap();
    let has_run = |name: &str| logged_steps(notes.path()).contains(&name.to_owned());
    let mut playbook = playbook("repair", notes.path());
    playbook.steps[1] = step("second", command(argv));
    let shop = (
        ServiceName::new("shop").unwrap(),
        serde_json::from_value(settings).unwrap(),
    );
    let config = ExecutorConfig {
        services: [shop].into(),
        ..ExecutorConfig::default()
    };
    let world = World::with(Default::default(), vec![playbook], config).await;
    world.decide(&incident(1), Route::Execute, "repair").await;
    if let Some(reason) = reason {
        let request = world.pending_request().await;
        assert!(request.rationale.contains(reason), "{}", request.rationale);
        assert!(!has_run("first"));
        world.answer(&request, ApprovalState::Approved);
    }
    crate::support::until("the run is verified", || has_run("verify")).await;
}

#[tokio::test]
async fn an_unreadable_state_needs_approval_and_an_absent_one_does_not() {
    for (error, reason) in [
        ("permission denied", Some("could not check whether")),
        ("No such container", None),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mock = directory.path().join("docker");
        let script = format!("#!/bin/sh\necho {error} >&2\n[ $1 = start ]\n");
        std::fs::write(&mock, script).unwrap();
        std::fs::set_permissions(&mock, PermissionsExt::from_mode(0o755)).unwrap();
        run(
            json!({}),
            &[mock.to_str().unwrap(), "start", "shop"],
            reason,
        )
        .await;
    }
}

#[tokio::test]
async fn a_closed_port_needs_approval_unless_its_timeout_has_passed() {
    for (timeout, reason) in [(None, Some("does not listen on port")), (Some("1s"), None)] {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let mut service = std::process::Command::new("sleep")
            .arg("120")
            .spawn()
            .unwrap();
        let (pid, directory) = (service.id().to_string(), tempfile::tempdir().unwrap());
        let pid_file = directory.path().join("pid");
        std::fs::write(&pid_file, &pid).unwrap();
        let checks = json!([{"tcp": closed.local_addr().unwrap()}]);
        let settings =
            json!({"pid_file": pid_file, "health_checks": checks, "reopen_timeout": timeout});
        run(settings, &["kill", &pid], reason).await;
        assert!(!service.wait().unwrap().success());
    }
}

#[tokio::test]
async fn a_lock_is_found_on_an_unconfigured_server_and_a_denied_login_is_unknown() {
    let Some(cluster) = Cluster::with_settings("a_lock_is_found", "-c max_prepared_transactions=1")
    else {
        return;
    };
    let (url, clients) = (cluster.url("postgres"), Clients::default());
    let connect = async || {
        let (client, driver) = tokio_postgres::connect(&url, tokio_postgres::NoTls)
            .await
            .unwrap();
        tokio::spawn(driver);
        client
    };
    let own = || async { Ok(vec![std::process::id() as i32]) };
    let lock = || clients.postgres.blocking_lock(own, Runner::inherited());
    let (admin, reader) = (connect().await, connect().await);
    let execute = async |sql| admin.batch_execute(sql).await.unwrap();

    execute("CREATE TABLE t (); ALTER ROLE postgres NOLOGIN").await;
    assert_eq!(lock().await, Ok(None), "idle sessions need no login");
    execute("ALTER ROLE postgres LOGIN").await;
    execute("BEGIN; LOCK t").await;
    tokio::spawn(async move { reader.batch_execute("TABLE t").await });
    let waiting = "SELECT 1 FROM pg_locks WHERE NOT granted";
    while admin.execute(waiting, &[]).await.unwrap() == 0 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(lock().await, Ok(None), "a restart releases its own lock");
    execute("PREPARE TRANSACTION 'migration'").await;
    assert!(lock().await.unwrap().unwrap().contains("prepared"));
    execute("ALTER ROLE postgres NOLOGIN").await;
    let error = lock().await.unwrap_err().to_string();
    assert!(error.contains("could not be queried"), "{error}");
}

/// Returns a snapshot with a volume that is not mounted.
fn with_lost_volume() -> Value {
    let mount = json!({"point": "/no/volume", "source": "/dev/sdb1", "filesystem": "ext4"});
    let attributes = json!({"uid": 0, "gid": 0, "mode": 0o755});
    json!({"places": {"/no/volume/db": {
        "purpose": "data", "is_directory": true, "attributes": attributes, "mount": mount,
    }}})
}

fn with_role(is_primary: bool, replicas: &[&str]) -> Value {
    json!({"role": {"is_primary": is_primary, "replicas": replicas, "persists": true}})
}

/// A host with the services `shop` and `db`, and a playbook for `shop` that runs a command.
struct Snapshots {
    world: World,
    store: Store,
    notes: tempfile::NamedTempFile,
}

impl Snapshots {
    async fn new(argv: &[&str], store: Store) -> Self {
        let notes = tempfile::NamedTempFile::new().unwrap();
        let mut playbook = playbook("repair", notes.path());
        playbook.steps = vec![step("act", command(argv))];
        playbook.rollback.clear();
        playbook.pre_execution_checks.clear();
        let settings = json!({"shop": {"keep_running": true}, "db": {}});
        let config = ExecutorConfig {
            services: serde_json::from_value(settings).unwrap(),
            known_good: store.clone(),
            ..ExecutorConfig::default()
        };
        let world = World::with(Default::default(), vec![playbook], config).await;
        Self {
            world,
            store,
            notes,
        }
    }

    fn save(&self, service: &str, snapshot: Value) {
        let (service, snapshot) = (ServiceName::new(service), serde_json::from_value(snapshot));
        self.store
            .save(&service.unwrap(), snapshot.unwrap())
            .unwrap();
    }

    async fn approve(&self, reason: &str) {
        let request = self.world.pending_request().await;
        assert!(request.rationale.contains(reason), "{}", request.rationale);
        self.world.answer(&request, ApprovalState::Approved);
    }

    async fn wait_for_the_run(&self) {
        let has_run = || logged_steps(self.notes.path()).contains(&"verify".to_owned());
        crate::support::until("the run is verified", has_run).await;
    }
}

/// The guards read the wrapped command, which `true` ignores.
const START: &[&str] = &["env", "true", "pg_ctl", "start"];
const CREATE: &[&str] = &["env", "true", "mkdir", "/no/volume/db"];

#[tokio::test]
async fn only_a_lost_volume_or_a_primary_with_replicas_holds_a_run() {
    let (lost, primary) = (Some("is not mounted"), Some("second primary"));
    for (service, snapshot, argv, route, reason) in [
        ("shop", with_lost_volume(), START, Route::Execute, lost),
        ("shop", with_lost_volume(), START, Route::Ask, lost),
        ("db", with_lost_volume(), CREATE, Route::Execute, lost),
        ("db", with_lost_volume(), START, Route::Execute, None),
        (
            "shop",
            with_role(true, &["b"]),
            START,
            Route::Execute,
            primary,
        ),
        (
            "shop",
            with_role(true, &["b"]),
            CREATE,
            Route::Execute,
            None,
        ),
        ("shop", with_role(true, &[]), START, Route::Execute, None),
        (
            "shop",
            with_role(false, &["b"]),
            START,
            Route::Execute,
            None,
        ),
    ] {
        let host = Snapshots::new(argv, Store::default()).await;
        host.save(service, snapshot);
        host.world.decide(&incident(1), route, "repair").await;
        if let Some(reason) = reason {
            host.approve(reason).await;
        }
        host.wait_for_the_run().await;
    }
}

#[tokio::test]
async fn an_assessment_names_every_hazard_without_a_run() {
    let host = Snapshots::new(START, Store::default()).await;
    let mut snapshot = with_lost_volume();
    snapshot["role"] = with_role(true, &["b"])["role"].clone();
    host.save("shop", snapshot);

    let decision = host
        .world
        .assess(&incident(1), Route::Execute, "repair")
        .await;
    assert_eq!(decision.route, Route::Ask);
    assert_eq!(decision.guard_gates, ["mount_gone", "former_primary"]);
    assert_eq!(host.world.backend.lock().unwrap().intents, 0);
}

#[tokio::test]
async fn a_hazard_that_arises_after_the_assessment_stops_the_run() {
    let host = Snapshots::new(START, Store::default()).await;
    let decision = host
        .world
        .assess(&incident(1), Route::Execute, "repair")
        .await;
    assert_eq!(decision.route, Route::Execute);

    host.save("shop", with_lost_volume());
    host.world.publish(&incident(1), decision).await;
    let report = host.world.finished(1).await.remove(0).report;
    assert!(report.continues_as_approval() && report.execution_log.is_empty());
    host.world.pending_request().await;

    // The assessment sees this objection itself, so it also sees its end.
    host.save("shop", json!({}));
    host.world
        .decide(&incident(1), Route::Execute, "repair")
        .await;
    host.wait_for_the_run().await;
}

#[tokio::test]
async fn a_run_that_a_guard_stopped_midway_is_not_started_again() {
    let notes = tempfile::NamedTempFile::new().unwrap();
    let mut playbook = playbook("repair", notes.path());
    playbook.pre_execution_checks.clear();
    playbook.steps[1].reverses = Some("it was paused".into());
    playbook.steps[1].when = Some(hale_playbooks::Expr::parse("has(steps.first)").unwrap());
    let world = World::start(vec![playbook]).await;
    world.decide(&incident(1), Route::Execute, "repair").await;
    world.pending_request().await;

    let review = world.assess(&incident(1), Route::Execute, "repair").await;
    assert_eq!(review.route, Route::Ask);
    assert_eq!(logged_steps(notes.path()), ["first"]);
}

#[tokio::test]
async fn an_approval_does_not_cover_a_hazard_that_arose_after_its_request() {
    let host = Snapshots::new(START, Store::default()).await;
    host.world.decide(&incident(1), Route::Ask, "repair").await;
    let request = host.world.pending_request().await;
    host.save("shop", with_lost_volume());
    host.world.answer(&request, ApprovalState::Approved);
    host.approve("/no/volume (/dev/sdb1) is not mounted").await;
    host.wait_for_the_run().await;
}

#[tokio::test]
async fn a_start_needs_approval_if_the_snapshot_is_damaged() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Store::open(directory.path().to_owned());
    let shop = ServiceName::new("shop").unwrap();
    open().save(&shop, Default::default()).unwrap();
    let entries = |of: &std::path::Path| of.read_dir().unwrap().map(|e| e.unwrap().path());
    for file in entries(directory.path()).flat_map(|service| entries(&service)) {
        if file.is_file() {
            std::fs::write(file, "{").unwrap();
        }
    }
    let host = Snapshots::new(START, open()).await;
    host.world
        .decide(&incident(1), Route::Execute, "repair")
        .await;
    host.approve("could not check whether the run starts").await;
    host.wait_for_the_run().await;
}
