//! Tests of the API with raw requests to a real listener.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod changes;
mod client;
mod cluster;
mod console;
mod fake;
mod fake_changes;
mod fake_identities;
mod fake_map;
mod fake_notifications;
mod fixtures;
mod forwarded;
mod hostile;
mod hostile_tests;
mod login;
mod schema;
mod streams;

use client::{RawResponse, TOKEN, node};
use fixtures::timeline_event;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;

const APPROVAL: &str = "apr_20260212_112600_00000003";

/// Returns the `code`, `message` and `next` of an error.
fn error(response: &RawResponse) -> (String, String, String) {
    error_in(&response.json())
}

fn error_in(body: &Value) -> (String, String, String) {
    let part = |name: &str| body["error"][name].as_str().unwrap_or_default().to_owned();
    assert!(
        !part("next").is_empty(),
        "every error names the next command: {body}"
    );
    (part("code"), part("message"), part("next"))
}

#[tokio::test]
async fn only_health_and_the_root_page_are_served_without_a_token() {
    let is_login = |path: &str| path.starts_with("/v1/login") || path.starts_with("/auth/");
    for route in hale_api::routes::ROUTES
        .iter()
        .filter(|r| !is_login(r.path))
    {
        let node = node().await;
        let path = filled(route.path);
        let method = route.verb.as_str().to_uppercase();
        for token in [None, Some("wrong"), Some("")] {
            let response = node.request(&method, &path, token, "").await;
            let open = ["/healthz", "/readyz", "/openapi.json", "/"].contains(&route.path);
            assert_eq!(
                response.status,
                if open { 200 } else { 401 },
                "{method} {path} {token:?}"
            );
            if !open {
                let (code, message, next) = error(&response);
                assert_eq!(code, "unauthorized");
                assert!(message.contains("/var/lib/hale/api.token"), "{message}");
                assert!(next.contains("Bearer"), "{next}");
                assert!(response.head.contains("www-authenticate: bearer"));
            }
        }
    }
}

/// Fills in the parameters of a path from the route table.
fn filled(path: &str) -> String {
    path.replace("{host}", "db-01")
        .replace(
            "{series}",
            "system.disk_usage_percent%7Bmount=%22%2Fvar%22%7D",
        )
        .replace("{name}", "postgres_connection_pool_reset")
        .replace("{index}", "4")
        .replace("{framework}", "soc2")
        .replace("{node}", "db-01")
        .replace(
            "{id}",
            if path.contains("approvals") {
                APPROVAL
            } else {
                "inc_20260212_112600_00000007"
            },
        )
}

fn body_for(schema: &str) -> &'static str {
    match schema {
        "AnswerRequest" | "FreezeRequest" | "RemoveRequest" => r#"{"by":"ana","reason":"tested"}"#,
        "AlertAnswerRequest" => {
            r#"{"by":"ana","plans":{"apr_20260212_112604_77c0a1ee":
                "sha256:0000000000000000000000000000000000000000000000000000000000000000"}}"#
        }
        "StatesRequest" => r#"{"series":["system.load_1m"]}"#,
        "ExcludeRequest" => {
            r#"{"by":"ana","from":"2026-02-12T11:00:00Z","until":"2026-02-12T12:00:00Z"}"#
        }
        "CloseNoteRequest" => r#"{"by":"ana","cause":"a leak"}"#,
        "BeginDeployRequest" => r#"{"by":"ana","service":"shop"}"#,
        "FollowDeployRequest" => r#"{"service":"shop","exit":0}"#,
        "NotifyTestRequest" => "{}",
        "KumaMessage" => r#"{"msg":"a test"}"#,
        "GatusMessage" => r#"{"status":"TRIGGERED","name":"shop","url":"http://web-1/"}"#,
        "AlertmanagerMessage" => r#"{"alerts":[{"status":"firing","labels":{"alertname":"A"}}]}"#,
        "AckRequest" => r#"{"by":"ana"}"#,
        "StartWindowRequest" | "SilenceRequest" => {
            r#"{"by":"ana","reason":"tested","duration_seconds":60}"#
        }
        "PublishRequest" => r#"{"by":"ana","files":{"a.yaml":"name: a"}}"#,
        "RevertRequest" => r#"{"by":"ana","version":1}"#,
        "ByRequest" => r#"{"by":"ana"}"#,
        "TransferRequest" => r#"{"by":"ana","to":"db-01"}"#,
        "CreateTokenRequest" => r#"{"by":"ana","ttl_seconds":60,"uses":3}"#,
        "SetBudgetRequest" => r#"{"by":"ana","name":"web","service":"nginx","percent":20}"#,
        "RunRequest" => r#"{"by":"ana","dry_run":true,"params":{"idle_seconds":60}}"#,
        "ProposeRequest" => r#"{"by":"ana","reason":"the pool is full"}"#,
        "AddUserRequest" => r#"{"name":"bo","role":"viewer","ttl_seconds":60}"#,
        "SetRoleRequest" => r#"{"role":"operator","scope":{"services":["nginx"]}}"#,
        "SetPolicyRequest" => r#"{"name":"two","approvers":2}"#,
        "LocalTokenRequest" => r#"{"scope":"own_host"}"#,
        "DevicePollRequest" => r#"{"device_code":"secret"}"#,
        "ExchangeRequest" => r#"{"id_token":"a.b.c"}"#,
        "RotateRequest" | "EmptyRequest" => "{}",
        _ => "name: x",
    }
}

