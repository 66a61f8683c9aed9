//! Describes a route's path and query parameters.

use crate::request::rules::{SHORT_NAME, line};
use crate::routes::{MAX_QUERY_TEXT_BYTES, Parameter, Route, ValueKind};
use hale_audit::reports::Framework;
use serde_json::{Value, json};

/// The collections whose members have a short name.
const SHORT_NAMED: [&str; 5] = ["alerts", "budgets", "maintenance", "silences", "tokens"];

pub(super) fn of(route: &Route) -> Vec<Value> {
    let segments: Vec<&str> = route.path.split('/').collect();
    let in_path = segments.windows(2).filter_map(|pair| {
        let [collection, segment] = pair else {
            return None;
        };
        let name = segment.strip_prefix('{')?.strip_suffix('}')?;
        let schema = member_of(collection);
        Some(json!({ "name": name, "in": "path", "required": true, "schema": schema }))
    });
    in_path.chain(route.query.iter().map(query)).collect()
}

fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

/// Returns the schema of the path segment that follows a collection's name.
fn member_of(collection: &str) -> Value {
    match collection {
        "entries" => json!({ "type": "integer", "minimum": 0, "maximum": u64::MAX }),
        "reports" => json!({ "type": "string", "enum": Framework::NAMES }),
        "series" => json!({
            "description": "A metric with its labels, such as `system.disk_usage_percent{mount=\"/var\"}`.",
            "type": "string",
            "pattern": r#"^[^{]+(\{([^"]*="([^"\\]|\\.)*",?)*\})?$"#,
        }),
        // A session has a name from the OIDC provider, so any text can name a user.
        "users" | "policies" => json!({ "type": "string", "minLength": 1 }),
        _ if SHORT_NAMED.contains(&collection) => {
            json!({ "type": "string", "pattern": SHORT_NAME })
        }
        _ => reference("Id"),
    }
}

fn query(parameter: &Parameter) -> Value {
    let schema = match parameter.kind {
        ValueKind::Text => line(0, MAX_QUERY_TEXT_BYTES),
        ValueKind::Name => reference("Id"),
        ValueKind::Time => reference("Time"),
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
