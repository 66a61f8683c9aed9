//! Checks the shape of a document: its fields are known, their values are valid, and its
//! expressions parse and read only available variables.

use crate::expr::{EvalError, Expr, Template, aliases};
use crate::fields::FromNode;
use crate::finding::{Findings, Place, nearest, suggest};
use crate::node::{Kind, Node};
use crate::shape::{self, Field, Want};
use crate::steps::{DEFINITIONS, TYPES};
use std::collections::BTreeMap;

/// The variables of every expression. `anomaly_sigma` is an alias of `incident.sigma`.
pub(crate) const NAMES: [&str; 10] = [
    "incident",
    "facts",
    "target",
    "params",
    "tags",
    "steps",
    "checks",
    "service",
    "secret",
    "anomaly_sigma",
];

/// The fields of `incident`.
pub(crate) const INCIDENT_FIELDS: [&str; 23] = [
    "id",
    "host",
    "environment",
    "service",
    "severity",
    "title",
    "tags",
    "opened_at",
    "recurrence",
    "metric",
    "series",
    "labels",
    "value",
    "sigma",
    "expected",
    "trend_per_hour",
    "metrics",
    "anomalies",
    "events",
    "top_consumers",
    "failed_playbooks",
    "failed_tags",
    "learned_actions",
];

/// The longest regular expression once compiled, in bytes.
const MAX_REGEX_BYTES: usize = 1 << 20;

/// The position of an expression and the variables that it reads.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) at: Place,
    pub(crate) paths: Vec<Vec<String>>,
}

/// The result of the shape check, which `relations` continues from.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) findings: Findings,
    pub(crate) readings: Vec<Reading>,
}

/// Checks a whole document.
pub(crate) fn playbook(root: &Node, findings: Findings) -> Checked {
    let mut checked = Checked {
        findings,
        readings: vec![],
    };
    if root.is_map() {
        checked.object(root, "the playbook", shape::PLAYBOOK.iter());
    } else {
        let instead = "start with `metadata:`, `steps:`, `verification:` and `rollback:`";
        checked.findings.error(
            root.at,
            format!("a playbook must be a map, found {}", root.describe()),
            instead,
        );
    }
    checked
}

/// Checks one map against a list of fields.
pub(crate) fn fields(
    node: &Node,
    what: &str,
    fields: impl IntoIterator<Item = &'static Field>,
    findings: &mut Findings,
) {
    let mut checked = Checked {
        findings: std::mem::take(findings),
        readings: vec![],
    };
    checked.object(node, what, fields.into_iter());
    *findings = checked.findings;
}

/// Reports an invalid regular expression under the name `what`.
pub(crate) fn compiles(what: &str, at: Place, text: &str, findings: &mut Findings) {
    if let Err(e) = regex::RegexBuilder::new(text)
        .size_limit(MAX_REGEX_BYTES)
        .build()
    {
        let why = e.to_string();
        let why = why
            .lines()
            .last()
            .unwrap_or_default()
            .trim_start_matches("error: ");
        let instead =
            "use RE2 syntax, without lookaround or backreferences; escape a parenthesis as `\\(`";
        findings.error(
            at,
            format!("{what} is not a valid regular expression: {why}"),
            instead,
        );
    }
}

impl Checked {
    fn object(&mut self, node: &Node, what: &str, fields: impl Iterator<Item = &'static Field>) {
        let fields: Vec<_> = fields.collect();
        let Kind::Map(entries) = &node.kind else {
            let names: Vec<_> = fields.iter().map(|f| f.name).collect();
            let instead = format!("use a map with the fields {}", names.join(", "));
            self.findings.error(
                node.at,
                format!("{what} must be a map, found {}", node.describe()),
                instead,
            );
            return;
        };
        let mut given = BTreeMap::new();
        for (key, value) in entries {
            match shape::field_named(fields.iter().copied(), &key.name) {
                Some((field, in_seconds)) => {
                    if let Some(first) = given.insert(field.name, &key.name) {
                        let message = format!("`{first}` and `{}` set the same field", key.name);
                        self.findings.error(key.at, message, "remove one of them");
                    }
                    self.value(
                        &key.name,
                        if in_seconds {
                            seconds(field)
                        } else {
                            field.want
                        },
                        value,
                    );
                }
                None => self.unknown(key, what, &fields),
            }
        }
        for field in fields
            .iter()
            .filter(|f| f.needed && !given.contains_key(f.name))
        {
            let instead = format!("add `{}:`. {}", field.name, field.about);
            self.findings.error(
                node.at,
                format!("{what} is missing the required field `{}`", field.name),
                instead,
            );
        }
    }

