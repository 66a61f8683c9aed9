//! Health checks against real sockets and processes.

use hale_model::{EventSource, Timestamp};
use hale_telemetry::config::HealthConfig;
use hale_telemetry::sensors::{Found, Sensor};
use hale_telemetry::sources::health::sensor::Health;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::thread::JoinHandle;
use std::time::Duration;

fn health(json: &str) -> Health {
    health_each(Duration::from_secs(1), json)
}

fn health_each(interval: Duration, json: &str) -> Health {
    let configs: Vec<HealthConfig> = serde_json::from_str(json).unwrap();
    Health::new(&configs, interval).unwrap()
}

async fn read(health: &mut Health) -> Found {
    health.read(Timestamp::from_secs(1)).await
}

fn up(found: &Found, check: &str) -> Option<f64> {
    let series = format!("health.up{{check=\"{check}\"}}");
    crate::value_of(&found.samples, &series)
}

/// Serves one of `responses` per connection, and then exits.
fn server(responses: Vec<&'static [u8]>) -> (u16, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let serve = move || {
        for response in responses {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 512];
            let n = stream.read(&mut request).unwrap();
            assert!(request[..n].starts_with(b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1:"));
            stream.write_all(response).unwrap();
        }
    };
    (port, std::thread::spawn(serve))
}

#[tokio::test]
async fn an_http_check_tests_the_status_and_reports_the_second_failure() {
    let (port, server) = server(vec![
        b"HTTP/1.1 200 OK\r\n\r\n",
        b"HTTP/1.1 503 Service Unavailable\r\n\r\n",
        b"garbage\r\n",
    ]);
    let mut health = health(&format!(
        r#"[{{"service": "shop", "http": "http://127.0.0.1:{port}/healthz"}}]"#
    ));
    let found = read(&mut health).await;
    assert_eq!(
        (up(&found, "shop-http"), found.events.len()),
        (Some(1.0), 0)
    );
    let found = read(&mut health).await;
    assert_eq!(
        (up(&found, "shop-http"), found.events.len()),
        (Some(0.0), 0)
    );
    let found = read(&mut health).await;
    assert_eq!(found.events.len(), 1);
    let event = &found.events[0];
    assert_eq!(
        event.message,
        "health check shop-http of shop fails: it does not answer in HTTP"
    );
    assert_eq!(event.check_against_kind(), Ok(()));
    assert_eq!(event.fields["cause"], "not_http");
    assert_eq!(
        (event.source, event.service.as_ref().unwrap().as_str()),
        (EventSource::Health, "shop")
    );
    server.join().unwrap();
    let found = read(&mut health).await;
    assert!(found.events[0].message.ends_with("connection refused"));
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(found.events[0].fields["cause"], "refused");
}

#[tokio::test]
async fn a_hung_service_is_down_and_does_not_block_other_checks() {
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = hung.local_addr().unwrap().port();
    let mut health = health(&format!(
        r#"[{{"service": "hung", "http": "http://127.0.0.1:{port}/", "timeout": "200ms", "failures": 1}},
            {{"service": "fine", "tcp": "127.0.0.1:{port}"}}]"#
    ));
    let found = read(&mut health).await;
    assert_eq!(
        (up(&found, "hung-http"), up(&found, "fine-tcp")),
        (Some(0.0), Some(1.0))
    );
    assert_eq!(
        found.events[0].message,
        "health check hung-http of hung fails: no answer within 200ms"
    );
    assert_eq!(found.events[0].check_against_kind(), Ok(()));
    assert_eq!(found.events[0].fields["cause"], "timeout");
}

#[tokio::test]
async fn one_timeout_is_confirmed_by_a_second_request_however_long_it_took() {
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = hung.local_addr().unwrap().port();
    let json = format!(
        r#"[{{"service": "hung", "http": "http://127.0.0.1:{port}/", "timeout": "200ms"}}]"#
    );
    let mut health = health_each(Duration::from_millis(100), &json);
    let first = read(&mut health).await;
    assert!(first.events.is_empty() && first.is_unconfirmed);
    assert_eq!(read(&mut health).await.events.len(), 1);
}

#[tokio::test]
async fn sockets_and_processes_are_checked() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    let _listener = UnixListener::bind(at("sock")).unwrap();
    let mut child = std::process::Command::new("sleep")
        .arg("60")
        .spawn()
        .unwrap();
    std::fs::write(at("live.pid"), format!("{}\n", child.id())).unwrap();
    std::fs::write(at("bad.pid"), "nonsense").unwrap();
    let mut health = health(&format!(
        r#"[{{"service": "a", "unix": "{0}/sock"}},
            {{"service": "b", "pid_file": "{0}/live.pid", "failures": 1}},
            {{"service": "c", "pid_file": "{0}/bad.pid", "failures": 1}},
            {{"service": "d", "pid_file": "{0}/none.pid", "failures": 1}}]"#,
        directory.path().display()
    ));
    let found = read(&mut health).await;
    assert_eq!(
        ["a-unix", "b-pid", "c-pid", "d-pid"].map(|c| up(&found, c)),
        [Some(1.0), Some(1.0), Some(0.0), Some(0.0)]
    );
    child.kill().unwrap();
    // The process is a zombie until it is reaped.
    let why = |found: &Found| {
        found
            .events
            .iter()
            .find(|e| e.origin == "b-pid")
            .map(|e| e.message.clone())
    };
    let mut tries = 0;
    let message = loop {
        if let Some(message) = why(&read(&mut health).await) {
            break message;
        }
        tries += 1;
        assert!(tries < 1_000, "a killed process is still alive");
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    assert!(message.ends_with("its process is a zombie"), "{message}");
    child.wait().unwrap();
    let message = why(&read(&mut health).await).unwrap();
    assert!(message.ends_with("its process is gone"), "{message}");
}

#[tokio::test]
async fn a_check_with_an_interval_skips_cycles() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut health = health(&format!(
        r#"[{{"service": "often", "tcp": "{address}"}}, {{"service": "seldom", "tcp": "{address}", "interval": "1h"}}]"#
    ));
    let first = read(&mut health).await;
    assert_eq!(up(&first, "often-tcp"), Some(1.0));
    assert_eq!(up(&first, "seldom-tcp"), Some(1.0));
    let second = read(&mut health).await;
    assert_eq!(up(&second, "often-tcp"), Some(1.0));
    assert_eq!(up(&second, "seldom-tcp"), None);
}

#[tokio::test]
async fn a_check_runs_while_the_thread_of_its_caller_is_busy() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut health = health(&format!(
        r#"[{{"service": "shop", "http": "http://{address}/"}}]"#
    ));
    let (accepted, connection) = std::sync::mpsc::channel();
    std::thread::spawn(move || accepted.send(listener.accept().is_ok()));
    let blocks = async { connection.recv_timeout(Duration::from_secs(30)) };
    let (_, has_connected) = tokio::join!(biased; read(&mut health), blocks);
    assert_eq!(has_connected, Ok(true));
}
