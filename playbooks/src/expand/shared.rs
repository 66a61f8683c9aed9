//! Replaces each `- use: NAME` with the shared steps that it names.

use super::Definitions;
use super::arguments::Arguments;
use crate::check;
use crate::expr::{Expr, rewrite};
use crate::finding::{Findings, suggest};
use crate::node::{Kind, Node};
use crate::relations::{DIAGNOSE, SECTIONS};
use crate::shape;

/// Keys of a shared step that only a probe has, and keys that a probe cannot have. Dropping them
/// lets one definition serve as a probe and as a check.
const PROBE_KEYS: &[&str] = &["weight", "measures", "recheck"];
const RUN_KEYS: &[&str] = &["fail_action", "max_wait", "retries", "retry_delay"];

/// A limit on the work that a file can cause. A playbook may have far fewer steps.
const MAX_USES: usize = 200;

/// Expands every `use`, and returns whether there was one.
pub(super) fn include(root: &mut Node, definitions: &Definitions, findings: &mut Findings) -> bool {
    let mut uses = 0;
    for section in SECTIONS {
        let Some(Kind::List(items)) = root.get_mut(section).map(|list| &mut list.kind) else {
            continue;
        };
        for item in std::mem::take(items) {
            if item.get("use").is_none() {
                items.push(item);
                continue;
            }
            uses += 1;
            if uses > MAX_USES {
                let message = format!("the playbook uses more than {MAX_USES} shared steps");
                findings.error(item.at, message, "split it into several playbooks");
                return true;
            }
            items.extend(steps_of(&item, section, definitions, findings).unwrap_or_default());
        }
    }
    uses > 0
}

/// Returns the steps that one `use` stands for, or `None` after reporting why there are none.
fn steps_of(
    call: &Node,
    section: &str,
    definitions: &Definitions,
    findings: &mut Findings,
) -> Option<Vec<Node>> {
    let errors = findings.errors();
    check::fields(call, "a `use` step", shape::use_fields(), findings);
    if findings.errors() > errors {
        return None;
    }
    let (name, at) = call.get("use").and_then(|n| Some((n.text()?, n.at)))?;
    let Some(mut definition) = definitions.shared.get(name).cloned() else {
        let known = || definitions.shared.keys().map(String::as_str);
        let instead = suggest(name, known(), "shared steps");
        findings.error(at, format!("unknown shared step `{name}`"), instead);
        return None;
    };
    definition.move_to(at);
    let arguments = Arguments::bind(name, &definition, call, findings)?;
    let mut steps = definition.get("steps")?.items().to_vec();
    let names = names(name, &steps, call.get("name").and_then(Node::text));
    for (step, (_, new_name)) in steps.iter_mut().zip(&names) {
        let unused = if section == DIAGNOSE {
            RUN_KEYS
        } else {
            PROBE_KEYS
        };
        unused.iter().for_each(|key| remove_field(step, key));
        arguments.substitute(step, &names, findings);
        overlay(step, call);
        let name_at = call.get("name").map_or(call.at, |name| name.at);
        step.set("name", Node::new(name_at, Kind::Text(new_name.clone())));
        step.at = call.at;
    }
    findings.note_origin(at, format!("in shared step `{name}`"));
    Some(steps)
}

/// Returns each step's name in the definition and its name in the playbook.
fn names(shared: &str, steps: &[Node], given: Option<&str>) -> Vec<(String, String)> {
    let rename = |step: &Node| {
        let own = step.get("name").and_then(Node::text).unwrap_or(shared);
        let new = match (steps.len(), given) {
            (1, _) => given.unwrap_or(shared).to_owned(),
            (_, Some(prefix)) => format!("{prefix}_{own}"),
            (_, None) => own.to_owned(),
        };
        (own.to_owned(), new)
    };
    steps.iter().map(rename).collect()
}

/// Applies the keys that are written beside `use` to one of its steps.
fn overlay(step: &mut Node, call: &Node) {
    if (call.get("fail_action")).is_some_and(|action| action.text() != Some("wait")) {
        remove_field(step, "max_wait");
    }
    for (key, value) in call.entries() {
        match (key.name.as_str(), step.get("when")) {
            ("use" | "with" | "name", _) => {}
            ("when", Some(own)) => {
                let both = format!("{} && {}", operand(value), operand(own));
                step.set("when", Node::new(value.at, Kind::Text(both)));
            }
            (name, _) => {
                let field = shape::field_named(shape::COMMON, name);
                remove_field(step, field.map_or(name, |(field, _)| field.name));
                step.set(name, value.clone());
            }
        }
    }
}

/// Returns a condition in a form that can be combined with another.
fn operand(condition: &Node) -> String {
    let text = (condition.text()).map_or_else(|| condition.json().to_string(), str::to_owned);
    Expr::parse(&text).map_or(text, |expr| rewrite::operand(expr.as_str()))
}

/// Removes a field in both of its forms.
fn remove_field(step: &mut Node, name: &str) {
    step.remove(name);
    step.remove(&format!("{name}_seconds"));
}
