//! Lint: the checks of loading, and the rules of `review`.

use crate::expand::{Definitions, EMBEDDED};
use crate::finding::{Finding, FindingSeverity, Findings};
use crate::node::{self, Node};
use crate::{check, expand, library, parse_with, review, shape};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Returns the errors in a playbook and what could be better, in the order of the text.
pub fn lint(file_name: &str, text: &str) -> Vec<Finding> {
    let mut findings = parse_with(file_name, text, &EMBEDDED).1;
    if let Ok(root) = node::read(text) {
        let mut reviewed = Findings::of(file_name);
        review::check(text, &root, &mut reviewed);
        findings.extend(reviewed.sorted());
    }
    findings.sort_by_key(|finding| (finding.line, finding.column));
    findings
}

/// Lints a playbook or shared step by the rules of the built-in library: every warning is an error,
/// and `summary` is required.
pub fn lint_for_library(file_name: &str, text: &str) -> Vec<Finding> {
    let mut findings = match node::read(text) {
        Ok(root) if root.get("metadata").is_none() && root.get("summary").is_some() => {
            lint_shared(file_name, text, root)
        }
        Ok(root) => [missing_summary(file_name, &root), lint(file_name, text)].concat(),
        Err(_) => lint(file_name, text),
    };
    for finding in &mut findings {
        finding.severity = FindingSeverity::Error;
    }
    findings
}

fn missing_summary(file_name: &str, root: &Node) -> Vec<Finding> {
    let mut findings = Findings::of(file_name);
    if let Some(metadata) = root.get("metadata").filter(|m| m.get("summary").is_none()) {
        let instead = "add `summary:` with one line that says what the playbook does";
        findings.error(metadata.at, "the playbook has no summary", instead);
    }
    findings.sorted()
}

/// Checks a shared step's file, and the steps that a `use` with sample arguments expands to. What
/// depends on the section and on other steps is checked in each playbook that uses it.
fn lint_shared(file_name: &str, text: &str, root: Node) -> Vec<Finding> {
    let mut findings = Findings::of(file_name);
    let mut header = root.clone();
    let steps = header.remove("steps");
    check::fields(&header, "a shared step", shape::SHARED, &mut findings);
    review::check(text, &root, &mut findings);
    let steps = steps.as_ref().map_or(&[][..], Node::items);
    if steps.is_empty() {
        findings.error(root.at, "the file has no steps", "add `steps:`");
    }
    for step in steps {
        if step.get("use").is_some() {
            let message = "a shared step cannot use another one";
            findings.error(step.at, message, "list both in the playbook");
        } else if steps.len() > 1 && step.get("name").is_none() {
            findings.error(step.at, "the step has no name", "add `name:`");
        }
    }
    if findings.has_errors() {
        return findings.sorted();
    }
    let (name, at) = (library::name_of(file_name), steps[0].at);
    let call = json!({ "steps": [{ "use": name, "with": samples(&root) }] });
    let mut user = Node::from_json(at, &call);
    let definitions = Definitions {
        shared: BTreeMap::from([(name.to_owned(), root)]),
        built_in: |_| None,
    };
    expand::expand(&mut user, &definitions, &mut findings);
    check::fields(&user, "a shared step", shape::STEPS_ONLY, &mut findings);
    findings.sorted()
}

/// Returns a value for each parameter that has no default.
fn samples(definition: &Node) -> BTreeMap<&str, Value> {
    let parameters = definition.get("parameters").map_or(&[][..], Node::entries);
    let required = parameters
        .iter()
        .filter(|(_, p)| p.get("default").is_none());
    let sample = |parameter: &Node| {
        let allowed = parameter.get("one_of").and_then(|all| all.items().first());
        let kind = parameter.get("type").and_then(Node::text);
        match (allowed.or(parameter.get("min")), kind) {
            (Some(value), _) => value.json(),
            (_, Some("text")) if parameter.get("pattern").is_none() => json!("sample"),
            (_, Some("text" | "text_list")) => json!("${params.sample}"),
            (_, Some("boolean")) => json!(true),
            _ => json!(1),
        }
    };
    required.map(|(k, p)| (&*k.name, sample(p))).collect()
}
