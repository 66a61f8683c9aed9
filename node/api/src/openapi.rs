//! The OpenAPI document, generated from the route table and the request and response types.

mod parameters;
mod schemas;

use crate::problem::Code;
use crate::response::ErrorBody;
use crate::response::untyped::Text;
use crate::routes::{Access, Content, Pace, ROUTES, Route, ValueKind};
use hale_model::TimelineEvent;
use schemas::Schemas;
use serde_json::{Map, Value, json};

/// Returns the OpenAPI 3.1 document.
pub fn document() -> Value {
    let mut schemas = Schemas::new();
    // `/v1/events` streams these as lines, which OpenAPI 3.1 cannot refer to.
    schemas.response(&Content::json::<TimelineEvent>());
    let mut paths: Map<String, Value> = Map::new();
    for route in ROUTES.iter() {
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.verb.as_str()] = operation(route, &mut schemas);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Hale",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The HTTP API of a Hale node. Every error response suggests the next command to run. In a request, `maxLength` counts UTF-8 bytes. A request with a node's local token needs its body even where that is optional.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "components": {
            "schemas": schemas.finish(),
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "A token from `hale user add` or `hale login`, or the content of the file `api.token` in the node's data directory.",
                },
            },
        },
    })
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let mut response = |content: &Content, description: &str| {
        json!({
            "description": description,
            "content": { content.media: { "schema": schemas.response(content) } },
        })
    };

    let mut responses = Map::new();
    match route.is_redirect() {
        true => responses.insert(
            "303".into(),
            json!({ "description": "Continues at `Location`." }),
        ),
        false => responses.insert("200".into(), response(&route.response, "Success.")),
    };
    if route.name == "page" {
        let redirect = json!({ "description": "Continues at `/ui/`." });
        responses.insert("302".into(), redirect);
    }
    if route.name == "healthz" {
        let stalled = response(&Content::json::<ErrorBody>(), "The node has stalled.");
        responses.insert("503".into(), stalled);
    }
    if route.name == "readyz" {
        let not_ready = response(&route.response, "The node is not ready.");
        responses.insert("503".into(), not_ready);
    }
    for code in problems(route) {
        let error = response(&Content::json::<ErrorBody>(), meaning(code));
        responses.entry(code.status().as_str()).or_insert(error);
    }

    let mut operation = json!({
        "operationId": route.name,
        "summary": route.about,
        "parameters": parameters::of(route),
        "responses": responses,
        "security": match route.access {
            Access::Open | Access::Login => json!([]),
            Access::Token => json!([{ "token": [] }]),
        },
    });
    for media in other_media(route) {
        let schema = schemas.response(&Content::of::<Text>(media));
        operation["responses"]["200"]["content"][media] = json!({ "schema": schema });
    }

    if route.access == Access::Token {
        let role = route.permission.role;
        operation["description"] = match route.permission.is_for_deployers {
            true => format!("Requires the role `deployer`, `{role}` or a higher one.").into(),
            false => format!("Requires the role `{role}` or a higher one.").into(),
        };
        operation["x-hale-role"] = json!(role);
    }
    if let Some(body) = &route.body {
        let schema = schemas.request(body);
        operation["requestBody"] = json!({
            "required": schemas.has_required_fields(body),
            "content": { body.media: { "schema": schema } },
        });
    }
    operation
}

/// Returns the media types that a request can select instead of the route's usual one.
fn other_media(route: &Route) -> &'static [&'static str] {
    match route.name {
        "events" => &["text/event-stream"],
        "report" => &["text/html", "text/csv"],
        _ => &[],
    }
}

/// Returns the errors that a route can respond with.
fn problems(route: &Route) -> Vec<Code> {
    let mut codes = vec![
        Code::BadRequest,
        Code::Misdirected,
        Code::Internal,
        Code::TimedOut,
    ];
    if route.access != Access::Open {
        codes.extend([
            Code::Unauthorized,
            Code::Forbidden,
            Code::TooManyAttempts,
            Code::Unavailable,
        ]);
    }
    if route.access == Access::Login {
        codes.push(Code::Refused);
    }
    if route.path.contains('{') || names_an_object(route) {
        codes.push(Code::NotFound);
    }
    if let Some(body) = &route.body {
        codes.extend([Code::TooLarge, Code::Refused, Code::Invalid]);
        if body.media == "application/json" {
            codes.push(Code::UnsupportedMediaType);
        }
    }
    // A stream that has started cannot change its status; it is aborted instead.
    codes.retain(|c| route.pace != Pace::Stream || *c != Code::TimedOut);
    codes
}

/// Returns whether a route's query or body names an object that must exist.
fn names_an_object(route: &Route) -> bool {
    const NAMES: &[&str] = &["revert_playbooks", "test_notifiers", "transfer_leadership"];
    NAMES.contains(&route.name) || route.query.iter().any(|p| p.kind == ValueKind::Name)
}

fn meaning(code: Code) -> &'static str {
    match code {
        Code::BadRequest => "The request is malformed or has an unknown query parameter.",
        Code::Unauthorized => "The bearer token is missing or invalid.",
        Code::Forbidden => "The caller lacks the role or scope.",
        Code::TooManyAttempts => {
            "Too many logins from this address have failed; retry after the delay in Retry-After."
        }
        Code::NotFound => "The resource does not exist.",
        Code::MethodNotAllowed => "The path does not support this method.",
        Code::Refused => "The request conflicts with the cluster's state.",
        Code::TooLarge => "The body exceeds 1 MiB.",
        Code::UnsupportedMediaType => "The body's media type is not supported.",
        Code::Misdirected => {
            "The listener is on loopback and the Host header is not a loopback name."
        }
        Code::Invalid => {
            "A field is unknown, missing, out of range or names no member; the message says which."
        }
        Code::Internal => "An internal error occurred.",
        Code::Unavailable => {
            "The node is not ready or is overloaded; retry after the delay in Retry-After."
        }
        Code::TimedOut => "The request timed out.",
    }
}