#[tokio::test]
async fn every_response_matches_its_openapi_schema() {
    let node = node().await;
    node.fake.feed.publish(timeline_event("one"));
    let document = node.get("/openapi.json").await.json();
    let token = fake_identities::token_of(hale_model::access::Role::Admin).reveal();
    for route in hale_api::routes::ROUTES.iter().filter(|r| !r.is_redirect()) {
        let method = route.verb.as_str().to_uppercase();
        let body = route.body.map_or("", |b| body_for(&(b.schema_name)()));
        let response = node
            .request(&method, &filled(route.path), Some(&token), body)
            .await;
        assert_eq!(
            response.status, 200,
            "{method} {}: {response:?}",
            route.path
        );
        let content =
            &document["paths"][route.path][route.verb.as_str()]["responses"]["200"]["content"];
        let (media, content) = content.as_object().unwrap().iter().next().unwrap();
        assert!(
            response.head.contains(&format!("content-type: {media}")),
            "{}: {}",
            route.path,
            response.head
        );
        if media == "application/json" {
            schema::check(&document, &content["schema"], &response.json(), route.path);
        }
    }
    let event: Value = serde_json::from_str(node.get("/v1/events").await.text().trim()).unwrap();
    schema::check(
        &document,
        &json!({ "$ref": "#/components/schemas/Happening" }),
        &event,
        "event",
    );
    let missing = node.get("/v1/incidents/inc_x").await.json();
    schema::check(
        &document,
        &json!({ "$ref": "#/components/schemas/Error" }),
        &missing,
        "error",
    );
}

#[tokio::test]
async fn a_window_needs_a_reason_and_lasts_at_most_30_days() {
    let node = node().await;
    for (seconds, reason, status) in [
        (0, "update", 422),
        (2_592_001, "update", 422),
        (60, " ", 422),
        (2_592_000, "update", 200),
    ] {
        let body = json!({"by": "ana", "reason": reason, "duration_seconds": seconds});
        let response = node.post("/v1/maintenance", &body.to_string()).await;
        assert_eq!(response.status, status, "{body}: {response:?}");
    }
    assert_eq!(node.fake.calls.lock().unwrap().len(), 1);
}

#[test]
fn every_route_is_in_the_openapi_document_and_the_other_way_round() {
    let document = hale_api::openapi_document();
    let mut described: Vec<(String, String)> = vec![];
    for (path, methods) in document["paths"].as_object().unwrap() {
        described.extend(
            methods
                .as_object()
                .unwrap()
                .keys()
                .map(|m| (path.clone(), m.clone())),
        );
    }
    let mut there: Vec<(String, String)> = hale_api::routes::ROUTES
        .iter()
        .map(|r| (r.path.to_owned(), r.verb.as_str().to_owned()))
        .collect();
    described.sort();
    there.sort();
    assert_eq!(described, there);
    schema::every_reference_resolves(&document);
}

#[tokio::test]
async fn an_unknown_query_parameter_is_reported_with_the_valid_ones() {
    let node = node().await;
    let response = node.get("/v1/incidents?stat=open").await;
    let (code, message, next) = error(&response);
    assert_eq!((response.status, code.as_str()), (400, "bad_request"));
    assert!(message.contains("`stat`"), "{message}");
    assert!(
        next.contains("state, service, limit, consistency"),
        "{next}"
    );
    for bad in [
        "state=shut",
        "limit=0",
        "limit=1001",
        "limit=many",
        "limit=1&limit=2",
        "consistency=maybe",
    ] {
        let response = node.get(&format!("/v1/incidents?{bad}")).await;
        let name = bad.split('=').next().unwrap();
        assert_eq!(response.status, 400, "{bad}");
        assert!(error(&response).1.contains(&format!("`{name}`")), "{bad}");
    }
    assert_eq!(node.get("/v1/leases?x").await.status, 400);
    assert!(
        error(&node.get("/healthz?x=1").await)
            .2
            .contains("no query parameters")
    );
}

