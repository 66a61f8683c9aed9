//! The rules of request validation that a derived schema cannot state, as JSON Schema.

use hale_model::access::{MAX_SELECTOR_TERMS, MAX_TERM_BYTES};
use hale_model::named_schema;
use schemars::Schema;
use serde_json::{Value, json};

/// Text without control characters.
pub(crate) const LINE: &str = r"^[^\u0000-\u001f\u007f-\u009f]*$";
/// The same, with a character that is not white space.
pub(crate) const FILLED_LINE: &str = concat!(
    r"^[ \u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]*",
    r"[^\u0000-\u0020\u007f-\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]",
    r"[^\u0000-\u001f\u007f-\u009f]*$",
);
/// The name of a budget, or the ID of a token, window, alert or silence.
pub(crate) const SHORT_NAME: &str = "^[A-Za-z0-9_.:-]{1,64}$";
/// The name of a user or policy.
pub(crate) const USER_NAME: &str = "^[A-Za-z0-9][A-Za-z0-9._@+-]*$";

/// Returns the schema of text without control characters.
pub(crate) fn line(min: usize, max: usize) -> Value {
    json!({ "type": "string", "minLength": min, "maxLength": max, "pattern": LINE })
}

/// A scope in a request. Unlike that in a response, it has limits and no further fields.
pub(crate) enum Scope {}
named_schema!(Scope => "ScopeRequest", {
    "description": format!(
        "A part of the fleet, with at most {MAX_SELECTOR_TERMS} names and tags in total. \
         An empty field matches everything."
    ),
    "type": "object",
    "additionalProperties": false,
    "properties": {
        "environments": {
            "description": "The host is in one of these environments.",
            "type": "array",
            "items": line(1, MAX_TERM_BYTES),
        },
        "services": {
            "description": "The service is one of these.",
            "type": "array",
            "items": { "$ref": "#/components/schemas/Id" },
        },
        "tags": {
            "description": "The host has all of these tags.",
            "type": "object",
            "propertyNames": line(1, MAX_TERM_BYTES),
            "additionalProperties": line(1, MAX_TERM_BYTES),
        },
        "hosts": {
            "description": "The host is one of these.",
            "type": "array",
            "items": { "$ref": "#/components/schemas/Id" },
        },
    },
});

/// Requires exactly one of a budget's limits.
pub(super) fn one_limit(schema: &mut Schema) {
    let choices = ["at_most", "percent", "per_hour"].map(|name| {
        json!({ "type": "object", "required": [name], "properties": { name: { "type": "integer" } } })
    });
    schema.insert("allOf".into(), json!([{ "oneOf": choices }]));
}

/// Adds `comment`, which may replace `reason`.
pub(super) fn comment_alias(schema: &mut Schema) {
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        let mut comment = line(0, super::MAX_REASON_BYTES);
        comment["description"] = "Another name for `reason`.".into();
        properties.insert("comment".into(), comment);
    }
    schema.insert("not".into(), json!({ "required": ["reason", "comment"] }));
}
