//! Queries on a real PostgreSQL.

use crate::support::*;
use hale_executor::actions::{Level, Tools};
use hale_executor::{ActionResult, DatabaseConfig, ExecutorConfig};
use hale_harness::Cluster;
use hale_host::clients::postgres::{Databases, Instance};
use hale_host::clients::{Error, Refusal};
use hale_model::StepStatus;
use hale_playbooks::language::Action;
use hale_playbooks::steps::sql_query::SqlStep;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::time::{Duration, Instant};
use tokio_postgres::NoTls;

fn databases_for(cluster: &Cluster, user: &str) -> BTreeMap<String, DatabaseConfig> {
    let database = DatabaseConfig {
        peer_socket: None,
        url: cluster.url(user),
        password_secret: None,
        service: None,
    };
    [("main".to_owned(), database)].into()
}

fn tools_for(cluster: &Cluster) -> Tools {
    tools(ExecutorConfig {
        databases: databases_for(cluster, "postgres"),
        ..ExecutorConfig::default()
    })
}

fn sql(query: &str, bind: &[&str]) -> Action {
    Action::SqlQuery(SqlStep {
        database: None,
        query: query.into(),
        bind: bind.iter().map(|b| text(b)).collect(),
        expect_rows: None,
        writes: false,
        new_connection: false,
        as_owner: false,
        dbname: None,
        port: None,
        generates: false,
    })
}

fn writing(query: &str) -> Action {
    let mut action = sql(query, &[]);
    if let Action::SqlQuery(SqlStep { writes, .. }) = &mut action {
        *writes = true;
    }
    action
}

async fn with(tools: &Tools, params: Value, query: &str, bind: &[&str]) -> ActionResult {
    let mut env = env();
    env.insert("params".into(), params);
    act_in(tools, &context(), sql(query, bind), env).await
}