#[tokio::test]
async fn filters_reach_the_backend_typed() {
    let node = node().await;
    assert_eq!(
        node.get("/v1/incidents?state=all&service=nginx&limit=7&consistency=stale")
            .await
            .status,
        200
    );
    assert_eq!(
        node.get("/v1/audit/entries?from=3&kind=intent&incident=inc_1")
            .await
            .status,
        200
    );
    let calls = node.fake.calls.lock().unwrap().join("\n");
    for part in [
        "All",
        "nginx",
        "limit: 7",
        "Stale",
        "Some(3)",
        "Intent",
        "inc_1",
        "limit: 50",
    ] {
        assert!(calls.contains(part), "{part} in {calls}");
    }
}

#[tokio::test]
async fn baselines_are_found_by_series() {
    let node = node().await;
    let count = async |query: &str| {
        let response = node
            .get(&format!("/v1/hosts/db-01/baselines{query}"))
            .await
            .json();
        response["baselines"].as_array().unwrap().len()
    };
    assert_eq!(count("").await, 2);
    assert_eq!(count("?series=disk").await, 1);
    assert_eq!(count("?series=*%7Bmount=*").await, 1);
    assert_eq!(count("?limit=1").await, 1);
}

#[tokio::test]
async fn a_field_that_is_unknown_missing_or_wrong_is_named() {
    let node = node().await;
    let approve = format!("/v1/approvals/{APPROVAL}/approve");
    for (body, status, names) in [
        (r#"{"by":"ana","plan":"x"}"#, 422, "`plan`"),
        (r#"{"reason":"x"}"#, 422, "`by`"),
        (r#"{"by":7}"#, 422, "string"),
        (r#"{"by":""}"#, 422, "`by`"),
        (
            r#"{"by":"ana","plan_digest":"sha256:zz"}"#,
            422,
            "hexadecimal",
        ),
        (r#"{"by":"ana","by":"bob"}"#, 422, "`by`"),
        (r#"{"by":"#, 400, "EOF"),
        ("nonsense", 400, "expected"),
    ] {
        let response = node.post(&approve, body).await;
        assert_eq!(response.status, status, "{body}: {response:?}");
        assert!(
            error(&response).1.contains(names),
            "{body}: {:?}",
            error(&response)
        );
    }
    assert_eq!(node.post(&approve, "").await.status, 400);
}

#[tokio::test]
async fn a_number_with_a_zero_fraction_is_an_integer() {
    let node = node().await;
    for (uses, status) in [("3.0", 200), ("3e0", 200), ("3.5", 422), ("-3.0", 422)] {
        let body = format!(r#"{{"by":"ana","uses":{uses}}}"#);
        let response = node.post("/v1/tokens", &body).await;
        assert_eq!(response.status, status, "{body}: {response:?}");
    }
}

#[tokio::test]
async fn an_array_is_not_taken_for_an_object() {
    let node = node().await;
    for (path, body) in [
        ("/v1/freeze", r#"["ana","tested"]"#),
        (
            "/v1/users",
            r#"{"by":"ana","name":"bo","role":"admin","scope":[]}"#,
        ),
        (
            "/v1/users/bo/role",
            r#"{"by":"ana","role":"admin","scope":[]}"#,
        ),
        (
            "/v1/policies",
            r#"{"by":"ana","name":"two","approvers":2,"scope":[]}"#,
        ),
        (
            "/v1/alerts/alertmanager",
            r#"{"alerts":[["firing",{"a":"b"}]]}"#,
        ),
    ] {
        let response = node.post(path, body).await;
        assert_eq!(response.status, 422, "{body}: {response:?}");
        assert!(
            error(&response).1.contains("expected an object"),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn an_approval_decision_is_returned_and_refusals_give_a_reason() {
    let node = node().await;
    let path = format!("/v1/approvals/{APPROVAL}/deny");
    let response = node
        .post(&path, r#"{"by":"ana","reason":"not now"}"#)
        .await
        .json();
    assert_eq!(
        (response["state"].as_str(), response["answered_by"].as_str()),
        (Some("denied"), Some("ana"))
    );
    let other = format!(
        r#"{{"by":"ana","plan_digest":"sha256:{}"}}"#,
        "0".repeat(64)
    );
    let changed = node.post(&path, &other).await;
    assert_eq!(
        (changed.status, error(&changed).0.as_str()),
        (409, "refused")
    );
    assert!(error(&changed).2.contains("hale approve"));
    assert_eq!(
        node.post("/v1/approvals/apr_none/deny", r#"{"by":"ana"}"#)
            .await
            .status,
        404
    );
}

#[tokio::test]
async fn a_body_over_a_mebibyte_is_refused_however_it_is_sent() {
    let node = node().await;
    let big = "x".repeat((1 << 20) + 1);
    let declared = node.post("/v1/playbooks/lint", &big).await;
    assert_eq!(
        (declared.status, error(&declared).0.as_str()),
        (413, "too_large")
    );
    // A chunked body declares no length, so the server must count it.
    let head = format!(
        "POST /v1/playbooks/lint HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
         authorization: Bearer {TOKEN}\r\ntransfer-encoding: chunked\r\n\r\n"
    );
    let chunked = format!("{head}{:x}\r\n{big}\r\n0\r\n\r\n", big.len());
    let chunked = node.raw(chunked.as_bytes()).await;
    assert_eq!(
        (chunked.status, error(&chunked).0.as_str()),
        (413, "too_large")
    );
    let alerts = node.post("/v1/alerts/alertmanager", &big).await;
    assert!(error(&alerts).2.contains("max_alerts"));
    let fits = node.post("/v1/playbooks/lint", &"x".repeat(1 << 20)).await;
    assert_eq!(fits.status, 200);
}

#[tokio::test]
async fn invalid_json_and_invalid_utf8_are_reported() {
    let node = node().await;
    let send = async |path: &str, media: &str, body: &[u8]| {
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {TOKEN}\r\n\
             content-type: {media}\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        node.raw(&[head.as_bytes(), body].concat()).await
    };
    let form = send("/v1/freeze", "application/x-www-form-urlencoded", b"by=ana").await;
    assert_eq!(form.status, 415);
    assert!(error(&form).2.contains("application/json"));
    assert_eq!(
        send(
            "/v1/freeze",
            "application/json; charset=utf-8",
            br#"{"by":"ana"}"#
        )
        .await
        .status,
        200
    );
    let bytes = send("/v1/playbooks/lint", "application/yaml", b"name: \xff").await;
    assert_eq!(bytes.status, 400);
    assert!(error(&bytes).1.contains("byte 6"), "{bytes:?}");
}

#[tokio::test]
async fn oversized_and_too_many_headers_are_refused() {
    let node = node().await;
    let long = format!(
        "GET /v1/status HTTP/1.1\r\nhost: localhost\r\nx: {}\r\n\r\n",
        "x".repeat(64 << 10)
    );
    assert!([400, 414, 431].contains(&node.raw(long.as_bytes()).await.status));
    let many: String = (0..200).map(|i| format!("x-{i}: 1\r\n")).collect();
    let many = format!("GET /healthz HTTP/1.1\r\nhost: localhost\r\n{many}\r\n");
    assert_eq!(node.raw(many.as_bytes()).await.status, 431);
    assert_eq!(
        node.raw(b"\x16\x03\x01 not http at all\r\n\r\n")
            .await
            .status,
        400
    );
    assert_eq!(node.get("/healthz").await.status, 200);
}

#[tokio::test]
async fn dns_rebinding_to_loopback_is_refused() {
    let node = node().await;
    let with_host = async |host: &str| {
        let request = format!(
            "GET /v1/status HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\nauthorization: Bearer {TOKEN}\r\n\r\n"
        );
        node.raw(request.as_bytes()).await
    };
    for good in ["localhost", "127.0.0.1:7700", "[::1]:7700"] {
        assert_eq!(with_host(good).await.status, 200, "{good}");
    }
    for bad in ["evil.example", "127.0.0.1.evil.example", "", "10.0.0.1"] {
        let response = with_host(bad).await;
        assert_eq!(
            (response.status, error(&response).0.as_str()),
            (421, "misdirected"),
            "{bad}"
        );
    }
    let absolute =
        b"GET http://evil.example/healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    assert_eq!(node.raw(absolute).await.status, 421);
}

#[tokio::test]
async fn an_unknown_path_and_a_wrong_method_return_json_errors() {
    let node = node().await;
    let unknown = node.get("/v1/incident").await;
    assert_eq!(
        (unknown.status, error(&unknown).0.as_str()),
        (404, "not_found")
    );
    assert!(error(&unknown).2.contains("/openapi.json"));
    let wrong = node.request("PUT", "/v1/freeze", Some(TOKEN), "").await;
    assert_eq!(
        (wrong.status, error(&wrong).0.as_str()),
        (405, "method_not_allowed")
    );
    assert!(
        wrong.head.contains("allow: ") && wrong.head.contains("delete"),
        "{}",
        wrong.head
    );
    let missing = node.get("/v1/incidents/inc_none").await;
    assert_eq!(missing.status, 404);
    assert!(error(&missing).2.contains("hale incidents"));
    assert_eq!(node.get("/v1/incidents/in%20c").await.status, 400);
    assert_eq!(node.get("/v1/audit/entries/-1").await.status, 400);
    let bytes = node.get("/v1/hosts/%00%ff/telemetry").await;
    assert_eq!(
        (bytes.status, error(&bytes).0.as_str()),
        (400, "bad_request")
    );
}

#[tokio::test]
async fn errors_do_not_echo_control_characters() {
    let node = node().await;
    let response = node.get("/v1/incidents?%1b%5b31m=1").await;
    assert!(!error(&response).1.contains('\u{1b}'));
}

#[tokio::test]
async fn a_handler_panic_fails_only_its_request() {
    let node = node().await;
    let response = node.get("/v1/hosts/panics/telemetry").await;
    assert_eq!(
        (response.status, error(&response).0.as_str()),
        (500, "internal")
    );
    assert_eq!(node.get("/v1/status").await.status, 200);
}

#[tokio::test]
async fn a_stale_response_states_its_age() {
    let node = node().await;
    let stale = node.get("/v1/status?consistency=stale").await;
    assert!(
        stale.head.contains("hale-consistency: stale") && stale.head.contains("hale-age-ms: 250")
    );
    let fresh = node.get("/v1/status?consistency=linearizable").await;
    assert!(!fresh.head.contains("hale-age-ms"));
    assert!(fresh.head.contains("cache-control: no-store") && fresh.head.contains("nosniff"));
}

#[tokio::test]
async fn metrics_are_escaped_and_include_api_metrics() {
    let node = node().await;
    node.get("/v1/status").await;
    node.get("/nowhere").await;
    let response = node.get("/metrics").await;
    assert!(
        response
            .head
            .contains("content-type: text/plain; version=0.0.4")
    );
    let text = response.text();
    for line in [
        "# HELP hale_incidents_open Incidents \\\\ open\\nnow.",
        "# TYPE hale_incidents_open gauge",
        "hale_incidents_open{title=\"a \\\"quoted\\\" one\\nwith \\\\ a line\"} 2",
        "hale_http_requests_total{route=\"/v1/status\",status=\"200\"} 1",
        "hale_http_requests_total{route=\"none\",status=\"404\"} 1",
        "hale_http_request_duration_seconds_bucket{route=\"/v1/status\",le=\"+Inf\"} 1",
        "hale_http_request_duration_seconds_count{route=\"/v1/status\"} 1",
    ] {
        assert!(text.lines().any(|l| l == line), "{line} in\n{text}");
    }
    for line in text.lines().filter(|l| !l.starts_with('#')) {
        let value = line.rsplit_once(' ').unwrap().1;
        assert!(
            value.parse::<f64>().is_ok() || ["NaN", "+Inf", "-Inf"].contains(&value),
            "{line}"
        );
    }
}

#[tokio::test]
async fn a_node_that_is_not_ready_lists_the_reasons() {
    let node = node().await;
    node.fake.ready.store(false, Ordering::SeqCst);
    let response = node.get("/readyz").await;
    assert_eq!(response.status, 503);
    assert_eq!(
        response.json(),
        json!({ "ready": false, "reasons": ["the ledger has no leader"] })
    );
    let response = node
        .post("/v1/freeze", r#"{"by":"ana","reason":"no leader"}"#)
        .await;
    assert_eq!(response.status, 503);
    assert!(response.head.contains("retry-after"));
    assert!(error(&response).2.contains("hale voters"));
}

#[tokio::test]
async fn the_root_leads_browsers_to_the_console_and_serves_probes() {
    let node = node().await;
    let request =
        "GET / HTTP/1.1\r\nhost: localhost\r\naccept: text/html\r\nconnection: close\r\n\r\n";
    let page = node.raw(request.as_bytes()).await;
    assert!(page.status == 302 && page.head.contains("location: /ui/"));
    let head = node.request("HEAD", "/", None, "").await;
    assert_eq!((head.status, head.body.len()), (200, 0));
}

#[tokio::test]
async fn an_address_in_use_is_reported_with_a_fix() {
    let node = node().await;
    let token = hale_api::Token::new("t", "f");
    let taken = hale_api::bind(hale_api::ApiConfig {
        certificate: None,
        listen: node.addr,
        token,
    })
    .await;
    assert!(taken.unwrap_err().to_string().contains("hale status"));
}
