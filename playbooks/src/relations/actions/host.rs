//! Lint rules for the step types in [`crate::language::host`].

use super::{belongs_to, command_line, only_looks};
use crate::expr::{Expr, Template};
use crate::finding::{Findings, nearest};
use crate::language::Action;
use crate::language::inspect::Source;
use crate::language::mode::FileMode;
use crate::node::Node;
use crate::relations::DIAGNOSE;
use crate::scripts::{self, SCRIPTS};
use hale_model::config_test::KnownTest;

/// A key, the variants of a step that take it, and those that require it.
type Key = (&'static str, &'static str, &'static str);

const FILE_KEYS: &[Key] = &[
    ("owner", "owner directory write copy", "owner"),
    ("recursive", "owner mode", ""),
    ("mode", "mode directory write copy", "mode"),
    ("pattern", "edit replace", "edit replace"),
    ("line", "edit", "edit"),
    ("append", "edit", ""),
    ("replacement", "replace", "replace"),
    ("content", "write", "write"),
    ("source", "copy", "copy"),
    ("target", "symlink", "symlink"),
    ("to", "move_aside", ""),
    ("validate", "edit replace write copy", ""),
    ("where", "sweep", "sweep"),
    ("skip", "sweep", ""),
    ("depth", "sweep", ""),
    ("older_than", "stat truncate delete compress", ""),
    ("min_bytes", "stat truncate delete compress", ""),
    ("limit", "stat truncate delete compress owner mode", ""),
];

/// The fields of `item` in the condition of a `sweep`.
const SWEEP_FIELDS: &str = "path name type size_bytes age_seconds changed_seconds accessed_seconds";

const INSPECT_KEYS: &[Key] = &[
    ("path", "files lines", "files lines"),
    ("depth", "files lines", ""),
    ("skip", "files lines", ""),
    ("follow", "files lines", ""),
    ("tail", "lines", ""),
    ("items", "list", "list"),
];

fn word<'a>(node: &'a Node, key: &str) -> &'a str {
    node.get(key).and_then(Node::text).unwrap_or_default()
}

pub(super) fn check(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    match word(node, "type") {
        "service" => service(section, node, root, findings),
        "script" => script(section, node, root, findings),
        "file" => file(node, root, findings),
        "inspect" => inspect(node, findings),
        "link" => {
            belongs_to(node, "operation", "check", &[("mtu", "set_mtu")], findings);
            if word(node, "operation") == "set_mtu" {
                require(node, "operation", "mtu", findings);
            }
        }
        "journal" => {
            if let (Some(unit), Some(_)) = (node.get("unit"), node.get("kernel")) {
                let message = "`unit` and `kernel` exclude each other";
                findings.error(unit.at, message, "remove one of them");
            }
        }
        _ => {}
    }
    if rolls_itself_back(node) && section != "steps" {
        let message = format!("a step in `{section}` cannot roll itself back");
        let instead = "move it to `steps`; Hale then adds its rollback";
        findings.error(node.at, message, instead);
    }
    let is_query = matches!(
        word(node, "type"),
        "journal" | "sysctl" | "link" | "mount" | "inspect" | "value"
    );
    if is_query && section == DIAGNOSE && node.get("expect").is_none() {
        let instead = "add `expect:` with a condition on `result`";
        findings.error(node.at, "the probe has no expected result", instead);
    }
}

pub(crate) fn rolls_itself_back(node: &Node) -> bool {
    let action = crate::typed::action(node);
    action.is_ok_and(|action| action.restores().is_some())
}

/// Returns whether the steps' own rollbacks leave nothing to explain: every other step is read-only
/// or controls a service.
pub(crate) fn needs_no_rollback(root: &Node) -> bool {
    let steps = root.get("steps").map_or(&[][..], Node::items);
    let is_irreversible = |node: &Node| match (word(node, "type"), word(node, "operation")) {
        _ if rolls_itself_back(node) => false,
        ("command" | "script", _) => true,
        ("file" | "process", operation) => !matches!(operation, "" | "stat" | "count"),
        _ => word(node, "method") == "POST" || node.get("writes").is_some_and(|w| w.json() == true),
    };
    steps.iter().any(rolls_itself_back) && !steps.iter().any(is_irreversible)
}

fn require(node: &Node, selector: &str, key: &str, findings: &mut Findings) {
    if node.get(key).is_none() {
        let message = format!("`{selector}: {}` requires `{key}`", word(node, selector));
        findings.error(node.at, message, format!("add `{key}:`"));
    }
}

fn service(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    let Some(operation) = node.get("operation") else {
        return;
    };
    if operation.text() != Some("test_config") {
        only_looks(section, "control a service", operation.at, findings);
    }
    belongs_to(node, "operation", "", &[("argv", "test_config")], findings);
    let Some(argv) = node.get("argv") else { return };
    let words: Vec<&str> = argv.items().iter().filter_map(Node::text).collect();
    // `nginx -s` also sends a signal.
    let only_tests = KnownTest::of(&words).is_some() && !words.contains(&"-s");
    if section == DIAGNOSE && !only_tests {
        let instead = "remove `argv`, or move the step to `pre_execution_checks`";
        findings.error(argv.at, "a probe cannot choose the test command", instead);
    }
    match argv.text() {
        None => command_line(argv, root, findings),
        Some(text) if is_configured(text, root) => {}
        Some(_) => {
            let instead = "use a list, or one `${…}` that reads a parameter or a service setting";
            findings.error(argv.at, "the program is chosen at run time", instead);
        }
    }
}

