//! Checks the relations between the parts of a playbook: references, the sections in which fields
//! apply, and the sections that a safe run needs.

mod results;
mod secrets;

use crate::check::{Checked, Reading, is_name};
use crate::finding::{Findings, Place, nearest, suggest};
use crate::node::Node;
use crate::settle;
use crate::steps::{Definition, Probing, rules};
use crate::typed::parameter;
use std::collections::BTreeMap;

/// The sections that hold checks and steps, in the order they run.
pub(crate) const SECTIONS: [&str; 5] = [
    DIAGNOSE,
    "pre_execution_checks",
    "steps",
    "verification",
    "rollback",
];
/// The section of probes, which run before a decision and separately from a run.
pub(crate) const DIAGNOSE: &str = "diagnose";
/// A decision waits for its probes, so their number and duration are limited.
const MAX_PROBES: usize = 5;
const MAX_PROBE_SECONDS: f64 = 7.0;

pub(crate) const MAX_SUMMARY_CHARS: usize = 100;
const MIN_DESCRIPTION: usize = 80;
const MAX_DESCRIPTION: usize = 1200;
const MAX_STEPS: usize = 100;

/// A check or step with its section.
struct Placed<'a> {
    section: &'static str,
    name: &'a str,
    node: &'a Node,
}

/// Checks a document whose shape has been checked.
pub(crate) fn check(root: &Node, checked: &mut Checked) {
    let Checked { findings, readings } = checked;
    let steps: Vec<Placed<'_>> = SECTIONS
        .into_iter()
        .flat_map(|section| {
            let items = root.list(section);
            items.iter().map(move |node| Placed {
                section,
                name: node.get("name").and_then(Node::text).unwrap_or_default(),
                node,
            })
        })
        .collect();
    metadata(root, findings);
    sections(root, &steps, findings);
    names_are_unique(&steps, findings);
    parameters(root, readings, findings);
    crate::facts::check_sections(root, findings);
    probes(root, &steps, findings);
    for step in &steps {
        section_rules(step, &steps, findings);
        rules::check(step.section, step.node, root, findings);
    }
    results::check(&steps, readings, findings);
    secrets::check(&steps, findings);
    crate::scripts::own::check_section(root, findings);
}

fn metadata(root: &Node, findings: &mut Findings) {
    let Some(meta) = root.get("metadata") else {
        return;
    };
    crate::requirements::check(meta, findings);
    let text = |name| meta.get(name).and_then(|n| n.text().map(|t| (n.at, t)));
    if let Some((at, name)) = text("name")
        && !(is_name(name) && name == name.to_lowercase() && name.len() >= 3 && !name.contains('-'))
    {
        let instead =
            "use lowercase words joined by `_`, starting with the product: `redis_memory_purge`";
        findings.error(
            at,
            format!("`{name}` is not a valid playbook name"),
            instead,
        );
    }
    if let Some((at, version)) = text("version")
        && !is_semantic(version)
    {
        let instead = "use MAJOR.MINOR.PATCH in quotes: \"1.0.0\"";
        findings.error(
            at,
            format!("`{version}` is not a semantic version"),
            instead,
        );
    }
    if let Some((at, summary)) = text("summary").map(|(at, text)| (at, text.trim()))
        && (summary.chars().count() > MAX_SUMMARY_CHARS || summary.contains(char::is_control))
    {
        let message =
            format!("`summary` must be one line of at most {MAX_SUMMARY_CHARS} characters");
        findings.error(at, message, "move the details to `description`");
    }
    if let Some((at, description)) = text("description") {
        let length = description.trim().chars().count();
        if length < MIN_DESCRIPTION {
            let instead =
                "describe the symptoms as alerts and logs word them, then the remediation";
            let message =
                format!("the description is too short for matching ({length} characters)");
            findings.error(at, message, instead);
        } else if length > MAX_DESCRIPTION {
            let instead = format!(
                "keep it below {MAX_DESCRIPTION} characters: symptoms first, details in each \
                 step's `reason`"
            );
            findings.warning(at, format!("the description is long ({length} characters) and will weakly match unrelated incidents"), instead);
        }
    }
    let is_ranked = meta.get("ranked").is_none_or(Node::is_true);
    if is_ranked && meta.get("signature").is_none_or(|s| s.entries().is_empty()) {
        let instead = "add `signature:` with `series:` (metric, direction), `events:` or `logs:`";
        findings.warning(
            meta.at,
            "the playbook has no signature, so it is matched by text only",
            instead,
        );
    }
    let flag = |name| meta.get(name).map(|n| n.json());
    if flag("idempotent") == Some(false.into()) && flag("max_route") == Some("execute".into()) {
        let at = meta.get("max_route").map_or(meta.at, |n| n.at);
        let instead = "set `max_route: ask`, or make every step safe to repeat";
        findings.warning(
            at,
            "the playbook is not idempotent, so it always needs approval",
            instead,
        );
    }
}

