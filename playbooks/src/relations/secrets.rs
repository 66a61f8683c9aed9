//! Checks that no secret is used where it would be exposed.

use super::Placed;
use crate::expr::Template;
use crate::finding::{Findings, Place};
use crate::node::{Kind, Node};

/// Secrets may go only where they are not stored or shown: bound values, headers, a command's
/// environment. Its arguments stand in the process list for all to read.
pub(super) fn check(steps: &[Placed<'_>], findings: &mut Findings) {
    for step in steps {
        for (key, value) in step.node.entries() {
            let open = matches!(
                key.name.as_str(),
                "condition"
                    | "expect"
                    | "when"
                    | "argv"
                    | "path"
                    | "series"
                    | "unit"
                    | "match"
                    | "cwd"
                    | "stdin"
                    | "args"
                    | "validate"
                    | "line"
                    | "owner"
                    | "mode"
                    | "key"
                    | "value"
                    | "interface"
                    | "mtu"
                    | "values"
                    | "items"
                    | "pattern"
                    | "skip"
                    | "where"
                    | "sort"
                    | "select"
                    | "replacement"
                    | "content"
                    | "source"
                    | "target"
                    | "to"
            );
            if open && let Some(at) = names_a_secret(value) {
                let instead = "pass it in a command's `env:` or a query's `bind:`";
                findings.error(
                    at,
                    format!("a secret in `{}` would be exposed", key.name),
                    instead,
                );
            }
        }
    }
}

fn names_a_secret(node: &Node) -> Option<Place> {
    match &node.kind {
        Kind::Text(text) => {
            let reads = |e: &crate::Expr| e.paths().iter().any(|p| p[0] == "secret");
            let in_template = Template::parse(text).is_ok_and(|t| !t.secrets().is_empty());
            let in_condition = crate::Expr::parse(text).is_ok_and(|e| reads(&e));
            (in_template || in_condition).then_some(node.at)
        }
        Kind::List(items) => items.iter().find_map(names_a_secret),
        Kind::Map(entries) => entries.iter().find_map(|(_, v)| names_a_secret(v)),
        _ => None,
    }
}
