//! Tests of the OpenAPI schemas, and a validator for the JSON Schema keywords that describe shape.
//! The validator is stricter than the standard: it rejects fields that the schema does not describe.

use hale_api::routes::ROUTES;
use serde_json::{Value, json};

/// Component names that clients may refer to. Renaming a Rust type must not change them.
const PUBLISHED_NAMES: &str = "\
    Anomaly AnswerRequest Approval Approvals BaselineStats Baselines Bounds Budget Budgets
    ByRequest Bytes CloseNoteRequest Confidence Consumer Count CreateTokenRequest Decision
    Digest Entries Entry EntryRef Error ExcludeRequest Excluded Execution Executions Findings
    FreezeRequest FreezeState Gate Happening Health History Host HostEvent Hosts Id Incident
    IncidentRow IncidentState IncidentView Incidents Leader Lease Leases LedgerStatus Lines
    Match MaybeCount MaybeDecision MaybeDigest MaybeEntryRef MaybeId MaybeNodeId MaybeNumber
    MaybeOutcome MaybeText MaybeTime Member Members NewToken NodeId NodeIds Note Notes Object
    Outcome OutcomeStatus Plan PlaybookRow PlaybookText PlaybookView Playbooks Readiness Reading
    RemoveRequest Route Run RunRequest Seat Series SeriesKey ServiceLevel SetBudgetRequest
    Severity SharedLease Silent StartWindowRequest StartedWindow States StatesRequest Status
    Tags Telemetry Text Texts Time Token Tokens TransferRequest Verification Voter Voters Wait
    Why Window Windows";

fn resolve<'a>(document: &'a Value, reference: &str) -> &'a Value {
    let found = document.pointer(reference.trim_start_matches('#'));
    found.unwrap_or_else(|| panic!("{reference} does not resolve"))
}

pub(crate) fn every_reference_resolves(document: &Value) {
    fn walk(document: &Value, value: &Value) {
        match value {
            Value::Object(map) => {
                if let Some(Value::String(reference)) = map.get("$ref") {
                    resolve(document, reference);
                }
                map.values().for_each(|v| walk(document, v));
            }
            Value::Array(list) => list.iter().for_each(|v| walk(document, v)),
            _ => {}
        }
    }
    walk(document, document);
}

/// Panics if `value` is not what `schema` describes.
pub(crate) fn check(document: &Value, schema: &Value, value: &Value, at: &str) {
    if let Err(why) = holds(document, schema, value, at) {
        panic!("{why}");
    }
}

fn holds(document: &Value, schema: &Value, value: &Value, at: &str) -> Result<(), String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return holds(document, resolve(document, reference), value, at);
    }
    if let Some(choices) = schema["anyOf"].as_array() {
        let tried: Vec<_> = choices
            .iter()
            .map(|s| holds(document, s, value, at))
            .collect();
        return if tried.iter().any(Result::is_ok) {
            Ok(())
        } else {
            Err(format!("{tried:?}"))
        };
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        let is_match = |s: &&Value| holds(document, s, value, at).is_ok();
        return match choices.iter().filter(is_match).count() {
            1 => Ok(()),
            n => Err(format!("{at}: {value} matches {n} variants")),
        };
    }
    if let Some(constant) = schema.get("const")
        && constant != value
    {
        return Err(format!("{at}: {value} is not {constant}"));
    }
    if let Some(words) = schema["enum"].as_array()
        && !words.contains(value)
    {
        return Err(format!("{at}: {value} is none of {words:?}"));
    }
    let types: Vec<&str> = match &schema["type"] {
        Value::String(one) => vec![one],
        Value::Array(many) => many.iter().filter_map(Value::as_str).collect(),
        _ => vec![],
    };
    if !types.is_empty() && !types.iter().any(|t| is_a(value, t)) {
        return Err(format!("{at}: {value} is not {types:?}"));
    }
    if let Some(items) = value.as_array()
        && !schema["items"].is_null()
    {
        for (i, item) in items.iter().enumerate() {
            holds(document, &schema["items"], item, &format!("{at}[{i}]"))?;
        }
    }
    let Some(map) = value.as_object() else {
        return Ok(());
    };
    for name in schema["required"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
    {
        if !map.contains_key(name) {
            return Err(format!("{at}: `{name}` is promised and missing"));
        }
    }
    let more = &schema["additionalProperties"];
    for (name, inner) in map {
        let at = format!("{at}.{name}");
        match schema["properties"].get(name) {
            Some(schema) => holds(document, schema, inner, &at)?,
            None if more.is_object() => holds(document, more, inner, &at)?,
            None if more == true || (schema["properties"].is_null() && more != false) => {}
            None => return Err(format!("{at} is not described")),
        }
    }
    Ok(())
}

fn is_a(value: &Value, kind: &str) -> bool {
    match kind {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "string" => value.is_string(),
        "integer" => value.is_u64() || value.is_i64(),
        "number" => value.is_number(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        other => panic!("`{other}` is not a type"),
    }
}

#[test]
fn published_component_names_are_stable() {
    let document = hale_api::openapi_document();
    let schemas = document["components"]["schemas"].as_object().unwrap();
    for name in PUBLISHED_NAMES.split_whitespace() {
        assert!(schemas.contains_key(name), "{name} is gone");
    }
    // The generator numbers types that have the same name.
    for name in schemas.keys() {
        assert!(!name.ends_with(char::is_numeric), "rename {name}");
    }
}

#[test]
fn only_request_schemas_reject_unknown_fields() {
    let document = hale_api::openapi_document();
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        let is_closed = schema["additionalProperties"] == false;
        assert_eq!(is_closed, name.ends_with("Request"), "{name}");
    }
}

#[test]
fn descriptions_contain_no_rustdoc_links() {
    let document = hale_api::openapi_document().to_string();
    assert_eq!(document.split_once("[`").map(|(_, rest)| &rest[..40]), None);
}

#[test]
fn accepted_request_bodies_match_their_schemas() {
    let document = hale_api::openapi_document();
    let bodies = ROUTES.iter().filter_map(|route| route.body);
    for body in bodies.filter(|body| body.media == "application/json") {
        let name = (body.schema_name)();
        let example = serde_json::from_str(crate::body_for(&name)).unwrap();
        let schema = &document["components"]["schemas"][&*name];
        check(&document, schema, &example, &name);
        assert!(
            holds(&document, schema, &json!({"unknown": 1}), &name).is_err(),
            "{name}"
        );
    }
}

#[test]
fn a_tagged_enum_accepts_only_its_variants() {
    let document = hale_api::openapi_document();
    let schema = &document["components"]["schemas"]["ExecutionMode"];
    for (mode, is_valid) in [
        (json!({ "mode": "autonomous" }), true),
        (json!({ "mode": "manual", "by": "ana" }), true),
        (json!({ "mode": "manual" }), false),
        (json!({ "mode": "other" }), false),
    ] {
        assert_eq!(
            holds(&document, schema, &mode, "mode").is_ok(),
            is_valid,
            "{mode}"
        );
    }
}