/// Returns whether a template is one expression whose value only the operator can influence.
fn is_configured(text: &str, root: &Node) -> bool {
    let paths = |source: &str| Expr::parse(source).map(|e| e.paths()).unwrap_or_default();
    let is_setting = |path: &Vec<String>| match path.as_slice() {
        [group, name, ..] if group == "params" => {
            let parameter = root.get("parameters").and_then(|all| all.get(name));
            let from = parameter.map_or("", |parameter| word(parameter, "from"));
            paths(from).iter().all(|path| path[0] == "service")
        }
        path => path[0] == "service",
    };
    Template::parse(text).is_ok_and(|template| {
        let mut expressions = template.expressions().into_iter();
        template.is_single() && expressions.all(|source| paths(source).iter().all(is_setting))
    })
}

fn script(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    if !matches!(section, "steps" | "rollback") {
        let instead = "move it to `steps`; use facts or a read-only step type here";
        findings.error(
            node.at,
            format!("a script cannot run in `{section}`"),
            instead,
        );
    }
    let name = word(node, "script");
    if let Some(key) = node.get("script").filter(|_| scripts::text(name).is_none()) {
        let instead = match nearest(name, SCRIPTS.iter().map(|(name, _)| *name)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => {
                "to run your own script, install it on the host and use a `command` step".into()
            }
        };
        findings.error(
            key.at,
            format!("`{name}` is not a built-in script"),
            instead,
        );
    }
    for argument in node.get("args").map_or(&[][..], Node::items) {
        super::argument(argument, false, root, findings);
    }
}

/// Checks the keys that depend on the value of `selector`, and a literal `pattern`.
fn keys(node: &Node, selector: &str, default: &str, all: &[Key], findings: &mut Findings) {
    let variant = node.get(selector).and_then(Node::text).unwrap_or(default);
    let is_in = |list: &str| list.split(' ').any(|known| known == variant);
    for (key, taken_by, required_by) in all {
        let given = node
            .get(key)
            .or_else(|| node.get(&format!("{key}_seconds")));
        if let Some(given) = given.filter(|_| !is_in(taken_by)) {
            let message = format!("`{key}` has no effect with `{selector}: {variant}`");
            findings.error(given.at, message, "remove it");
        } else if is_in(required_by) {
            require(node, selector, key, findings);
        }
    }
    if let Some(pattern) = node.get("pattern")
        && let Some(text) = pattern.text().and_then(crate::expr::rewrite::literal_text)
    {
        crate::check::compiles("`pattern`", pattern.at, &text, findings);
    }
}

fn inspect(node: &Node, findings: &mut Findings) {
    keys(node, "source", "files", INSPECT_KEYS, findings);
    let Ok(Action::Inspect(step)) = crate::typed::action(node) else {
        return;
    };
    for (key, source, expression) in [
        ("skip", Source::Files, &step.skip),
        ("where", step.source, &step.filter),
        ("sort", step.source, &step.sort),
        ("select", step.source, &step.select),
    ] {
        let (Some(known), Some(node)) = (source.fields(), node.get(key)) else {
            continue;
        };
        item_fields(node, expression.as_ref(), known, findings);
    }
}

fn item_fields(node: &Node, expression: Option<&Expr>, known: &str, findings: &mut Findings) {
    for path in expression.into_iter().flat_map(Expr::paths) {
        if let [item, field, ..] = path.as_slice()
            && item == "item"
            && !known.split(' ').any(|name| name == field)
        {
            let instead = format!("available fields: {}", known.replace(' ', ", "));
            findings.error(node.at, format!("unknown field `item.{field}`"), instead);
        }
    }
}

fn file(node: &Node, root: &Node, findings: &mut Findings) {
    keys(node, "operation", "stat", FILE_KEYS, findings);
    for filter in [node.get("where"), node.get("skip")].into_iter().flatten() {
        let expression = filter.text().and_then(|text| Expr::parse(text).ok());
        item_fields(filter, expression.as_ref(), SWEEP_FIELDS, findings);
    }
    if let Some(mode) = node.get("mode") {
        let is_valid = |text: &str| text.contains("${") || FileMode::parse(text).is_some();
        if !mode.text().is_some_and(is_valid) {
            let instead =
                "use octal digits in quotes, such as \"0640\", or a form such as u+rw,go-w";
            findings.error(
                mode.at,
                "`mode` is not an octal mode or a symbolic one",
                instead,
            );
        }
    }
    if let Some(validate) = node.get("validate") {
        command_line(validate, root, findings);
    }
}
