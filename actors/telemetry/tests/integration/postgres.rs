//! The PostgreSQL sensor on a real server: what it counts, and what it reports when all connection
//! slots are taken and when the server is gone.

use hale_harness::Cluster;
use hale_model::{ConfigDuration, EventSource, Level, ServiceName, Timestamp};
use hale_telemetry::config::{PostgresConfig, Secret};
use hale_telemetry::consumers::ConsumersQuery;
use hale_telemetry::sensors::{Evidence, Found, Sensor, top};
use hale_telemetry::sources::postgres::sensor::Postgres;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_postgres::{Client, NoTls};

fn sensor(cluster: &Cluster, user: &str, evidence: &Arc<Evidence>) -> Postgres {
    let config = PostgresConfig {
        url: Some(Secret::new(cluster.url(user))),
        ..PostgresConfig::default()
    };
    Postgres::new(config, Arc::clone(evidence))
}

async fn read(sensor: &mut Postgres) -> Found {
    sensor.read(Timestamp::from_secs(1)).await
}

fn value(found: &Found, name: &str) -> Option<f64> {
    let series = format!("database.{name}");
    crate::value_of(&found.samples, &series)
}

#[tokio::test]
async fn a_query_that_runs_for_longer_than_it_may_is_reported() {
    let Some(cluster) = Cluster::with_settings("a_query_that_runs_for_longer", "") else {
        return;
    };
    let config = PostgresConfig {
        url: Some(Secret::new(cluster.url("postgres"))),
        longest_query: Some(ConfigDuration::secs(1)),
        ..PostgresConfig::default()
    };
    let mut sensor = Postgres::new(config, Arc::default());
    let superuser = client(&cluster, "postgres").await.unwrap();
    superuser
        .batch_execute("CREATE ROLE app LOGIN")
        .await
        .unwrap();
    // A superuser's query has no time limit.
    tokio::spawn(async move { superuser.batch_execute("SELECT pg_sleep(60)").await });
    let app = client(&cluster, "app").await.unwrap();
    let began = Instant::now();
    tokio::spawn(async move { app.batch_execute("SELECT pg_sleep(60)").await });
    let event = loop {
        if let Some(event) = read(&mut sensor).await.events.pop() {
            break event;
        }
        assert!(
            began.elapsed() < Duration::from_secs(20),
            "nothing is reported"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert!(began.elapsed() >= Duration::from_secs(1));
    assert_eq!(
        event.message,
        "a query of application leaky has been running for 1 s, longer than the 1s it may take"
    );
    assert_eq!(event.check_against_kind(), Ok(()));
    assert_eq!(event.fields["application"], "leaky");
}

async fn client(cluster: &Cluster, user: &str) -> Result<Client, tokio_postgres::Error> {
    let url = format!("{}?application_name=leaky", cluster.url(user));
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Connects until the server refuses.
async fn leak(cluster: &Cluster, user: &str) -> Vec<Client> {
    let mut open = Vec::new();
    while let Ok(client) = client(cluster, user).await {
        open.push(client);
        assert!(open.len() < 500, "the server never refuses");
    }
    open
}

/// Reads until a value is as expected: the server notices ended sessions a little later.
async fn read_until(sensor: &mut Postgres, name: &str, fine: impl Fn(f64) -> bool) -> Found {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let found = read(sensor).await;
        if value(&found, name).is_some_and(&fine) {
            return found;
        }
        assert!(
            Instant::now() < deadline,
            "{name} is {:?}",
            value(&found, name)
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn sessions_locks_and_counters_of_a_real_server_are_reported() {
    let Some(cluster) =
        Cluster::with_settings("sessions_locks_and_counters", "-c max_connections=20")
    else {
        return;
    };
    let evidence = Arc::new(Evidence::default());
    let mut sensor = sensor(&cluster, "postgres", &evidence);
    let idle = client(&cluster, "postgres").await.unwrap();
    let holder = client(&cluster, "postgres").await.unwrap();
    idle.batch_execute("CREATE TABLE t (n int); INSERT INTO t VALUES (1)")
        .await
        .unwrap();
    holder
        .batch_execute("BEGIN; UPDATE t SET n = 2")
        .await
        .unwrap();
    let waiter = client(&cluster, "postgres").await.unwrap();
    let waiting = tokio::spawn(async move { waiter.batch_execute("UPDATE t SET n = 3").await });

    read_until(&mut sensor, "longest_lock_wait_seconds", |s| s > 0.5).await;
    let found = read_until(&mut sensor, "waiting_locks", |n| n == 1.0).await;
    for (name, want) in [
        ("up", 1.0),
        ("connections_refused", 0.0),
        ("connections_max", 17.0),
        ("connections_total", 4.0),
        ("connections_active", 1.0),
        ("connections_idle", 1.0),
        ("connections_idle_in_transaction", 1.0),
        ("connections_utilization", 4.0 / 17.0),
        ("replicas", 0.0),
        ("deadlocks", 0.0),
        ("archiver_failures", 0.0),
    ] {
        assert_eq!(value(&found, name), Some(want), "{name}");
    }
    assert!(value(&found, "longest_transaction_seconds").unwrap() > 0.0);
    assert!(value(&found, "wal_size_bytes").unwrap() >= f64::from(16 << 20));
    assert!(value(&found, "cache_hit_ratio").unwrap() > 0.1);
    assert!(found.events.is_empty());
    assert!(
        found
            .samples
            .iter()
            .all(|s| s.service == ServiceName::new("postgresql").ok())
    );

    holder.batch_execute("COMMIT").await.unwrap();
    waiting.await.unwrap().unwrap();
    let ask = |resource: &str| ConsumersQuery {
        resource: resource.into(),
        within: None,
        service: ServiceName::new("postgresql").ok(),
        limit: 1,
    };
    let holders = top::answer(Arc::clone(&evidence), ask("connections")).await;
    assert_eq!(holders[0].name, "leaky");
    let disk = top::answer(evidence, ask("disk")).await;
    assert!(
        disk[0].text.starts_with("WAL files 16.8 MB under pg_wal"),
        "{disk:?}"
    );
}

#[tokio::test]
async fn an_open_sensor_sees_why_others_are_refused_and_that_they_no_longer_are() {
    let Some(cluster) = Cluster::with_settings("an_open_sensor_sees_why", "-c max_connections=15")
    else {
        return;
    };
    let superuser = client(&cluster, "postgres").await.unwrap();
    superuser
        .batch_execute(
            "CREATE ROLE app LOGIN; CREATE ROLE watcher LOGIN; GRANT pg_monitor TO watcher",
        )
        .await
        .unwrap();
    drop(superuser);
    for watcher in ["watcher", "postgres"] {
        let mut sensor = sensor(&cluster, watcher, &Arc::default());
        assert_eq!(value(&read(&mut sensor).await, "up"), Some(1.0));
        let open = leak(&cluster, "app").await;
        let found = read_until(&mut sensor, "connections_utilization", |u| u == 1.0).await;
        assert_eq!(value(&found, "up"), Some(1.0));
        assert_eq!(value(&found, "connections_refused"), Some(1.0));
        assert_eq!(value(&found, "connections_total"), Some(12.0));
        assert_eq!(found.events.len(), 1);
        let event = &found.events[0];
        assert_eq!(
            (event.source, event.level),
            (EventSource::Sensor, Level::Critical)
        );
        if watcher == "watcher" {
            assert_eq!(
                event.message,
                "remaining connection slots are reserved for non-replication superuser connections"
            );
        } else {
            assert!(
                event.message.contains("newcomers are refused"),
                "{}",
                event.message
            );
        }
        drop(open);
        let found = read_until(&mut sensor, "connections_utilization", |u| u < 0.5).await;
        assert_eq!(
            (value(&found, "connections_refused"), found.events.len()),
            (Some(0.0), 0)
        );
    }
}

#[tokio::test]
async fn a_sensor_that_is_refused_itself_reports_the_servers_message() {
    let Some(cluster) = Cluster::with_settings("a_sensor_that_is_refused", "-c max_connections=10")
    else {
        return;
    };
    let evidence = Arc::new(Evidence::default());
    let mut sensor = sensor(&cluster, "postgres", &evidence);
    let open = leak(&cluster, "postgres").await;
    let found = read(&mut sensor).await;
    assert_eq!(value(&found, "up"), Some(0.0));
    assert_eq!(value(&found, "connections_refused"), Some(1.0));
    assert_eq!(value(&found, "connections_utilization"), Some(1.0));
    assert_eq!(found.events[0].message, "sorry, too many clients already");
    assert_eq!(
        found.events[0].kind,
        hale_model::EventKind::DatabaseConnectionsExhausted
    );
    drop(open);
    read_until(&mut sensor, "up", |up| up == 1.0).await;
}

#[tokio::test]
async fn an_ended_session_is_reopened_and_a_server_that_is_gone_is_reported() {
    let Some(cluster) = Cluster::with_settings("an_ended_session", "-c max_connections=10") else {
        return;
    };
    let mut sensor = sensor(&cluster, "postgres", &Arc::default());
    read(&mut sensor).await;
    let other = client(&cluster, "postgres").await.unwrap();
    other.batch_execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'hale'").await.unwrap();
    let found = read(&mut sensor).await;
    assert_eq!((value(&found, "up"), found.events.len()), (Some(1.0), 0));
    cluster.stop();
    let found = read(&mut sensor).await;
    assert_eq!(value(&found, "up"), Some(0.0));
    assert_eq!(value(&found, "connections_refused"), Some(0.0));
    assert!(
        found.events[0]
            .message
            .starts_with("the database can't be reached: "),
        "{:?}",
        found.events
    );
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(found.events[0].fields["cause"], "refused");
}

#[tokio::test]
async fn archiving_that_fails_is_reported() {
    let settings = "-c max_connections=10 -c archive_mode=on -c archive_command=false";
    let Some(cluster) = Cluster::with_settings("archiving_that_fails", settings) else {
        return;
    };
    let mut sensor = sensor(&cluster, "postgres", &Arc::default());
    let other = client(&cluster, "postgres").await.unwrap();
    other.batch_execute("CREATE TABLE t (n int)").await.unwrap();
    other.batch_execute("SELECT pg_switch_wal()").await.unwrap();
    let found = read_until(&mut sensor, "archiver_failures", |n| n >= 1.0).await;
    assert!(
        found.events[0].message.starts_with("archiving WAL fails: "),
        "{:?}",
        found.events
    );
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(
        found.events[0].template,
        "archiving WAL fails: <*> failures, last of file <*>"
    );
}

#[tokio::test]
async fn a_server_that_accepts_and_never_responds_is_reported() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = PostgresConfig {
        host: "127.0.0.1".into(),
        port: silent.local_addr().unwrap().port(),
        timeout: ConfigDuration(Duration::from_millis(200)),
        ..PostgresConfig::default()
    };
    let mut sensor = Postgres::new(config, Arc::default());
    let found = read(&mut sensor).await;
    assert_eq!(
        found.events[0].message,
        "the database did not answer within 200ms"
    );
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(found.events[0].fields["cause"], "timeout");
}