fn is_semantic(version: &str) -> bool {
    let core = version.split(['-', '+']).next().unwrap_or_default();
    let number = |p: &str| {
        p.len() <= 9
            && !p.is_empty()
            && p.chars().all(|c| c.is_ascii_digit())
            && (p == "0" || !p.starts_with('0'))
    };
    let parts: Vec<_> = core.split('.').collect();
    let suffix = &version[core.len()..];
    let clean = |c: char| c.is_ascii_alphanumeric() || "-.+".contains(c);
    parts.len() == 3
        && parts.into_iter().all(number)
        && suffix.len() != 1
        && suffix.chars().all(clean)
}

/// Returns whether the playbook only escalates to an operator.
pub(crate) fn only_escalates(root: &Node) -> bool {
    let route = root.get("metadata").and_then(|m| m.get("max_route"));
    route.and_then(Node::text) == Some("escalate")
}

fn sections(root: &Node, steps: &[Placed<'_>], findings: &mut Findings) {
    let has = |section| steps.iter().any(|s| s.section == section);
    if steps.len() > MAX_STEPS {
        let message = format!(
            "the playbook has {} checks and steps; the limit is {MAX_STEPS}",
            steps.len()
        );
        findings.error(root.at, message, "split it into several playbooks");
    }
    if only_escalates(root) && !has("steps") {
        return;
    }
    for (section, message, instead) in [
        (
            "steps",
            "the playbook has no steps",
            "add `steps:`, or set `max_route: escalate` if an operator must act",
        ),
        (
            "verification",
            "the playbook has no verification",
            "add `verification:` with checks of user-visible behaviour: a new connection, a \
             write, a health check",
        ),
    ] {
        if !has(section) {
            findings.error(root.at, message, instead);
        }
    }
    match (has("rollback"), root.get("no_rollback_reason")) {
        (false, None) if rules::needs_no_rollback(root) => {}
        (false, None) => findings.error(
            root.at,
            "the playbook has no rollback",
            "add `rollback:`, or explain in `no_rollback_reason:` why none is needed",
        ),
        (true, Some(reason)) => findings.warning(
            reason.at,
            "both `rollback` and `no_rollback_reason` are set",
            "remove one of them",
        ),
        _ => {}
    }
}

/// Checks the limits of probes, and the fields that apply in only one section.
fn probes(root: &Node, steps: &[Placed<'_>], findings: &mut Findings) {
    for step in steps.iter().filter(|s| s.section != DIAGNOSE) {
        for name in ["recheck", "ripens"] {
            if let Some(node) = step.node.get(name) {
                let message = format!("`{name}` applies only in `diagnose`");
                let instead = "remove it; to make a check wait, use `fail_action: wait`";
                findings.error(node.at, message, instead);
            }
        }
        if let Some(weight) = step.node.get("weight") {
            let instead = "move it to `diagnose`, or remove `weight`";
            findings.error(weight.at, "`weight` applies only in `diagnose`", instead);
        }
    }
    for (field, section) in [
        ("measures", DIAGNOSE),
        ("impact", "steps"),
        ("reverses", "steps"),
    ] {
        let misplaced = steps.iter().filter(|step| step.section != section);
        for node in misplaced.filter_map(|step| step.node.get(field)) {
            let message = format!("`{field}` applies only in `{section}`");
            findings.error(node.at, message, "remove it");
        }
    }
    let all = root.list(DIAGNOSE);
    if all.len() > MAX_PROBES {
        let message = format!(
            "the playbook has {} probes; the limit is {MAX_PROBES}",
            all.len()
        );
        findings.error(
            all[MAX_PROBES].at,
            message,
            "keep the most informative probes",
        );
    }
    for probe in all {
        for name in ["fail_action", "retries", "retry_delay", "undoes"] {
            if let Some(node) = probe.get(name) {
                let message = format!("`{name}` does not apply to a probe");
                let instead = "remove it; a probe without a result counts neither for nor against the playbook";
                findings.error(node.at, message, instead);
            }
        }
        let kind = probe.word("type");
        if Definition::named(kind).is_some_and(|own| own.probing == Probing::Forbidden) {
            let instead =
                "move it to `pre_execution_checks`; put identifying log lines in `signature.logs`";
            findings.error(
                probe.at,
                format!("a `{kind}` step cannot be a probe"),
                instead,
            );
        }
        let timeout = probe.get_or_seconds("timeout");
        let seconds = timeout.and_then(|n| match n.text() {
            Some(text) => hale_model::duration::parse(text).map(|d| d.as_secs_f64()),
            None => n.json().as_f64(),
        });
        if let (Some(node), Some(true)) = (timeout, seconds.map(|s| s > MAX_PROBE_SECONDS)) {
            let instead =
                format!("use at most `{MAX_PROBE_SECONDS}s`; the decision waits for the probe");
            findings.error(node.at, "the probe's time limit is too long", instead);
        }
    }
}

fn names_are_unique(steps: &[Placed<'_>], findings: &mut Findings) {
    let mut seen: BTreeMap<&str, Place> = BTreeMap::new();
    for step in steps.iter().filter(|s| !s.name.is_empty()) {
        let at = step.node.get("name").map_or(step.node.at, |n| n.at);
        if !is_name(step.name) || step.name.contains('-') {
            let instead =
                "use only letters, digits and `_`, so that expressions can read `steps.NAME`";
            findings.error(
                at,
                format!("`{}` is not a valid step name", step.name),
                instead,
            );
        }
        if let Some(first) = seen.insert(step.name, at) {
            let instead = format!("rename one of them; the first is on line {}", first.line);
            findings.error(at, format!("duplicate step name `{}`", step.name), instead);
        }
    }
}

fn parameters(root: &Node, readings: &[Reading], findings: &mut Findings) {
    let given = root.get("parameters").map_or(&[][..], Node::entries);
    let given: Vec<_> = given.iter().filter(|(_, p)| !p.is_obsolete()).collect();
    let names: Vec<&str> = given.iter().map(|(k, _)| k.name.as_str()).collect();
    let read = |name: &str| {
        readings.iter().any(|r| {
            r.paths
                .iter()
                .any(|p| p[0] == "params" && p.get(1).is_none_or(|n| n == name))
        })
    };
    for reading in readings {
        for name in reading
            .paths
            .iter()
            .filter(|p| p[0] == "params")
            .filter_map(|p| p.get(1))
        {
            if !names.contains(&name.as_str()) {
                let instead = match nearest(name, names.iter().copied()) {
                    Some(near) => format!("did you mean `params.{near}`?"),
                    None => format!(
                        "add it to `parameters:`; defined parameters: {}",
                        list(&names)
                    ),
                };
                findings.error(reading.at, format!("unknown parameter `{name}`"), instead);
            }
        }
    }
    for (key, node) in given {
        if !is_name(&key.name) || key.name.contains('-') {
            let instead = "use only letters, digits and `_`";
            findings.error(
                key.at,
                format!("`{}` is not a valid parameter name", key.name),
                instead,
            );
        }
        // An alias that replaces the probes may leave an inherited parameter without a reader.
        if !read(&key.name) && !findings.is_inserted(key.at) {
            let instead = format!("read it as `params.{}`, or remove it", key.name);
            findings.warning(
                key.at,
                format!("parameter `{}` is unused", key.name),
                instead,
            );
        }
        if node.get("default").is_none() && node.get("from").is_none() {
            let instead = "add `default:` or `from:`";
            findings.warning(
                key.at,
                format!(
                    "parameter `{}` has no default, so the playbook cannot run unattended",
                    key.name
                ),
                instead,
            );
        }
        if let (Some(default), Some(typed)) = (node.get("default"), parameter(&key.name, node))
            && let Err(why) = settle::admit(&typed, &default.json())
        {
            findings.error(
                default.at,
                format!("the default of `{}` {why}", key.name),
                "use a valid default",
            );
        }
    }
}

fn list(names: &[&str]) -> String {
    if names.is_empty() {
        "none".into()
    } else {
        names.join(", ")
    }
}

/// Checks that `fail_action`, `max_wait`, `hold` and `undoes` are valid in the step's section.
fn section_rules(step: &Placed<'_>, all: &[Placed<'_>], findings: &mut Findings) {
    let Placed { section, node, .. } = *step;
    let fails = node
        .get("fail_action")
        .and_then(|n| n.text().map(|t| (n.at, t)));
    let waits = node.get_or_seconds("max_wait");
    let is_rollback = |s: &Placed<'_>| s.section == "rollback" || rules::rolls_itself_back(s.node);
    match fails {
        Some((at, "wait")) if waits.is_none() => {
            findings.error(
                at,
                "`fail_action: wait` has no time limit",
                "add `max_wait_seconds: 60`",
            );
        }
        Some((at, "wait")) if section != "pre_execution_checks" => {
            let instead =
                "use `retries: 5` and `retry_delay: 2s` with `fail_action: rollback` or `escalate`";
            findings.warning(
                at,
                "`wait` aborts on timeout, which leaves the remediation incomplete",
                instead,
            );
        }
        Some((at, "rollback")) if section == "pre_execution_checks" => {
            findings.error(
                at,
                "a pre-execution check has nothing to roll back",
                "use `abort` or `escalate`",
            );
        }
        Some((at, "rollback")) if section == "rollback" => {
            findings.error(
                at,
                "a rollback step cannot use `fail_action: rollback`",
                "use `escalate` or `warn`",
            );
        }
        Some((at, "rollback")) if !all.iter().any(is_rollback) => {
            findings.warning(
                at,
                "`fail_action` is `rollback`, but the playbook has no rollback",
                "use `escalate`, or add `rollback:`",
            );
        }
        _ => {}
    }
    if let Some(node) = waits
        && fails.is_none_or(|(_, f)| f != "wait")
    {
        findings.warning(
            node.at,
            "`max_wait` has no effect without `fail_action: wait`",
            "add `fail_action: wait`, or remove it",
        );
    }
    let hold = node.get_or_seconds("hold");
    if let Some(hold) = hold
        && section != "verification"
    {
        findings.error(
            hold.at,
            "`hold` applies only in `verification`",
            "move it to `verification`, or add a `type: wait` step",
        );
    }
    if let Some(undoes) = node.get("undoes") {
        let name = undoes.text().unwrap_or_default();
        let names = all.iter().filter(|s| s.section == "steps").map(|s| s.name);
        if section != "rollback" {
            findings.error(
                undoes.at,
                "`undoes` applies only in `rollback`",
                "move it to `rollback`",
            );
        } else if !names.clone().any(|n| n == name) {
            let instead = suggest(name, names.clone(), "defined steps");
            findings.error(
                undoes.at,
                format!("`undoes` refers to unknown step `{name}`"),
                instead,
            );
        }
    }
}
