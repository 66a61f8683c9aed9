//! Parses the step types of [`crate::language::inspect`].

use super::{expr, flag, needed, one_or_more, size, template, text, whole};
use crate::language::Action;
use crate::language::inspect::{InspectStep, NamedValue, Source, ValueStep};
use crate::node::Node;

/// Returns the action, or `None` if the step has another type.
pub(super) fn action(node: &Node) -> Result<Option<Action>, String> {
    Ok(Some(
        match text(node, "type").unwrap_or_default().as_str() {
            "value" => {
                let all = needed(node.get("values"), "values")?;
                let named = |name: &String| {
                    let expression = needed(expr(all, name), "values")?;
                    Ok(NamedValue {
                        name: name.clone(),
                        expression,
                    })
                };
                let values = all.entries().iter().map(|(key, _)| named(&key.name));
                Action::Value(ValueStep {
                    verified: text(node, "verified"),
                    values: values.collect::<Result<_, String>>()?,
                })
            }
            "inspect" => Action::Inspect(InspectStep {
                source: match text(node, "source").unwrap_or_default().as_str() {
                    "files" => Source::Files,
                    "lines" => Source::Lines,
                    "processes" => Source::Processes,
                    "open_files" => Source::OpenFiles,
                    _ => Source::List,
                },
                path: one_or_more(node.get("path")),
                depth: whole(node, "depth"),
                follow: flag(node, "follow"),
                tail: size(node, "tail"),
                items: template(node, "items"),
                pattern: template(node, "pattern"),
                skip: expr(node, "skip"),
                filter: expr(node, "where"),
                sort: expr(node, "sort"),
                select: expr(node, "select"),
                first: whole(node, "first"),
                limit: whole(node, "limit"),
            }),
            _ => return Ok(None),
        },
    ))
}
