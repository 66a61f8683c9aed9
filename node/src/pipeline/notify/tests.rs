//! Tests of notification text and of delivery over a real socket.

use super::*;
use hale_model::ledger::{ApprovalState, EntryKind, Signed};
use hale_model::{ApprovalId, Digest, HostName, IncidentId, Keypair, PlaybookName, Timestamp};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

fn approval() -> Approval {
    let key = Keypair::from_seed(&[1; 32]);
    let at = Timestamp::from_secs(1_770_895_560);
    Approval {
        id: ApprovalId::at(at, 7),
        incident: IncidentId::at(at, 7),
        host: HostName::new("db-01").unwrap(),
        node: key.node_id(),
        playbook: PlaybookName::new("postgres_restart_service").unwrap(),
        version: "1.0.0".into(),
        plan_digest: Digest::of(b"plan"),
        plan: b"{}".to_vec(),
        rationale: "0.82 < 0.90 <!channel> & more".into(),
        confidence_ppm: 820_000,
        ttl_ms: 60_000,
        asked_at_ms: at.as_millis(),
        state: ApprovalState::Waiting,
        answered_by: None,
        entry: Signed::new(EntryKind::Approval, b"{}".to_vec(), &key),
    }
}

#[test]
fn a_message_names_the_next_command_and_escapes_mentions() {
    let text = approval_text(&approval());
    assert!(
        text.contains("`hale approve apr_20260212_112600_00000007`"),
        "{text}"
    );
    assert!(
        text.contains("0.82 &lt; 0.90 &lt;!channel&gt; &amp; more"),
        "{text}"
    );
    assert!(!text.contains("<!channel>"));
}

#[test]
fn a_headline_names_the_host_once() {
    assert_eq!(
        headline("Resolved", "db-01", "shop on db-01: down"),
        "Resolved: shop on db-01: down"
    );
    assert_eq!(
        headline("Resolved", "db-01", "manual run"),
        "Resolved on db-01: manual run"
    );
}

#[test]
fn a_long_message_is_truncated_at_a_character_boundary() {
    let text = truncate("ä".repeat(MAX_TEXT_CHARS + 10));
    assert_eq!(text.chars().count(), MAX_TEXT_CHARS + 1);
}

#[test]
fn retry_delays_grow_with_jitter_up_to_the_limit() {
    for attempt in 1..40 {
        let (longest, shortest) = (backoff(attempt, 0), backoff(attempt, u32::MAX));
        assert!(
            shortest * 2 == longest && longest <= MAX_RETRY_DELAY,
            "{attempt}"
        );
        assert!(backoff(attempt + 1, 0) >= longest);
    }
    assert_eq!(backoff(1, 0), INITIAL_RETRY_DELAY);
}

#[test]
fn only_temporary_failures_are_retried() {
    let of = |code| classify(StatusCode::from_u16(code).unwrap(), None);
    assert_eq!(of(200), Delivery::Done);
    assert!(
        [429, 500, 503]
            .iter()
            .all(|c| matches!(of(*c), Delivery::Retry { .. }))
    );
    assert!(
        [400, 403, 404, 410]
            .iter()
            .all(|c| matches!(of(*c), Delivery::Rejected(_)))
    );
}

#[test]
fn errors_do_not_reveal_the_webhook_url() {
    let with = |url: Option<&str>, env: Option<&str>| {
        let config = NotifyConfig {
            webhook_url: url.map(str::to_owned),
            webhook_url_env: env.map(str::to_owned),
        };
        webhook(&config).map(|s| s.is_some())
    };
    assert!(!with(None, None).unwrap());
    assert!(with(Some("https://hooks.example/T0/s3cret"), None).unwrap());
    for (url, env) in [
        (Some("ftp://hooks.example/s3cret"), None),
        (Some("s3cret"), None),
        (None, Some("HALE_TEST_NO_SUCH_VARIABLE")),
        (Some("https://hooks.example/s3cret"), Some("X")),
    ] {
        assert!(!with(url, env).unwrap_err().to_string().contains("s3cret"));
    }
}

/// Responds to one request with `status` and returns the request body.
async fn respond(listener: &TcpListener, status: &str) -> String {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = Vec::new();
    let mut chunk = [0; 4096];
    while !request.ends_with(b"}") {
        let n = stream.read(&mut chunk).await.unwrap();
        request.extend_from_slice(&chunk[..n]);
    }
    let head = format!(
        "HTTP/1.1 {status}\r\ncontent-length: 0\r\nretry-after: 0\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let text = String::from_utf8(request).unwrap();
    text.split_once("\r\n\r\n").unwrap().1.to_owned()
}

#[tokio::test]
async fn a_failed_delivery_is_retried() {
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .ok();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/services/s3cret", listener.local_addr().unwrap());
    let config = NotifyConfig {
        webhook_url: Some(url),
        webhook_url_env: None,
    };
    let notifier = Notifier::start(&config).unwrap();
    notifier.approval_requested(&approval());
    let first = respond(&listener, "503 Service Unavailable").await;
    let second = respond(&listener, "200 OK").await;
    assert_eq!(first, second);
    let body: serde_json::Value = serde_json::from_str(&second).unwrap();
    assert!(body["text"].as_str().unwrap().contains("Approval required"));
    // A message that is queued at shutdown gets one last attempt.
    notifier.approval_requested(&approval());
    let stopping = tokio::spawn(async move { notifier.stop(Duration::from_secs(5)).await });
    respond(&listener, "200 OK").await;
    stopping.await.unwrap();
}

#[tokio::test]
async fn a_hung_webhook_neither_blocks_nor_grows_the_queue() {
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .ok();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let config = NotifyConfig {
        webhook_url: Some(url),
        webhook_url_env: None,
    };
    let notifier = Notifier::start(&config).unwrap();
    for _ in 0..QUEUE_CAPACITY * 2 {
        notifier.approval_requested(&approval());
    }
    let dropped = lock(&notifier.channel)
        .clone()
        .unwrap()
        .dropped
        .load(Ordering::Relaxed);
    assert!(dropped as usize >= QUEUE_CAPACITY - 1, "{dropped}");
    notifier.stop(Duration::from_millis(200)).await;
}