/// Waits until exactly `count` sessions are blocked on this wait event.
async fn until_waiting(observer: &Tools, event: &str, count: u64) {
    let query = format!("SELECT count(*) AS n FROM pg_stat_activity WHERE wait_event = '{event}'");
    let started = Instant::now();
    while first(&act(observer, sql(&query, &[])).await)["n"] != count {
        assert!(started.elapsed() < TIMEOUT, "expected {count} in {event}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn first(result: &ActionResult) -> &Value {
    assert_eq!(result.status, StepStatus::Success, "{result:?}");
    &result.result["rows"][0]
}

#[tokio::test]
async fn values_are_bound_typed_and_rows_come_back_as_json() {
    let Some(cluster) = Cluster::with_settings("values_are_bound", "") else {
        return;
    };
    let tools = tools_for(&cluster);
    let params =
        json!({"n": 41, "seconds": 3600.0, "text": "'; DROP TABLE x; --", "names": ["a", "b,c"]});
    let bind = [
        "${params.n}",
        "${params.seconds}",
        "${params.text}",
        "${params.names}",
    ];
    let query = "SELECT $1::int + 1 AS n, make_interval(secs => $2) AS i, $3 AS t, \
                 $4::text[] AS names, 12345.678::numeric AS d, (-3)::numeric AS m, 0.05::numeric AS s, \
                 100000000::numeric AS big, NULL::int AS nothing, '{\"a\": [1]}'::jsonb AS j, \
                 true AS b, '2026-02-12T11:26:00Z'::timestamptz AS at, \
                 pg_current_wal_lsn() IS NOT NULL AS l, 'idle'::name AS nm";
    let r = with(&tools, params, query, &bind).await;
    let expected = json!({
        "n": 42, "i": 3600.0, "t": "'; DROP TABLE x; --", "names": ["a", "b,c"], "d": 12345.678,
        "m": -3, "s": 0.05, "big": 100000000, "nothing": null, "j": {"a": [1]}, "b": true,
        "at": "2026-02-12T11:26:00.000Z", "l": true, "nm": "idle",
    });
    assert_eq!(first(&r), &expected);
    let r = with(&tools, json!({}), "SELECT $1::int", &[]).await;
    assert_failed(&r, "1 parameters, but 0 values");
    let r = with(
        &tools,
        json!({"n": "many"}),
        "SELECT $1::int",
        &["${params.n}"],
    )
    .await;
    assert_failed(&r, "integer");
}

#[tokio::test]
async fn a_query_is_read_only_by_default() {
    let Some(cluster) = Cluster::with_settings("what_does_not_say", "") else {
        return;
    };
    let tools = tools_for(&cluster);
    let r = act(&tools, sql("CREATE TABLE t (a int)", &[])).await;
    assert_failed(&r, "read-only");
    let r = act(
        &tools,
        writing("CREATE TABLE t AS SELECT generate_series(1, 5000) AS a"),
    )
    .await;
    assert_eq!(
        (r.status, number(&r, "affected")),
        (StepStatus::Success, 5000),
        "{r:?}"
    );
    let r = act(&tools, writing("VACUUM t")).await;
    assert_eq!(
        r.status,
        StepStatus::Success,
        "VACUUM must run outside a transaction: {r:?}"
    );
    // A failed write has no effect, and the connection remains usable.
    let r = act(&tools, writing("INSERT INTO t SELECT 1 / 0")).await;
    assert!(r.message.contains("division by zero"), "{}", r.message);
    let r = act(&tools, sql("SELECT * FROM t", &[])).await;
    assert_eq!(
        (
            number(&r, "row_count"),
            r.result["rows"].as_array().unwrap().len()
        ),
        (5000, 1000)
    );
    assert_eq!(r.result["cut"], true);
}

#[tokio::test]
async fn a_dropped_query_does_not_leak_its_transaction() {
    let Some(cluster) = Cluster::with_settings("a_query_that_was_dropped", "") else {
        return;
    };
    let tools = tools_for(&cluster);
    let context = context();
    let (_stopper, never) = stop();
    let observer = tools_for(&cluster);
    first(&act(&observer, sql("SELECT 1 FROM pg_advisory_lock(1)", &[])).await);
    let blocked = perform(sql("SELECT 1 FROM pg_advisory_lock(1)", &[]), env());
    tokio::select! {
        r = tools.perform(&context, blocked, never) => panic!("the query did not block: {r:?}"),
        () = until_waiting(&observer, "advisory", 1) => {}
    }
    let unlock = "SELECT pg_advisory_unlock(1), now()::text AS at";
    let unlocked = act(&observer, sql(unlock, &[])).await;
    // `now()` is the start of the current transaction.
    let query = "SELECT now() > $1::text::timestamptz AS is_new";
    let r = with(&tools, first(&unlocked).clone(), query, &["${params.at}"]).await;
    assert_eq!(first(&r)["is_new"], true);
}

#[tokio::test]
async fn a_timeout_or_stop_cancels_the_query_on_the_server() {
    let Some(cluster) = Cluster::with_settings("a_query_over_its_time", "") else {
        return;
    };
    let tools = tools_for(&cluster);
    let (context, action) = (context(), || sql("SELECT pg_sleep(300)", &[]));
    let mut short = perform(action(), env());
    short.timeout = Duration::from_millis(600);
    let (_stopper, never) = stop();
    let r = tools.perform(&context, short, never).await;
    assert!(r.message.contains("statement timeout"), "{}", r.message);
    let (stopper, signal) = stop();
    let end = async {
        until_waiting(&tools_for(&cluster), "PgSleep", 1).await;
        stopper.send(Level::AtOnce).unwrap();
    };
    let (r, ()) = tokio::join!(
        tools.perform(&context, perform(action(), env()), signal),
        end
    );
    assert_eq!(r.status, StepStatus::Interrupted);

    // PostgreSQL signals the process and then its group, so an immediate query may be cancelled too.
    until_waiting(&tools_for(&cluster), "PgSleep", 0).await;
    until_waiting(&tools, "PgSleep", 0).await;
}

#[tokio::test]
async fn the_standby_connection_works_when_new_ones_are_refused() {
    let settings = "-c max_connections=8 -c superuser_reserved_connections=0";
    let Some(cluster) = Cluster::with_settings("the_held_connection", settings) else {
        return;
    };
    let tools = tools_for(&cluster);
    first(&act(&tools, sql("SELECT 1", &[])).await);
    let mut leaked = vec![];
    while let Ok((client, connection)) =
        tokio_postgres::connect(&cluster.url("postgres"), NoTls).await
    {
        tokio::spawn(connection);
        leaked.push(client);
        assert!(leaked.len() < 20);
    }
    let new = |query: &str| {
        let mut action = sql(query, &[]);
        if let Action::SqlQuery(SqlStep { new_connection, .. }) = &mut action {
            *new_connection = true;
        }
        action
    };
    let r = act(&tools, new("SELECT 1")).await;
    assert_failed(&r, "too many clients");
    let query = "SELECT count(pg_terminate_backend(pid)) AS ended FROM pg_stat_activity \
                 WHERE state = 'idle' AND application_name NOT LIKE 'hale%'";
    let r = act(&tools, writing(query)).await;
    assert_eq!(first(&r)["ended"], leaked.len());
    let started = Instant::now();
    while act(&tools, new("SELECT 1")).await.status != StepStatus::Success {
        assert!(
            started.elapsed() < TIMEOUT,
            "new connections are still refused"
        );
    }
}

#[tokio::test]
async fn a_server_that_is_gone_or_not_configured_is_a_clear_error() {
    let Some(cluster) = Cluster::with_settings("a_server_that_is_gone", "") else {
        return;
    };
    let tools = tools_for(&cluster);
    first(&act(&tools, sql("SELECT 1", &[])).await);
    let mut other = sql("SELECT 1", &[]);
    if let Action::SqlQuery(SqlStep { database, .. }) = &mut other {
        *database = Some(text("other"));
    }
    let r = act(&tools, other).await;
    assert_failed(&r, "executor.databases.other");
    cluster.stop();
    let r = act(&tools, sql("SELECT 1", &[])).await;
    assert!(r.message.contains("failed to connect"), "{}", r.message);
}

#[tokio::test]
async fn the_standby_connection_does_not_block_a_shutdown() {
    let Some(cluster) = Cluster::with_settings("a_server_that_shuts_down", "") else {
        return;
    };
    let databases = Databases::new(
        databases_for(&cluster, "postgres"),
        lookups().client_secrets(),
    );
    assert_eq!(databases.stay_connected().await, []);
    cluster.request_smart_shutdown();
    assert!(cluster.is_running(), "the server waits for its client");
    for _ in 0..50 {
        databases.stay_connected().await;
        if !cluster.is_running() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("the standby connection blocks the shutdown");
}

#[tokio::test]
async fn the_standby_connection_does_not_repeat_a_denied_login() {
    let Some(cluster) = Cluster::with_settings("the_standby_connection_does_not_repeat", "") else {
        return;
    };
    let databases = Databases::new(databases_for(&cluster, "late"), lookups().client_secrets());
    let denied = databases.stay_connected().await;
    assert!(denied[0].1.contains("does not exist"), "{denied:?}");
    let admin = tokio_postgres::connect(&cluster.url("postgres"), NoTls).await;
    let (admin, connection) = admin.unwrap();
    tokio::spawn(connection);
    admin.batch_execute("CREATE USER late").await.unwrap();
    assert_eq!(databases.stay_connected().await, denied);
}

/// Starts a server whose socket admits only the account `postgres`.
fn with_peer_authentication(test: &str) -> Option<Cluster> {
    let rules = hale_harness::Scratch::new();
    let file = rules.write(
        "hba",
        "local all all peer\nhost all all 127.0.0.1/32 trust\n",
    );
    if file.metadata().unwrap().uid() != 0 {
        hale_harness::skipped(test, "it needs root");
        return None;
    }
    Cluster::with_settings(test, &format!("-c hba_file={}", file.display()))
}

#[tokio::test]
async fn the_owner_runs_generated_statements_in_any_database_of_its_own_server() {
    let Some(cluster) = with_peer_authentication("the_owner_runs") else {
        return;
    };
    cluster.sql("CREATE DATABASE shop");
    let tools = tools(ExecutorConfig::default());
    let run = async |service: Value, statement: &str, writes: bool| {
        let mut action = sql("SELECT format($1, 'a;b') AS statement", &[statement]);
        if let Action::SqlQuery(step) = &mut action {
            (step.as_owner, step.generates, step.writes) = (true, true, writes);
            step.dbname = Some(text("shop"));
        }
        let mut env = env();
        env.insert("service".into(), service);
        act_in(&tools, &context(), action, env).await
    };
    let (port, socket) = (cluster.port, cluster.socket());
    let create = "CREATE TABLE public.%I AS SELECT current_database() AS name";
    let refused = run(json!({ "port": port }), create, false).await;
    assert!(refused.message.contains("read-only"), "{refused:?}");
    first(&run(json!({ "port": port }), create, true).await);
    first(&run(json!({ "port": port }), "VACUUM public.%I", true).await);
    let options = json!(["-h", socket.parent(), format!("--port={port}")]);
    let read = run(json!({ "psql_connect": options }), "TABLE public.%I", false).await;
    assert_eq!(first(&read)["name"], "shop");
    // Peer authentication rejects this role, so these statements go through TCP.
    cluster.sql("CREATE USER admin SUPERUSER");
    let tcp = json!({ "psql_connect": ["-w", "-h", "127.0.0.1", format!("-p{port}"), "-Uadmin"] });
    let select = r"SELECT user, name, '\! :a''b' AS text FROM public.%I";
    let read = run(tcp.clone(), select, false).await;
    assert_eq!(first(&read)["user"], "admin");
    assert_eq!(first(&read)["name"], "shop");
    assert_eq!(first(&read)["text"], r"\! :a'b");
    let refused = run(tcp.clone(), "DROP TABLE public.%I", false).await;
    assert!(refused.message.contains("read-only"), "{refused:?}");
    first(&run(tcp, "VACUUM public.%I", true).await);
    let other = json!({ "port": port, "user": "daemon" });
    let refused = run(other, "SELECT 1", false).await;
    assert!(refused.message.contains("no Unix socket"), "{refused:?}");
}

#[tokio::test]
async fn an_instance_is_found_by_its_process_but_not_through_a_foreign_link() {
    let Some(cluster) = with_peer_authentication("an_instance_is_found") else {
        return;
    };
    let read = async |instance: &Instance| instance.read("SELECT user", vec![], TIMEOUT).await;
    let session = cluster.session("postgres", "shop").unwrap();
    let instance = Instance::of_process(session.pid as i32).unwrap();
    assert_eq!(read(&instance).await.unwrap()[0]["user"], "postgres");
    let home = hale_harness::Scratch::new();
    let link = home.path(".s.PGSQL.1");
    symlink(cluster.socket(), &link).unwrap();
    for path in [home.dir(), &link] {
        lchown(path, Some(1), None).unwrap();
    }
    let linked = read(&Instance::at(link)).await;
    assert!(matches!(linked, Err(Error::Connect(Refusal::Unknown, _))));
    cluster.stop();
    let stopped = read(&instance).await;
    assert!(matches!(stopped, Err(Error::Connect(Refusal::Down, _))));
}
