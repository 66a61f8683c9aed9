//! Reads test files.

use super::case::{Case, recording};
use super::{Outcome, Status};
use crate::check::{self, INCIDENT_FIELDS};
use crate::expr::Expr;
use crate::finding::{Finding, Findings, suggest};
use crate::node::{self, Node};
use crate::shape::{Field, Want, may, must};
use serde::Deserialize;
use serde_json::{Value, json};

/// The endings of a test file's name.
pub const TEST_SUFFIXES: [&str; 2] = [".test.yaml", ".test.yml"];

const TEXT: Want = Want::Text(500);
const MAP: Want = Want::Map(&Want::Any);

const FILE: &[Field] = &[
    may(
        "defaults",
        Want::Object(CASE.split_at(2).1),
        "Inputs for every case.",
    ),
    must(
        "cases",
        Want::List(&Want::Object(CASE)),
        "The situations to test.",
    ),
];

/// The first 2 fields identify a case, and the others are inputs.
const CASE: &[Field] = &[
    must("name", TEXT, "What the case is about."),
    must("expect", Want::Object(EXPECT), "What the playbook does."),
    may("facts", Want::Any, "A recording's path, or facts by name."),
    may("service", MAP, "The service's settings."),
    may("errors", Want::Map(&TEXT), "Facts that could not be read."),
    may("incident", MAP, "Fields of the incident."),
    may("tags", Want::Map(&Want::Scalar), "The host's tags."),
    may("params", MAP, "Values for parameters."),
    may("results", Want::Map(&MAP), "Results of steps, by name."),
];

const EXPECT: &[Field] = &[
    must(
        "outcome",
        Want::OneOf(Outcome::NAMES),
        "`runs`, `declines`, `fails` or `escalates`.",
    ),
    may("because", TEXT, "Where the playbook declines or fails."),
    may(
        "probes",
        Want::Map(&Want::OneOf(Status::OF_PROBES)),
        "The results of probes, by name.",
    ),
    may("steps", Want::List(&TEXT), "The steps that run, in order."),
    may("actions", Want::Map(&TEXT), "Text in a step's action."),
];

/// Returns whether a file holds tests. A playbook whose name has the same ending does not.
pub fn is_test_file(path: &str, text: &str) -> bool {
    let is_playbook = || match node::read_placeless(text) {
        Some(root) => root.get("metadata").is_some(),
        None => text.lines().any(|line| line.starts_with("metadata:")),
    };
    TEST_SUFFIXES.iter().any(|suffix| path.ends_with(suffix)) && !is_playbook()
}

/// Returns the errors in a test file, without opening the recordings that it names.
pub fn lint_cases(file_name: &str, text: &str) -> Vec<Finding> {
    let empty = |_: &str| Ok(json!({ "facts": {} }).to_string());
    read_cases(file_name, text, &empty)
        .err()
        .unwrap_or_default()
}

/// Reads the cases of a test file. `read` returns the text of a recording that the file names.
///
/// # Errors
/// What is wrong with the file or its recordings.
pub fn read_cases(
    file_name: &str,
    text: &str,
    read: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Vec<Case>, Vec<Finding>> {
    let mut findings = Findings::of(file_name);
    let cases = match node::read(text) {
        Ok(root) => cases(&root, read, &mut findings),
        Err((at, why)) => {
            let instead = "use plain YAML, without anchors; put common inputs in `defaults`";
            findings.error(at, format!("failed to parse YAML: {why}"), instead);
            vec![]
        }
    };
    match findings.has_errors() {
        true => Err(findings.sorted()),
        false => Ok(cases),
    }
}

fn cases(
    root: &Node,
    read: &dyn Fn(&str) -> Result<String, String>,
    findings: &mut Findings,
) -> Vec<Case> {
    check::fields(root, "the test file", FILE, findings);
    let Some(list) = root.get("cases").filter(|_| !findings.has_errors()) else {
        return vec![];
    };
    if list.items().is_empty() {
        findings.error(list.at, "the file has no cases", "add one");
    }
    let defaults = root.get("defaults").map(|node| layer(node, read, findings));
    let mut cases = vec![];
    for node in list.items() {
        let mut value = defaults.clone().unwrap_or(json!({}));
        // A recording is complete: a fact that it lacks does not apply.
        if node.get("facts").and_then(Node::text).is_some() {
            merge(&mut value, json!({ "facts": null, "errors": null }));
        }
        merge(&mut value, layer(node, read, findings));
        match Case::deserialize(value) {
            Ok(case) => cases.push(case),
            Err(e) => findings.error(node.at, format!("invalid case: {e}"), "check its recording"),
        }
    }
    cases
}

/// Returns a case or the defaults, on top of the recording that it names.
fn layer(
    node: &Node,
    read: &dyn Fn(&str) -> Result<String, String>,
    findings: &mut Findings,
) -> Value {
    check_incident(node, findings);
    let Some(facts) = node.get("facts") else {
        return node.json();
    };
    if facts.is_map() {
        check_facts("facts", facts, findings);
        return node.json();
    }
    let path = facts.text().ok_or("it is not a path".to_owned());
    match path.and_then(read).and_then(|text| recording(&text)) {
        Ok(mut recorded) => {
            let mut own = node.clone();
            own.remove("facts");
            merge(&mut recorded, own.json());
            recorded
        }
        Err(why) => {
            let message = format!("cannot read facts from {}: {why}", facts.json());
            let instead = "record them with `hale facts --service NAME --json > FILE`";
            findings.error(facts.at, message, instead);
            json!({})
        }
    }
}

/// Merges maps key by key. A null removes the key, and any other value replaces it.
fn merge(base: &mut Value, overlay: Value) {
    let Value::Object(overlay) = overlay else {
        *base = overlay;
        return;
    };
    let mut merged = base.as_object().cloned().unwrap_or_default();
    for (key, value) in overlay {
        if value.is_null() {
            merged.remove(&key);
        } else {
            merge(merged.entry(key).or_insert(Value::Null), value);
        }
    }
    *base = merged.into();
}

/// Reports facts, fields and values that no host can have, as lint does for an expression.
fn check_facts(path: &str, node: &Node, findings: &mut Findings) {
    for (key, value) in node.entries() {
        let path = format!("{path}.{}", key.name);
        let errors = findings.errors();
        let literal = value.text().map_or(json!(0), Value::from);
        if let Ok(expr) = Expr::parse(&format!("{path} == {literal}")) {
            crate::facts::check_expression(key.at, &expr, findings);
        }
        if findings.errors() == errors {
            check_facts(&path, value, findings);
        }
    }
}

fn check_incident(case: &Node, findings: &mut Findings) {
    for (key, _) in case.get("incident").map_or(&[][..], Node::entries) {
        if !INCIDENT_FIELDS.contains(&key.name.as_str()) {
            let instead = suggest(&key.name, INCIDENT_FIELDS, "available fields");
            let message = format!("unknown field `incident.{}`", key.name);
            findings.error(key.at, message, instead);
        }
    }
}
