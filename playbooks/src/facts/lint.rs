//! Checks what expressions read of the facts against `facts.txt`, which `hale-facts` generates. Each
//! line of it has a field's path and, for an enumeration, its values.

use super::{FACTS, TARGET};
use crate::expr::{Expr, Template};
use crate::finding::{Findings, Place, suggest};
use crate::node::Node;

const FIELDS: &str = include_str!("../../facts.txt");

fn fields() -> impl Iterator<Item = (&'static str, impl Iterator<Item = &'static str>)> {
    FIELDS.lines().filter_map(|line| {
        let mut words = line.split(' ');
        Some((words.next()?, words))
    })
}

/// Returns the names directly below a path; the facts themselves for an empty one.
fn children(path: &[String]) -> Vec<&'static str> {
    let prefix: String = path.iter().map(|name| format!("{name}.")).collect();
    let below = fields().filter_map(|(field, _)| field.strip_prefix(&prefix));
    below.filter(|name| !name.contains('.')).collect()
}

/// Reports unknown facts, fields and values in one expression.
pub(crate) fn check_expression(at: Place, expr: &Expr, findings: &mut Findings) {
    if !expr.as_str().contains(FACTS) {
        return;
    }
    for path in super::paths_in(expr) {
        if path.is_empty() {
            let instead = "name one fact, such as `facts.unit`; `hale facts` prints them";
            findings.error(at, "`facts` cannot be read as a whole", instead);
        }
        for (depth, name) in path.iter().enumerate() {
            let known = children(&path[..depth]);
            // Below a field without listed children, such as a map, any key may exist.
            if !known.is_empty() && !known.contains(&name.as_str()) {
                let what = if depth == 0 { "fact" } else { "field" };
                let message = format!("unknown {what} `facts.{}`", path[..=depth].join("."));
                findings.error(
                    at,
                    message,
                    suggest(name, known, &format!("available {what}s")),
                );
                break;
            }
        }
    }
    for (path, value) in expr.comparisons() {
        let name = path[1..].join(".");
        let field = fields().find(|(field, _)| path[0] == FACTS && *field == name);
        let known: Vec<&str> = field.into_iter().flat_map(|(_, values)| values).collect();
        if !known.is_empty() && !known.contains(&value.as_str()) {
            let message = format!("`facts.{name}` is never `{value}`");
            findings.error(at, message, suggest(&value, known, "available values"));
        }
    }
}

/// Reports `facts` and `target` in the sections that are evaluated before either exists.
pub(crate) fn check_sections(root: &Node, findings: &mut Findings) {
    let entries = |section| root.get(section).map_or(&[][..], Node::entries);
    let mut check = |node: &Node, source: &str, place: &str| {
        let paths = Expr::parse(source).map(|e| e.paths()).unwrap_or_default();
        let is_late = |root: &&String| [FACTS, TARGET, "secret"].contains(&root.as_str());
        let late = paths.iter().map(|path| &path[0]).find(is_late);
        if let Some(name) = late.filter(|name| place != "from" || *name != "secret") {
            let message = format!("`{name}` is not available in `{place}`");
            findings.error(node.at, message, "read it in the step that needs it");
        }
    };
    let from = entries("parameters").iter().map(|(_, p)| p.get("from"));
    for node in from.flatten() {
        check(node, node.text().unwrap_or_default(), "from");
    }
    for (_, node) in entries(TARGET) {
        let template = Template::parse(node.text().unwrap_or_default());
        for source in template.iter().flat_map(Template::expressions) {
            check(node, source, TARGET);
        }
    }
}
