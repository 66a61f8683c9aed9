//! The language as a JSON Schema (draft 2020-12), for editors and other tools.

use crate::relations::MAX_SUMMARY_CHARS;
use crate::shape::{self, Field, Want};
use serde_json::{Map, Value, json};

/// Returns the schema of a playbook, which is committed as `schema.json`.
pub fn schema() -> Value {
    let mut whole = object(shape::PLAYBOOK);
    let about = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$id": "https://hale.invalid/playbook.schema.json",
        "title": "Hale playbook",
        "description": "Defines how Hale diagnoses, remediates, verifies and rolls back one kind of incident.",
    });
    if let (Value::Object(whole), Value::Object(about)) = (&mut whole, about) {
        whole.extend(about);
        whole.insert("$defs".into(), json!({ "step": step() }));
    }
    allow_aliases(&mut whole["properties"]["metadata"]);
    whole
}

/// Makes `idempotent` optional for an alias, which inherits it.
fn allow_aliases(metadata: &mut Value) {
    if let Some(required) = metadata["required"].as_array_mut() {
        required.retain(|name| name != "idempotent");
    }
    metadata["anyOf"] = json!([{ "required": ["idempotent"] }, { "required": ["alias_of"] }]);
    metadata["properties"]["summary"]["maxLength"] = MAX_SUMMARY_CHARS.into();
}

/// Returns the schema of a check or step: the common fields, and those of its type.
fn step() -> Value {
    let mut each: Vec<Value> = crate::steps::DEFINITIONS
        .iter()
        .map(|(kind, action)| {
            let mut one = fields(shape::COMMON.iter().chain(action.fields));
            one["properties"]["type"] = json!({ "const": kind });
            one["title"] = json!(kind);
            one["description"] = json!(action.about);
            one
        })
        .collect();
    // The published schema lists these types first.
    let first = ["condition", "sql_query", "facts"];
    each.sort_by_key(|one| first.iter().all(|kind| one["title"] != *kind));
    let mut shared = fields(shape::use_fields());
    shared["title"] = json!("use");
    shared["description"] = json!("Includes shared steps.");
    each.push(shared);
    json!({ "type": "object", "oneOf": each })
}

fn object(of: &'static [Field]) -> Value {
    fields(of.iter())
}

fn fields<'a>(of: impl Iterator<Item = &'a Field>) -> Value {
    let mut properties = Map::new();
    let mut required = vec![];
    for field in of {
        let mut wanted = want(field.want);
        if let Value::Object(wanted) = &mut wanted {
            wanted.insert("description".into(), field.about.into());
        }
        properties.insert(field.name.into(), wanted);
        if let Some(former) = shape::former_name(field) {
            let mut alias = want(field.want);
            let about = format!("The former name of `{}`. Set only one of them.", field.name);
            alias["description"] = about.into();
            properties.insert(former.into(), alias);
        }
        if let Want::Duration(max) = field.want {
            let name = format!("{}_seconds", field.name);
            let about = format!("`{}` as a number of seconds.", field.name);
            let seconds =
                json!({ "type": "number", "minimum": 0, "maximum": max, "description": about });
            properties.insert(name, seconds);
        } else if field.needed {
            required.push(field.name);
        }
    }
    json!({
        "type": "object",
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

fn want(want_: Want) -> Value {
    match want_ {
        Want::Text(max) => json!({ "type": "string", "minLength": 1, "maxLength": max }),
        Want::Bool => json!({ "type": "boolean" }),
        Want::Whole(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Want::Decimal(min, max) if min == f64::MIN && max == f64::MAX => {
            json!({ "type": "number" })
        }
        Want::Decimal(min, max) => json!({ "type": "number", "minimum": min, "maximum": max }),
        Want::Bytes => {
            json!({ "type": ["integer", "string"], "minimum": 0, "pattern": r"^[0-9.]+ ?([kKMG]i?)?B?$" })
        }
        Want::Duration(_) => json!({ "type": "string", "pattern": r"^([0-9.]+(ms|s|m|h|d) ?)+$" }),
        Want::Condition(_) => {
            json!({ "type": ["string", "boolean"], "maxLength": crate::expr::MAX_EXPR_BYTES })
        }
        Want::Template | Want::Bound | Want::Scalar => {
            json!({ "type": ["string", "number", "boolean"] })
        }
        Want::Regex => json!({ "type": "string", "format": "regex" }),
        Want::Event => crate::events::schema(),
        Want::OneOf(known) => json!({ "enum": known }),
        Want::Scope => {
            json!({ "type": "string", "pattern": "^(host|service|custom:[A-Za-z0-9_-]+)$" })
        }
        Want::List(each) => json!({ "type": "array", "items": want(*each) }),
        Want::OneOrMore(each) => {
            let one = want(*each);
            json!({ "oneOf": [one.clone(), { "type": "array", "items": one }] })
        }
        Want::Map(each) => json!({ "type": "object", "additionalProperties": want(*each) }),
        Want::Object(of) => object(of),
        Want::Any => json!({}),
        Want::Parameter => {
            let mut obsolete = object(shape::OBSOLETE_PARAMETER);
            obsolete["properties"]["obsolete"]["const"] = true.into();
            json!({ "oneOf": [object(shape::PARAMETER), obsolete] })
        }
        Want::Steps => json!({ "type": "array", "items": { "$ref": "#/$defs/step" } }),
    }
}
