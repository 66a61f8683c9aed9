//! Finds thresholds and switches that come from message text, which anyone who can send a request
//! may write. Words may rank a playbook, say where to look and veto a run.

use crate::expand::{EMBEDDED, expand};
use crate::expr::Template;
use crate::expr::wording::Wording;
use crate::finding::Findings;
use crate::node::Node;
use std::collections::BTreeMap;

/// The facts that quote logs and responses.
const TEXT_FACTS: [&str; 6] = [
    "facts.log",
    "facts.cause.evidence",
    "facts.cause.summary",
    "facts.job.evidence",
    "facts.job.summary",
    "facts.health.body",
];
const SECTIONS: [&str; 5] = [
    "diagnose",
    "pre_execution_checks",
    "steps",
    "verification",
    "rollback",
];

/// Checks the values of a playbook in the order in which they are computed. A shared step is
/// checked in each playbook that uses it, because the rules depend on the section.
pub(super) fn check(root: &Node, findings: &mut Findings) {
    if root.get("metadata").is_none() {
        return;
    }
    let mut root = root.clone();
    expand(&mut root, &EMBEDDED, &mut Findings::default());
    let known = TEXT_FACTS.map(|fact| (fact.to_owned(), Wording::Excerpt));
    let known = BTreeMap::from(known);
    let mut flow = Flow { known, findings };
    flow.known.insert("incident".into(), Wording::Record);
    let entries = |section| root.get(section).map_or(&[][..], Node::entries);
    for (key, parameter) in entries("parameters") {
        let is_free_text =
            text(parameter, "type").starts_with("text") && parameter.get("one_of").is_none();
        let allowed = match is_free_text {
            true => Wording::Excerpt,
            false => Wording::Record,
        };
        if let Some(from) = parameter.get("from") {
            let found = flow.expression(from, allowed);
            flow.known.insert(format!("params.{}", key.name), found);
        }
    }
    for (key, value) in entries("target") {
        let found = flow.templates(value, Wording::Excerpt);
        flow.known.insert(format!("target.{}", key.name), found);
    }
    for section in SECTIONS {
        for step in root.get(section).map_or(&[][..], Node::items) {
            flow.step(section, step);
        }
    }
}

fn text<'a>(node: &'a Node, key: &str) -> &'a str {
    node.get(key).and_then(Node::text).unwrap_or_default()
}

struct Flow<'a> {
    /// What each variable has taken from messages, by its dotted path.
    known: BTreeMap<String, Wording>,
    findings: &'a mut Findings,
}

impl Flow<'_> {
    fn step(&mut self, section: &str, step: &Node) {
        // A probe only ranks its playbook.
        let input = match section {
            "diagnose" => Wording::Test,
            _ => Wording::Excerpt,
        };
        self.known.retain(|path, _| !path.starts_with("result"));
        let mut items = Wording::None;
        for (key, value) in step.entries() {
            let found = self.templates(value, input);
            if key.name == "items" {
                items = found;
            }
        }
        if ["journal", "log_check"].contains(&text(step, "type")) {
            items = Wording::Excerpt;
        }
        self.known.insert("item".into(), items);
        for member in ["items", "lines"] {
            self.define(step, member, items);
        }
        for (key, value) in step.get("values").map_or(&[][..], Node::entries) {
            let found = self.expression(value, Wording::Number);
            self.define(step, &key.name, found);
        }
        for (key, value) in step.entries() {
            let allowed = match key.name.as_str() {
                // It would switch a change on, or a check off.
                "when" => input,
                "condition" | "expect" | "where" | "skip" | "select" => Wording::Number,
                _ => continue,
            };
            self.expression(value, allowed);
        }
    }

    /// Records a member of a step's result.
    fn define(&mut self, step: &Node, member: &str, found: Wording) {
        let name = text(step, "name");
        for result in [
            "result",
            &format!("checks.{name}"),
            &format!("steps.{name}"),
        ] {
            self.known.insert(format!("{result}.{member}"), found);
        }
    }

    fn templates(&mut self, node: &Node, allowed: Wording) -> Wording {
        let mut most = Wording::None;
        let values = node.entries().iter().map(|(_, value)| value);
        for child in values.chain(node.items()) {
            most = most.max(self.templates(child, allowed));
        }
        if let Some(Ok(template)) = node.text().map(Template::parse) {
            for expression in template.expressions() {
                most = most.max(self.judge(node, expression, allowed));
            }
        }
        most
    }

    fn expression(&mut self, node: &Node, allowed: Wording) -> Wording {
        self.judge(node, node.text().unwrap_or_default(), allowed)
    }

    /// Returns what an expression takes from messages. One that takes too much is reported, and
    /// counts as nothing so that its uses are not reported too.
    fn judge(&mut self, node: &Node, expression: &str, allowed: Wording) -> Wording {
        let found = Wording::of(expression, &|path| self.variable(path));
        if found <= allowed {
            return found;
        }
        self.findings.warning(
            node.at,
            "a threshold or switch is taken from message text",
            "measure it, or let the operator set a parameter; to veto a run, use a `condition`",
        );
        Wording::None
    }

    fn variable(&self, path: &[String]) -> Wording {
        let found = (1..=path.len()).find_map(|length| {
            let (start, members) = path.split_at(length);
            let known = *self.known.get(&start.join("."))?;
            Some(members.iter().fold(known, |of, name| of.member(name)))
        });
        found.unwrap_or_default()
    }
}