    fn unknown(&mut self, key: &crate::node::Key, what: &str, fields: &[&'static Field]) {
        let names: Vec<_> = fields.iter().map(|f| f.name).collect();
        let here = names.join(", ");
        let near = nearest(&key.name, names.iter().copied());
        let instead = match (defined_in(&key.name), near) {
            (Some(home), _) => format!(
                "`{}` belongs to {home}; valid fields here: {here}",
                key.name
            ),
            (None, Some(near)) => format!("did you mean `{near}`?"),
            (None, None) => format!("valid fields: {here}"),
        };
        self.findings.error(
            key.at,
            format!("unknown field `{}` in {what}", key.name),
            instead,
        );
    }

    fn value(&mut self, name: &str, want: Want, node: &Node) {
        match want {
            Want::List(each) => self.list(name, *each, node),
            Want::OneOrMore(each) if matches!(node.kind, Kind::List(_)) => {
                self.list(name, *each, node)
            }
            Want::OneOrMore(one) => self.value(name, *one, node),
            Want::Map(each) => self.map(name, *each, node),
            Want::Object(fields) => self.object(node, &format!("`{name}`"), fields.iter()),
            Want::Parameter if node.is_obsolete() => {
                let what = format!("obsolete parameter `{name}`");
                self.object(node, &what, shape::OBSOLETE_PARAMETER.iter());
            }
            Want::Parameter => self.value(name, Want::Object(shape::PARAMETER), node),
            Want::Steps => self.steps(name, node),
            Want::Condition(also) => self.condition(name, also, node),
            Want::Template | Want::Bound => self.template(name, want, node),
            Want::Event => crate::events::check(node, &mut self.findings),
            Want::Regex => self.regex(name, node),
            _ => self.plain(name, want, node),
        }
    }

    fn list(&mut self, name: &str, each: Want, node: &Node) {
        if !matches!(node.kind, Kind::List(_)) {
            let message = format!("`{name}` must be a list, found {}", node.describe());
            self.findings
                .error(node.at, message, format!("put `- …` items under `{name}:`"));
        }
        for item in node.items() {
            self.value(name, each, item);
        }
    }

    fn map(&mut self, name: &str, each: Want, node: &Node) {
        if !matches!(node.kind, Kind::Map(_)) {
            let message = format!("`{name}` must be a map, found {}", node.describe());
            self.findings.error(
                node.at,
                message,
                format!("put `NAME: …` entries under `{name}:`"),
            );
        }
        for (key, value) in node.entries() {
            self.value(&key.name, each, value);
        }
    }

    fn steps(&mut self, name: &str, node: &Node) {
        if !matches!(node.kind, Kind::List(_)) {
            let message = format!("`{name}` must be a list, found {}", node.describe());
            let instead = format!("put items with `name:` and `type:` under `{name}:`");
            self.findings.error(node.at, message, instead);
        }
        for step in node.items() {
            let kind = step.get("type").and_then(Node::text);
            let what = match kind {
                Some(kind) if TYPES.contains(&kind) => format!("a step of type `{kind}`"),
                _ => "a step".into(),
            };
            if kind.is_some_and(|k| !TYPES.contains(&k)) {
                // The valid fields depend on the type.
                self.value("type", Want::OneOf(TYPES), step.get("type").unwrap_or(step));
            } else {
                self.object(step, &what, shape::step_fields(kind));
            }
        }
    }

    fn condition(&mut self, name: &str, also: &[&str], node: &Node) {
        let text = match &node.kind {
            Kind::Text(text) => text.clone(),
            Kind::Bool(b) => b.to_string(),
            _ => {
                return self.mistyped(
                    name,
                    node,
                    "an expression",
                    "use a string that contains a CEL expression",
                );
            }
        };
        if text.contains("${") {
            let instead = "remove `${` and `}`";
            return self.findings.error(
                node.at,
                format!("`{name}` is an expression, not a template"),
                instead,
            );
        }
        match Expr::from_source(&text) {
            Ok(expr) => self.reads(node.at, expr, also),
            Err(e) => self.bad_expression(node.at, &e),
        }
    }

    fn template(&mut self, name: &str, want: Want, node: &Node) {
        let text = match &node.kind {
            Kind::Text(text) => text,
            Kind::Number(_) | Kind::Bool(_) => {
                if let Some(written) = &node.written {
                    let why = format!("YAML parses `{written}` as {}", node.describe());
                    self.findings
                        .error(node.at, why, format!("quote it: \"{written}\""));
                }
                return;
            }
            _ => {
                let instead = "use a string, quoted if it contains `: ` or starts with a symbol";
                return self.mistyped(name, node, "a string", instead);
            }
        };
        if matches!(want, Want::Template) && text.contains('\0') {
            return self.mistyped(
                name,
                node,
                "a string without NUL bytes",
                "remove the NUL byte",
            );
        }
        match Template::from_source(text) {
            Ok(template) => {
                for expression in template.expressions() {
                    if let Ok(expr) = Expr::parse(expression) {
                        self.reads(node.at, expr, &[]);
                    }
                }
            }
            Err(e) => self.bad_expression(node.at, &e),
        }
    }

    fn bad_expression(&mut self, at: Place, error: &EvalError) {
        let instead = "use CEL, for example `incident.sigma >= 3.0`, `has(service.unit)` or \
         `steps.count.rows[0].idle > 0`";
        self.findings.error(at, error.to_string(), instead);
    }

    fn reads(&mut self, at: Place, expr: Expr, also: &[&str]) {
        for pattern in expr.patterns() {
            compiles(&format!("`{pattern}`"), at, &pattern, &mut self.findings);
        }
        crate::facts::check_expression(at, &expr, &mut self.findings);
        let paths: Vec<_> = expr.paths().into_iter().collect();
        for path in &paths {
            self.unreplaced_alias(at, path);
            let known = || NAMES.iter().chain(also).copied();
            if !known().any(|n| n == path[0]) && !is_type_name(&path[0]) {
                let instead = suggest(&path[0], known(), "available variables");
                self.findings
                    .error(at, format!("unknown variable `{}`", path[0]), instead);
            }
            if let ("incident", Some(member)) = (path[0].as_str(), path.get(1))
                && !INCIDENT_FIELDS.contains(&member.as_str())
            {
                let instead = match nearest(member, INCIDENT_FIELDS) {
                    Some(near) => format!("did you mean `incident.{near}`?"),
                    None => format!("available fields: {}", INCIDENT_FIELDS.join(", ")),
                };
                self.findings
                    .error(at, format!("unknown field `incident.{member}`"), instead);
            }
        }
        self.readings.push(Reading { at, paths });
    }

    /// Reports an alias that normalization left in place, because it would have no value.
    fn unreplaced_alias(&mut self, at: Place, path: &[String]) {
        let names: Vec<&str> = path.iter().map(String::as_str).collect();
        if let Some((position, _)) = aliases::find(&names) {
            let message = format!("`{}` cannot be read with index notation", names[position]);
            let instead = format!("use `{}`", names[..=position].join("."));
            self.findings.error(at, message, instead);
        }
    }

    fn regex(&mut self, name: &str, node: &Node) {
        let Some(text) = node.text() else {
            return self.mistyped(name, node, "a regular expression", "use a quoted string");
        };
        compiles(&format!("`{name}`"), node.at, text, &mut self.findings);
    }

    fn plain(&mut self, name: &str, want: Want, node: &Node) {
        let (fits, wanted, instead) = match want {
            Want::Text(max) => (
                node.text()
                    .is_some_and(|t| t.len() <= max && !t.trim().is_empty()),
                format!("a string of 1 to {max} bytes"),
                "use a string, quoted if it looks like a number".to_owned(),
            ),
            Want::Bool => (
                matches!(node.kind, Kind::Bool(_)),
                "a boolean".to_owned(),
                "use `true` or `false`".to_owned(),
            ),
            Want::Whole(min, max) => (
                matches!(&node.kind, Kind::Number(n) if n.as_i64().is_some_and(|n| (min..=max).contains(&n))),
                format!("an integer from {min} to {max}"),
                format!("use an integer from {min} to {max}"),
            ),
            Want::Decimal(min, max) => (
                matches!(&node.kind, Kind::Number(n) if n.as_f64().is_some_and(|n| (min..=max).contains(&n))),
                "a number".to_owned(),
                "use an unquoted number".to_owned(),
            ),
            Want::Bytes => (
                u64::from_node(node, want).is_some(),
                "a size in bytes".to_owned(),
                "use a number of bytes, or a size such as `64KiB` or `10MiB`".to_owned(),
            ),
            Want::Duration(max) => (
                node.text()
                    .and_then(hale_model::duration::parse)
                    .is_some_and(|d| d.as_secs() <= max),
                format!("a duration of at most {max} s"),
                format!("use a duration such as `90s` or `5m`, or `{name}_seconds: 90`"),
            ),
            Want::Scalar => (
                matches!(node.kind, Kind::Bool(_) | Kind::Number(_) | Kind::Text(_)),
                "a string, number or boolean".to_owned(),
                "use a single value".to_owned(),
            ),
            Want::OneOf(known) => {
                let near = node.text().and_then(|t| nearest(t, known.iter().copied()));
                let all = format!("use one of {}", known.join(", "));
                (
                    node.text().is_some_and(|t| known.contains(&t)),
                    format!("one of {}", known.join(", ")),
                    near.map_or(all, |near| format!("did you mean `{near}`?")),
                )
            }
            Want::Scope => (
                node.text().is_some_and(|t| {
                    matches!(t, "host" | "service")
                        || t.strip_prefix("custom:").is_some_and(is_name)
                }),
                "a scope".to_owned(),
                "use `host`, `service` or `custom:NAME`".to_owned(),
            ),
            _ => (true, String::new(), String::new()),
        };
        if !fits {
            self.mistyped(name, node, &wanted, &instead);
        }
    }

    fn mistyped(&mut self, name: &str, node: &Node, wanted: &str, instead: &str) {
        let message = format!("`{name}` must be {wanted}, found {}", node.describe());
        self.findings.error(node.at, message, instead);
    }
}

/// The types of CEL are values too: `type(x) == string`.
fn is_type_name(name: &str) -> bool {
    [
        "int",
        "uint",
        "double",
        "bool",
        "string",
        "bytes",
        "list",
        "map",
        "null_type",
        "type",
        "optional",
    ]
    .contains(&name)
}

/// Returns whether a string is not empty and has only letters, digits, `-` and `_`.
pub(crate) fn is_name(text: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    !text.is_empty() && text.chars().all(fits)
}

/// Returns what the `_seconds` form of a duration accepts: a number with the same limit.
fn seconds(field: &Field) -> Want {
    match field.want {
        Want::Duration(max) => Want::Decimal(0.0, max as f64),
        other => other,
    }
}

/// Returns the part of the language that has a field of this name, if any.
fn defined_in(name: &str) -> Option<String> {
    let has = |fields: &'static [Field]| shape::field_named(fields, name).is_some();
    if let Some((kind, _)) = DEFINITIONS.iter().find(|(_, own)| has(own.fields)) {
        return Some(format!("`type: {kind}`"));
    }
    if has(shape::COMMON) {
        return Some("a check or step".into());
    }
    shape::PLAYBOOK.iter().find_map(|f| match f.want {
        _ if f.name == name => Some("the top level".into()),
        Want::Object(fields) if has(fields) => Some(format!("`{}`", f.name)),
        _ => None,
    })
}
