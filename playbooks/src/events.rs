//! `signature.events`: patterns over the kinds and fields of Hale's own events.

use crate::finding::{Findings, Place, nearest};
use crate::node::{Kind, Node};
use hale_model::event::{FieldType, matches_wildcard};
use hale_model::{Event, EventKind};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// One entry of `signature.events`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EventPattern {
    /// The kinds that match.
    pub kinds: Vec<EventKind>,
    /// The values that match, by field. In text, `*` stands for any characters.
    pub fields: BTreeMap<String, Vec<Value>>,
}

impl EventPattern {
    /// Returns whether an event has one of the kinds and, for each field, one of the values.
    pub fn matches(&self, event: &Event) -> bool {
        let is_equal = |wanted: &Value, found: &Value| match (wanted, found) {
            (Value::String(pattern), Value::String(text)) => matches_wildcard(pattern, text),
            _ => wanted == found,
        };
        let has_field = |(name, values): (&String, &Vec<Value>)| {
            let found = event.fields.get(name);
            found.is_some_and(|found| values.iter().any(|wanted| is_equal(wanted, found)))
        };
        self.kinds.contains(&event.kind) && self.fields.iter().all(has_field)
    }

    /// Converts an entry that has passed [`check`].
    pub(crate) fn of(node: &Node) -> Self {
        let kinds = node.get("kind").map_or(&[][..], values);
        let fields = node.entries().iter().filter(|(key, _)| key.name != "kind");
        let json = |node| values(node).iter().map(Node::json).collect();
        Self {
            kinds: kinds.iter().filter_map(kind_of).collect(),
            fields: fields.map(|(key, v)| (key.name.clone(), json(v))).collect(),
        }
    }
}

/// Returns the items of a list, or the single value.
fn values(node: &Node) -> &[Node] {
    match &node.kind {
        Kind::List(items) => items,
        _ => std::slice::from_ref(node),
    }
}

fn kind_of(node: &Node) -> Option<EventKind> {
    EventKind::named(node.text()?).filter(|kind| kind.is_structured())
}

fn kinds() -> impl Iterator<Item = EventKind> {
    EventKind::ALL.iter().copied().filter(|k| k.is_structured())
}

fn suggestion(name: &str, known: &[&str]) -> String {
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => "remove it".to_owned(),
        None => format!("use one of {}", known.join(", ")),
    }
}

/// Checks one entry against the table of event kinds.
pub(crate) fn check(node: &Node, findings: &mut Findings) {
    let Some(named) = node.get("kind") else {
        let message = "an entry of `events` must be a map with a `kind`";
        return findings.error(node.at, message, "write it as `{ kind: unit_failed }`");
    };
    for (key, value) in node.entries() {
        if values(value).is_empty() {
            let message = format!("`{}` is an empty list, which matches no event", key.name);
            findings.error(value.at, message, "list at least one value");
        }
    }
    let listed = values(named).iter().map(|kind| check_kind(kind, findings));
    let listed: Vec<_> = listed.flatten().collect();
    for (key, value) in node.entries().iter().filter(|(key, _)| key.name != "kind") {
        let types = listed
            .iter()
            .map(|kind| check_field(*kind, &key.name, key.at, findings));
        let types: Vec<_> = types.flatten().collect();
        for value in values(value) {
            check_value(&key.name, &types, value, findings);
        }
    }
}

fn check_kind(node: &Node, findings: &mut Findings) -> Option<EventKind> {
    let kind = kind_of(node);
    match node.text() {
        _ if kind.is_some() => {}
        Some("log") => {
            let message = "log lines have no fields to match";
            findings.error(node.at, message, "add a pattern to `signature.logs`");
        }
        name => {
            let known: Vec<_> = kinds().map(|kind| kind.spec().name).collect();
            let message = format!("unknown event kind {}", node.json());
            findings.error(node.at, message, suggestion(name.unwrap_or(""), &known));
        }
    }
    kind
}

fn check_field(
    kind: EventKind,
    name: &str,
    at: Place,
    findings: &mut Findings,
) -> Option<FieldType> {
    let field = kind.field(name);
    if field.is_none() {
        let known: Vec<_> = kind.spec().fields.iter().map(|field| field.name).collect();
        let message = format!("the event `{}` has no field `{name}`", kind.spec().name);
        findings.error(at, message, suggestion(name, &known));
    }
    field.map(|field| field.value)
}

/// Checks that the value is possible for at least one of the entry's kinds.
fn check_value(name: &str, types: &[FieldType], node: &Node, findings: &mut Findings) {
    let value = node.json();
    let Some(first) = types.first() else { return };
    if types.iter().any(|wanted| wanted.accepts(&value)) {
        return;
    }
    let instead = match first {
        FieldType::Text => "use a string, quoted if it looks like a number".to_owned(),
        FieldType::Integer => "use an unquoted integer".to_owned(),
        FieldType::Boolean => "use `true` or `false`".to_owned(),
        FieldType::OneOf(known) => suggestion(node.text().unwrap_or(""), known),
    };
    findings.error(node.at, format!("`{name}` is never {value}"), instead);
}

/// Returns the JSON Schema of an entry. Only [`check`] knows which kind has which field.
pub(crate) fn schema() -> Value {
    let one_or_more = |one: Value| json!({ "oneOf": [one, { "type": "array", "items": one }] });
    let names: Vec<_> = kinds().map(|kind| kind.spec().name).collect();
    let mut properties = Map::new();
    properties.insert("kind".into(), one_or_more(json!({ "enum": names })));
    for field in kinds().flat_map(|kind| kind.spec().fields) {
        let value = match field.value {
            FieldType::Text | FieldType::OneOf(_) => "string",
            FieldType::Integer => "integer",
            FieldType::Boolean => "boolean",
        };
        properties.insert(field.name.into(), one_or_more(json!({ "type": value })));
    }
    json!({
        "type": "object",
        "properties": properties,
        "required": ["kind"],
        "additionalProperties": false,
    })
}
