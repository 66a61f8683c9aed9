//! Generates the manual's list of facts, and the list that lint checks playbooks against, from the
//! facts' types. Update both with `UPDATE_EXPECT=1 cargo test -p hale-facts reference`.

use expect_test::expect_file;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;
use std::collections::BTreeMap;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
/// The generated part of the manual page follows this line.
const MARKER: &str = "<!-- Generated from actors/host/facts/src/facts/. -->\n";

pub(super) fn schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::default().for_serialize();
    let settings = settings.with(|settings| settings.inline_subschemas = true);
    settings.into_generator().root_schema_for::<T>().to_value()
}

/// A field, with the path from its fact: `holder.pid`, or `files[].path` within a list.
struct Field {
    path: String,
    kind: String,
    values: Vec<String>,
    description: String,
}

fn description(schema: &Value) -> String {
    let text = schema["description"].as_str().unwrap_or_default();
    text.replace('\n', " ").replace('|', "\\|")
}

/// Returns the schema of an optional value without its `null` alternative.
fn present(schema: &Value) -> &Value {
    schema["anyOf"].get(0).unwrap_or(schema)
}

fn kind(schema: &Value) -> String {
    let schema = present(schema);
    let name = schema["type"].get(0).unwrap_or(&schema["type"]);
    match name.as_str().unwrap_or("string") {
        "array" => format!("list of {}s", kind(&schema["items"])),
        name => name.to_owned(),
    }
}

/// Returns the values of an enumeration.
fn values(schema: &Value) -> Vec<String> {
    let items = |key: &str| present(schema)[key].as_array().into_iter().flatten();
    let own = items("enum").chain([&schema["const"]]);
    let own = own.filter_map(Value::as_str).map(str::to_owned);
    own.chain(items("oneOf").flat_map(values)).collect()
}

fn fields(prefix: &str, schema: &Value) -> Vec<Field> {
    let properties = present(schema)["properties"].as_object();
    let mut all = vec![];
    for (name, field) in properties.into_iter().flatten() {
        let path = format!("{prefix}{name}");
        let required = present(schema)["required"].as_array();
        let is_required = required.is_some_and(|names| names.iter().any(|n| n == name));
        let is_nullable = field["anyOf"].is_array() || field["type"].is_array();
        assert!(
            !(is_required && is_nullable),
            "`{path}` can be null; skip it when it is `None`, so that `has()` works"
        );
        all.push(Field {
            path: path.clone(),
            kind: kind(field) + if is_required { "" } else { ", optional" },
            values: values(field),
            description: description(field),
        });
        all.extend(fields(&format!("{path}."), field));
        all.extend(fields(&format!("{path}[]."), &present(field)["items"]));
    }
    all
}

fn sorted_schemas() -> Vec<(&'static str, Value)> {
    let mut schemas = super::schemas();
    schemas.sort_by_key(|(name, _)| *name);
    schemas
}

fn row(path: &str, field: &Field, remark: &str) -> String {
    let values = match field.values.is_empty() {
        true => String::new(),
        false => format!(" One of `{}`.", field.values.join("`, `")),
    };
    let (kind, meaning) = (&field.kind, &field.description);
    format!("| `{path}` | {kind} | {meaning}{values}{remark} |\n")
}

/// Returns the rows of the fields within `parent`, with paths that are relative to it.
fn members(parent: &Field, all: &[Field]) -> Vec<String> {
    let relative = |field: &Field| {
        let rest = field.path.strip_prefix(parent.path.as_str())?;
        let path = rest.trim_start_matches("[]").strip_prefix('.')?;
        Some(row(path, field, ""))
    };
    all.iter().filter_map(relative).collect()
}

/// Returns the rows of a fact. An object that `structures` already has refers to its first use.
fn rows(fact: &str, all: &[Field], structures: &mut BTreeMap<Vec<String>, String>) -> String {
    let (mut text, mut index) = (String::new(), 0);
    while index < all.len() {
        let field = &all[index];
        let (members, mut remark) = (members(field, all), String::new());
        if let Some(first) = structures.get(&members) {
            remark = format!(" The fields are those of `{first}`.");
            index += members.len();
        } else if !members.is_empty() {
            structures.insert(members, format!("facts.{fact}.{}", field.path));
        }
        text += &row(&field.path, field, &remark);
        index += 1;
    }
    text
}

#[test]
fn the_manual_lists_every_field() {
    let path = format!("{ROOT}/docs/facts.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let mut text = format!("{}{MARKER}", page.split_once(MARKER).unwrap().0);
    let mut structures = BTreeMap::new();
    for (name, schema) in sorted_schemas() {
        text += &format!("\n## `facts.{name}`\n\n{}\n\n", description(&schema));
        let all = fields("", &schema);
        for field in &all {
            assert!(!field.description.is_empty(), "{name}.{}", field.path);
        }
        text += "| Field | Type | Meaning |\n| --- | --- | --- |\n";
        text += &rows(name, &all, &mut structures);
    }
    expect_file![path].assert_eq(&text);
}

#[test]
fn lint_knows_every_field() {
    let mut text = String::new();
    for (name, schema) in sorted_schemas() {
        text += &format!("{name}\n");
        for field in fields(&format!("{name}."), &schema) {
            text += &[vec![field.path], field.values].concat().join(" ");
            text.push('\n');
        }
    }
    expect_file![format!("{ROOT}/playbooks/facts.txt")].assert_eq(&text);
}
