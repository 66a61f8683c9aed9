//! Derives the component schemas of the OpenAPI document from the request and response types.

use crate::request::rules::FILLED_LINE;
use crate::routes::Content;
use hale_model::ledger::EntryRef;
use hale_model::{Decision, Digest, HostName, NodeId, Outcome, Timestamp};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

type Generate = fn(&mut SchemaGenerator) -> Schema;

/// Component names for generic types, which the generator inlines. Generated clients and other
/// documents may refer to these names, so they stay published.
const ALIASES: &[(&str, Generate)] = &[
    ("Count", u64::json_schema),
    ("MaybeCount", Option::<u64>::json_schema),
    ("MaybeDecision", Option::<Decision>::json_schema),
    ("MaybeDigest", Option::<Digest>::json_schema),
    ("MaybeEntryRef", Option::<EntryRef>::json_schema),
    ("MaybeId", Option::<HostName>::json_schema),
    ("MaybeNodeId", Option::<NodeId>::json_schema),
    ("MaybeNumber", Option::<f64>::json_schema),
    ("MaybeOutcome", Option::<Outcome>::json_schema),
    ("MaybeText", Option::<String>::json_schema),
    ("MaybeTime", Option::<Timestamp>::json_schema),
    ("NodeIds", Vec::<NodeId>::json_schema),
    ("Silent", Vec::<HostName>::json_schema),
    ("Tags", BTreeMap::<String, String>::json_schema),
    ("Texts", Vec::<String>::json_schema),
];

/// Collects the schemas that the operations refer to.
///
/// Requests and responses need separate generators: an `Option` field may be omitted from a
/// request, but is always present in a response.
pub(super) struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let settings = SchemaSettings::draft2020_12()
            .with(|s| s.definitions_path = "/components/schemas".into())
            .with_transform(RecursiveTransform(merge_constants));
        let responses = settings
            .clone()
            .for_serialize()
            .with_transform(RecursiveTransform(remove_number_format))
            .with_transform(RecursiveTransform(remove_input_rules));
        let requests = settings
            .for_deserialize()
            .with_transform(RecursiveTransform(limit_integer))
            .with_transform(RecursiveTransform(remove_number_format));
        Self {
            requests: requests.into_generator(),
            responses: responses.into_generator(),
        }
    }

    /// Registers a request body's schema and returns a reference to it.
    pub(super) fn request(&mut self, content: &Content) -> Schema {
        (content.schema)(&mut self.requests)
    }

    /// Returns whether a registered request body has a field that every caller must send.
    pub(super) fn has_required_fields(&self, content: &Content) -> bool {
        let schema = self.requests.definitions().get(&*(content.schema_name)());
        let required = schema.and_then(|schema| schema["required"].as_array());
        required.is_some_and(|names| names.iter().any(|name| name != "by"))
    }

    /// Registers a response body's schema and returns a reference to it.
    pub(super) fn response(&mut self, content: &Content) -> Schema {
        (content.schema)(&mut self.responses)
    }

    /// Returns all components by name.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        for (name, generate) in ALIASES {
            let schema = generate(&mut self.responses).to_value();
            self.responses
                .definitions_mut()
                .insert((*name).into(), schema);
        }
        // Only scalar types occur in both, and their schemas are the same in either direction.
        let mut components = self.requests.take_definitions(true);
        components.values_mut().for_each(describe_claimed_name);
        components.extend(self.responses.take_definitions(true));
        components
    }
}

/// States the maximum of a 64-bit integer, which only its format implied.
fn limit_integer(schema: &mut Schema) {
    if schema.get("format").is_some_and(|f| f == "uint64") && schema.get("maximum").is_none() {
        schema.insert("maximum".into(), u64::MAX.into());
    }
}

/// Removes formats such as `uint64`, which describe the Rust type and are not part of the API.
fn remove_number_format(schema: &mut Schema) {
    let format = schema.get("format").and_then(Value::as_str);
    if format.is_some_and(|format| format == "double" || format.starts_with("uint")) {
        schema.remove("format");
    }
}

/// Rewrites a `oneOf` of documented string constants as an `enum`, which client generators support
/// better. The descriptions of the values move to the description of the type.
fn merge_constants(schema: &mut Schema) {
    let Some(Value::Array(variants)) = schema.get("oneOf") else {
        return;
    };
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
    let mut description = text(schema.get("description")) + "\n";
    let mut values = Vec::new();
    for variant in variants {
        let Some(value) = variant["const"].as_str() else {
            return;
        };
        description += &format!("\n- `{value}`: {}", text(variant.get("description")));
        values.push(Value::from(value));
    }
    schema.remove("oneOf");
    schema.insert("type".into(), "string".into());
    schema.insert("enum".into(), values.into());
    schema.insert("description".into(), description.into());
}

/// Removes the keywords that only describe how Hale parses a type. In particular, clients must
/// accept unknown fields, because later versions add fields to responses.
fn remove_input_rules(schema: &mut Schema) {
    schema.remove("default");
    if schema.get("additionalProperties") == Some(&Value::Bool(false)) {
        schema.remove("additionalProperties");
    }
}

/// Documents `by` in a request. The handlers supply it for callers who are authenticated as people.
fn describe_claimed_name(schema: &mut Value) {
    let Some(by) = schema.pointer_mut("/properties/by") else {
        return;
    };
    by["description"] = "A name for the audit log, recorded as `claimed_name` beside the authenticated one. Required with a node's local token.".into();
    by["pattern"] = FILLED_LINE.into();
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        required.retain(|name| name != "by");
    }
}
