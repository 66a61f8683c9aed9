//! The Redis sensor on a real server.

use hale_model::Timestamp;
use hale_telemetry::config::{RedisConfig, Secret};
use hale_telemetry::sensors::{Found, Sensor};
use hale_telemetry::sources::redis::sensor::Redis;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

fn value(found: &Found, name: &str) -> Option<f64> {
    let series = format!("redis.{name}{{instance=\"cache\"}}");
    crate::value_of(&found.samples, &series)
}

#[tokio::test]
async fn memory_and_clients_of_a_real_server_and_its_outage_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let server = Command::new("redis-server")
        .args([
            "--port",
            &port.to_string(),
            "--bind",
            "127.0.0.1",
            "--save",
            "",
        ])
        .args(["--requirepass", "opensesame", "--maxmemory", "100mb"])
        .args(["--replicaof", "127.0.0.1", "1"])
        .current_dir(directory.path())
        .stdout(Stdio::null())
        .spawn();
    let Ok(mut server) = server else {
        hale_hostile::skipped("redis-server is not installed");
        return;
    };
    let password_file = directory.path().join("password");
    std::fs::write(&password_file, "opensesame\n").unwrap();
    let config = RedisConfig {
        name: Some("cache".into()),
        address: Secret::new(format!("127.0.0.1:{port}")),
        password_file: Some(password_file),
        ..RedisConfig::default()
    };
    let mut redis = Redis::new(config.clone());
    let deadline = Instant::now() + Duration::from_secs(20);
    let found = loop {
        let found = redis.read(Timestamp::from_secs(1)).await;
        if value(&found, "up") == Some(1.0) {
            break found;
        }
        assert!(Instant::now() < deadline, "{:?}", found.events);
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(
        value(&found, "max_memory_bytes"),
        Some(100.0 * 1024.0 * 1024.0)
    );
    assert!(value(&found, "used_memory_bytes") > Some(100_000.0));
    assert_eq!(value(&found, "connected_clients"), Some(1.0));
    assert_eq!(value(&found, "evicted_keys"), Some(0.0));

    // A missing master is reported once the outage has lasted.
    assert_eq!(value(&found, "master_link_up"), Some(1.0));
    let later = redis.read(Timestamp::from_secs(10)).await;
    assert_eq!(value(&later, "master_link_up"), Some(0.0));
    assert!(later.events[0].message.contains("master_link_status:down"));
    assert_eq!(later.events[0].check_against_kind(), Ok(()));

    let mut anonymous = Redis::new(RedisConfig {
        password_file: None,
        ..config
    });
    let refused = anonymous.read(Timestamp::from_secs(1)).await;
    let cause = &refused.status[0].detail;
    assert!(cause.contains("NOAUTH") && cause.contains("password_file"));
    assert_eq!(refused.events, [], "a missing password is no outage");

    server.kill().unwrap();
    server.wait().unwrap();
    let found = redis.read(Timestamp::from_secs(2)).await;
    assert_eq!(value(&found, "up"), Some(0.0));
    assert!(found.events[0].message.starts_with("redis can't be read: "));
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(found.events[0].fields["cause"], "refused");
}
