//! Checks that no secret is used where it would be exposed.

use super::Placed;
use crate::expr::Template;
use crate::finding::{Findings, Place};
use crate::node::{Kind, Node};
use crate::shape::{self, Want};

/// The keys that may hold a secret. The values of all others are stored or shown, as the arguments
/// of a command are in the process list.
const PRIVATE_KEYS: [&str; 5] = ["bind", "database", "env", "for_each", "url"];

fn is_exposed(key: &str) -> bool {
    let is_evaluated = |want: Want| {
        matches!(
            want.element(),
            Want::Template | Want::Bound | Want::Condition(_) | Want::Object(_)
        )
    };
    !PRIVATE_KEYS.contains(&key) && shape::wants_of(key).any(is_evaluated)
}

pub(super) fn check(steps: &[Placed<'_>], findings: &mut Findings) {
    for step in steps {
        for (key, value) in step.node.entries() {
            if is_exposed(&key.name)
                && let Some(at) = names_a_secret(value)
            {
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
