//! The rules that keep a playbook reviewable. They are errors in the built-in library and warnings
//! elsewhere. They judge a file as it is written: shared steps and bases have their own review.

mod messages;
mod privileges;
mod programs;
mod thresholds;

use crate::expr::Template;
use crate::finding::{Findings, Place};
use crate::node::{Kind, Node};
use crate::relations::SECTIONS;
use crate::scripts::embedding;

const MAX_LINES: usize = 150;
pub(crate) const MAX_EXPRESSION_CHARS: usize = 200;
/// A longer default is a program or a pattern, not a setting.
const MAX_DEFAULT_CHARS: usize = 120;

/// Adds a warning for each violation in a playbook or shared step.
pub(crate) fn check(text: &str, root: &Node, findings: &mut Findings) {
    let lines = text
        .lines()
        .count()
        .saturating_sub(embedding::line_count(root));
    if lines > MAX_LINES {
        findings.warning(
            Place::START,
            format!("the file has {lines} lines; more than {MAX_LINES} are hard to review"),
            "use facts and shared steps, or split the playbook",
        );
    }
    for (key, parameter) in root.get("parameters").map_or(&[][..], Node::entries) {
        expressions(parameter, findings);
        if let Some(default) = parameter.get("default") {
            setting(&key.name, default, findings);
        }
    }
    messages::check(root, findings);
    thresholds::check(root, findings);
    if let Some(target) = root.get("target") {
        expressions(target, findings);
    }
    for section in SECTIONS {
        for step in root.list(section) {
            expressions(step, findings);
            programs::check(step, findings);
            privileges::check(step, findings);
            for (key, value) in step.get("with").map_or(&[][..], Node::entries) {
                setting(&key.name, value, findings);
            }
        }
    }
}

/// Checks the length of every expression below a node.
fn expressions(node: &Node, findings: &mut Findings) {
    for (key, value) in node.entries() {
        match (key.name.as_str(), value.text()) {
            (key, Some(text)) if key == "from" || crate::shape::is_expression(key) => {
                length(text, value.at, findings);
            }
            ("values", None) => {
                for (_, value) in value.entries() {
                    length(value.text().unwrap_or_default(), value.at, findings);
                }
            }
            _ => expressions(value, findings),
        }
    }
    for item in node.items() {
        expressions(item, findings);
    }
    if let Some(Ok(template)) = node.text().map(Template::parse) {
        for expression in template.expressions() {
            length(expression, node.at, findings);
        }
    }
}

fn length(expression: &str, at: Place, findings: &mut Findings) {
    let words: Vec<&str> = expression.split_whitespace().collect();
    let chars = words.join(" ").chars().count();
    if chars > MAX_EXPRESSION_CHARS {
        findings.warning(
            at,
            format!(
                "the expression has {chars} characters; more than {MAX_EXPRESSION_CHARS} are hard \
                 to review"
            ),
            "read a fact, or split it into several named checks",
        );
    }
}

/// Checks that a parameter's value is a setting and not code.
fn setting(name: &str, value: &Node, findings: &mut Findings) {
    let is_long =
        |node: &Node| (node.text()).is_some_and(|t| t.chars().count() > MAX_DEFAULT_CHARS);
    let is_code = match &value.kind {
        Kind::List(items) => items.iter().any(is_long) || programs::inline(items).is_some(),
        _ => is_long(value),
    };
    if is_code {
        findings.warning(
            value.at,
            format!("`{name}` holds a program or a long pattern"),
            "use a fact or a typed step; a parameter should be a value that an operator may change",
        );
    }
}
