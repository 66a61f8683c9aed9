//! Requests that another member forwarded.

use crate::fake::Fake;
use crate::fake_identities::caller;
use crate::fixtures::timeline_event;
use hale_api::routes::{Access, ROUTES};
use hale_api::{Internal, InternalResponse, MAX_PIECE_BYTES};
use hale_model::access::Role;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

const LIMIT: usize = 1 << 20;

fn internal() -> (Internal, Arc<Fake>, watch::Sender<bool>) {
    let (stop, stopping) = watch::channel(false);
    let fake = Arc::new(Fake::default());
    let internal = Internal::new(fake.clone(), stopping);
    (internal.acting(Some(caller(Role::Admin))), fake, stop)
}

fn json(response: &InternalResponse) -> Value {
    assert_eq!(response.content_type, "application/json");
    serde_json::from_slice(&response.body).unwrap()
}

fn code(response: &InternalResponse) -> (u16, String) {
    (response.status, crate::error_in(&json(response)).0)
}

/// A login link stands for the caller's token, which never leaves the node that received it.
const NEEDS_THE_TOKEN: &str = "/v1/console/links";

#[tokio::test]
async fn a_member_cannot_create_a_login_link() {
    let (internal, _, _stop) = internal();
    let response = internal
        .call("POST", NEEDS_THE_TOKEN, r#"{"by":"ana"}"#.into(), LIMIT)
        .await;
    assert_eq!(code(&response), (403, "forbidden".into()));
}

#[tokio::test]
async fn every_route_responds_to_a_member_as_to_a_client() {
    let (internal, _, _stop) = internal();
    for route in ROUTES
        .iter()
        .filter(|r| !r.is_redirect() && r.path != NEEDS_THE_TOKEN)
    {
        let method = route.verb.as_str().to_uppercase();
        let body = route
            .body
            .map_or("", |b| crate::body_for(&(b.schema_name)()));
        let path = crate::filled(route.path);
        let response = internal.call(&method, &path, body.into(), LIMIT).await;
        assert_eq!(response.status, 200, "{method} {path}: {response:?}");
        let media = response.content_type.split(';').next();
        assert_eq!(media, Some(route.response.media), "{method} {path}");
    }
}

#[tokio::test]
async fn the_receiver_checks_the_role_of_a_forwarded_request_itself() {
    let (internal, _, _stop) = internal();
    for route in ROUTES
        .iter()
        .filter(|r| r.access == Access::Token && r.path != NEEDS_THE_TOKEN)
    {
        let (method, path) = (
            route.verb.as_str().to_uppercase(),
            crate::filled(route.path),
        );
        let body = route
            .body
            .map_or("", |b| crate::body_for(&(b.schema_name)()));
        let needed = route.permission;
        for role in Role::ALL {
            let response = internal
                .acting(Some(caller(role)))
                .call(&method, &path, body.into(), LIMIT)
                .await;
            assert_eq!(
                response.status,
                if needed.admits(role) { 200 } else { 403 },
                "{role} {method} {path}"
            );
        }
        let anonymous = internal
            .acting(None)
            .call(&method, &path, body.into(), LIMIT)
            .await;
        assert_eq!(
            anonymous.status == 403,
            method != "GET" && !Role::Viewer.includes(needed.role),
            "{method} {path}"
        );
    }
}

#[tokio::test]
async fn a_forwarded_write_reaches_the_backend_and_a_refusal_comes_back() {
    let (internal, fake, _stop) = internal();
    let post = async |path: &str, body: &str| internal.call("POST", path, body.into(), LIMIT).await;
    let response = post("/v1/leave", r#"{"by":"ana","reason":"retired"}"#).await;
    assert_eq!(json(&response)["removed"], true);
    assert!(fake.calls.lock().unwrap().join("").contains("retired"));
    let headless = post("/v1/freeze", r#"{"by":"ana","reason":"no leader"}"#).await;
    assert_eq!(code(&headless), (503, "unavailable".into()));
}

#[tokio::test]
async fn limits_and_checks_hold_for_members_too() {
    let (internal, _, _stop) = internal();
    let call = async |method: &str, path: &str, body: Vec<u8>| {
        code(&internal.call(method, path, body, LIMIT).await)
    };
    let big = vec![b'x'; (1 << 20) + 1];
    for (got, status, word) in [
        (
            call("GET", "/v1/incidents?stat=open", vec![]).await,
            400,
            "bad_request",
        ),
        (
            call("POST", "/v1/freeze", b"{\"by\":\"\"}".to_vec()).await,
            422,
            "invalid",
        ),
        (
            call("POST", "/v1/playbooks/lint", big).await,
            413,
            "too_large",
        ),
        (
            call("PUT", "/v1/freeze", vec![]).await,
            405,
            "method_not_allowed",
        ),
        (call("GET", "/nowhere", vec![]).await, 404, "not_found"),
        (
            call("GET", "/v1/hosts/panics/telemetry", vec![]).await,
            500,
            "internal",
        ),
        (
            call("GET", "http://evil.example/v1/status", vec![]).await,
            400,
            "bad_request",
        ),
        (call("GET", "", vec![]).await, 400, "bad_request"),
        (call("GET", "/v1/\n", vec![]).await, 400, "bad_request"),
        (call("G T", "/v1/status", vec![]).await, 400, "bad_request"),
        (
            call("GET", &"/x".repeat(1 << 16), vec![]).await,
            400,
            "bad_request",
        ),
    ] {
        assert_eq!(got, (status, word.into()));
    }
}

#[tokio::test]
async fn an_oversized_response_fails_instead_of_being_truncated() {
    let (internal, _, _stop) = internal();
    let whole = internal.call("GET", "/v1/status", vec![], LIMIT).await;
    let exact = internal
        .call("GET", "/v1/status", vec![], whole.body.len())
        .await;
    assert_eq!(exact, whole);
    let less = internal
        .call("GET", "/v1/status", vec![], whole.body.len() - 1)
        .await;
    assert_eq!(code(&less), (413, "too_large".into()));
}

#[tokio::test]
async fn a_stream_arrives_in_pieces_and_reports_an_abort() {
    let (internal, fake, _stop) = internal();
    let (status, media, mut chunks) = internal.call_streaming("GET", "/v1/backup", vec![]).await;
    assert_eq!((status, media.as_str()), (200, "application/octet-stream"));
    assert_eq!(chunks.recv().await, Some(Ok(vec![0, 159, 146, 150])));
    assert_eq!(chunks.recv().await, None);

    fake.ready.store(false, Ordering::SeqCst);
    let (_, _, mut chunks) = internal
        .call_streaming("GET", "/v1/audit/export", vec![])
        .await;
    assert!(chunks.recv().await.unwrap().is_ok());
    let broken = chunks.recv().await.unwrap().unwrap_err();
    assert!(broken.contains("segment 3"), "{broken}");
    assert_eq!(chunks.recv().await, None);
    let cut = internal
        .call("GET", "/v1/audit/export", vec![], LIMIT)
        .await;
    assert_eq!(code(&cut), (500, "internal".into()));
}

#[tokio::test]
async fn a_large_chunk_is_split_into_frames() {
    let (internal, _, _stop) = internal();
    let (_, _, mut chunks) = internal
        .call_streaming("GET", "/openapi.json", vec![])
        .await;
    let mut all = Vec::new();
    while let Some(chunk) = chunks.recv().await {
        let chunk = chunk.unwrap();
        assert!(chunk.len() <= MAX_PIECE_BYTES);
        all.extend(chunk);
    }
    let whole = internal.call("GET", "/openapi.json", vec![], LIMIT).await;
    assert_eq!(all, whole.body);
}

#[tokio::test]
async fn a_subscription_frees_its_slot_on_drop_and_ends_on_shutdown() {
    let (internal, fake, stop) = internal();
    let follow = "/v1/events?follow=true";
    // Opens more streams in sequence than may be open at once.
    for _ in 0..100 {
        let free = async {
            while internal.call_streaming("GET", follow, vec![]).await.0 != 200 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), free)
            .await
            .unwrap();
    }
    let (status, media, mut chunks) = internal.call_streaming("GET", follow, vec![]).await;
    assert_eq!((status, media.as_str()), (200, "application/x-ndjson"));
    fake.feed.publish(timeline_event("here"));
    let line = chunks.recv().await.unwrap().unwrap();
    assert!(String::from_utf8(line).unwrap().contains("\"here\""));
    stop.send(true).unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(4), chunks.recv());
    assert_eq!(ended.await.unwrap(), None);
}
