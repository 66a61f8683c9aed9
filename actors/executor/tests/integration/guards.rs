//! The guards, on real processes and a real PostgreSQL.

use crate::support::{command, step};
use crate::world::{World, incident, logged_steps, playbook};
use hale_executor::ExecutorConfig;
use hale_harness::Cluster;
use hale_host::{Clients, Runner};
use hale_model::ledger::ApprovalState;
use hale_model::{Route, ServiceName};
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
