//! The OpenAPI document, generated from the route table and the request and response types.

mod schemas;

use crate::problem::Code;
use crate::response::ErrorBody;
use crate::routes::{Access, Content, Pace, Parameter, ROUTES, Route, ValueKind};
use hale_model::TimelineEvent;
use schemas::Schemas;
use serde_json::{Map, Value, json};

/// Returns the OpenAPI 3.1 document.
pub fn document() -> Value {
    let mut schemas = Schemas::new();
    // `/v1/events` streams these as lines, which OpenAPI 3.1 cannot refer to.
    schemas.response(&Content::json::<TimelineEvent>());
    let mut paths: Map<String, Value> = Map::new();
    for route in ROUTES {
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.verb.as_str()] = operation(route, &mut schemas);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Hale",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The HTTP API of a Hale node. Every error response suggests the next command to run.",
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

fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let parameters: Vec<Value> = path_parts(route.path)
        .map(|name| {
            let kind = if name == "index" { "Count" } else { "Id" };
            json!({ "name": name, "in": "path", "required": true, "schema": reference(kind) })
        })
        .chain(route.query.iter().map(query))
        .collect();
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
        "parameters": parameters,
        "responses": responses,
        "security": match route.access {
            Access::Open | Access::Login => json!([]),
            Access::Token => json!([{ "token": [] }]),
        },
    });
    if route.access == Access::Token {
        let role = route.permission().role;
        operation["description"] = format!("Requires the role `{role}` or a higher one.").into();
        operation["x-hale-role"] = json!(role);
    }
    if let Some(body) = &route.body {
        operation["requestBody"] = json!({
            "required": true,
            "content": { body.media: { "schema": schemas.request(body) } },
        });
    }
    operation
}

/// Returns the names of a path's parameters.
fn path_parts(path: &str) -> impl Iterator<Item = &str> {
    path.split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
}

fn query(parameter: &Parameter) -> Value {
    let schema = match parameter.kind {
        ValueKind::Text => json!({ "type": "string", "maxLength": 512 }),
        ValueKind::Integer { min, max: u64::MAX } => json!({ "type": "integer", "minimum": min }),
        ValueKind::Integer { min, max } => {
            json!({ "type": "integer", "minimum": min, "maximum": max })
        }
        ValueKind::OneOf(words) => json!({ "enum": words }),
        ValueKind::Flag => json!({ "type": "boolean" }),
    };
    json!({
        "name": parameter.name,
        "in": "query",
        "required": false,
        "description": parameter.about,
        "schema": schema,
    })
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
    if path_parts(route.path).next().is_some() {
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
        Code::Invalid => "A field is unknown, missing or out of range; the message names it.",
        Code::Internal => "An internal error occurred.",
        Code::Unavailable => {
            "The node is not ready or is overloaded; retry after the delay in Retry-After."
        }
        Code::TimedOut => "The request timed out.",
    }
}
