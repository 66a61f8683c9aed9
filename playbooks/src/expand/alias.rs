//! Fills in what a playbook with `metadata.alias_of` inherits from a built-in one.

use super::Definitions;
use crate::finding::{Findings, Place, nearest};
use crate::library;
use crate::node::{self, Kind, Node};
use crate::relations::DIAGNOSE;

/// The keys of `metadata` that describe the steps. The others describe the incident or the file.
const INHERITED: [&str; 8] = [
    "idempotent",
    "impact",
    "max_route",
    "remedy",
    "requires",
    "scope",
    "max_duration",
    "max_duration_seconds",
];

/// Merges the base into an alias, and returns whether the document is one.
pub(super) fn inherit(root: &mut Node, definitions: &Definitions, findings: &mut Findings) -> bool {
    let metadata = |key| root.get("metadata")?.get(key);
    let Some(alias_of) = metadata("alias_of") else {
        if let Some(flag) = metadata("replace_diagnose") {
            let message = "`replace_diagnose` applies only to an alias";
            findings.error(flag.at, message, "add `alias_of`, or remove it");
        }
        return false;
    };
    let replaces_probes = metadata("replace_diagnose").is_some_and(Node::is_true);
    let Some(mut base) = base(alias_of, definitions, findings) else {
        return true;
    };
    if replaces_probes {
        base.remove(DIAGNOSE);
    }
    for section in ["steps", "rollback"] {
        if let Some(own) = root.remove(section) {
            let instead = "remove the section, or remove `alias_of` and write a full playbook";
            findings.error(own.at, format!("an alias cannot have `{section}`"), instead);
        }
    }
    for (key, inherited) in base.entries() {
        match (key.name.as_str(), root.get_mut(&key.name)) {
            (name, None) => root.set(name, inherited.clone()),
            ("metadata", Some(own)) => merge_metadata(own, inherited),
            ("parameters", Some(own)) => merge_map(own, inherited, merge_parameter),
            ("target", Some(own)) => merge_map(own, inherited, |_, _| {}),
            (_, Some(own)) => {
                if let Kind::List(items) = &mut own.kind {
                    items.splice(0..0, inherited.items().iter().cloned());
                }
            }
        }
    }
    true
}

/// Returns the document that `alias_of` names, positioned at that name.
fn base(alias_of: &Node, definitions: &Definitions, findings: &mut Findings) -> Option<Node> {
    let Some(name) = alias_of.text() else {
        let message = format!("`alias_of` must be a name, found {}", alias_of.describe());
        findings.error(alias_of.at, message, "name one built-in playbook");
        return None;
    };
    let Some(text) = (definitions.built_in)(name) else {
        unknown(name, alias_of.at, findings);
        return None;
    };
    let mut base = node::read_placeless(&text)?;
    if let Some(original) = base.get("metadata")?.get("alias_of").and_then(Node::text) {
        let instead = format!("use `alias_of: {original}`");
        findings.error(alias_of.at, format!("`{name}` is itself an alias"), instead);
        return None;
    }
    base.move_to(alias_of.at);
    findings.note_origin(alias_of.at, format!("inherited from `{name}`"));
    Some(base)
}

fn unknown(name: &str, at: Place, findings: &mut Findings) {
    let instead = match nearest(name, library::built_in_names()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "`hale playbook ls` lists the playbooks; a custom one cannot have aliases".into(),
    };
    findings.error(at, format!("unknown built-in playbook `{name}`"), instead);
}

fn merge_metadata(own: &mut Node, base: &Node) {
    let names_services = own.get("services").is_some_and(|s| !s.items().is_empty());
    for key in INHERITED {
        let stem = key.trim_end_matches("_seconds");
        let is_set = own.get(stem).or(own.get(&format!("{stem}_seconds")));
        let Some(mut value) = base.get(key).filter(|_| is_set.is_none()).cloned() else {
            continue;
        };
        // An alias for certain products is their own restart, which ranking prefers.
        if names_services && value.text() == Some("generic_restart") {
            value.kind = Kind::Text("other".into());
        }
        own.set(key, value);
    }
}

/// Adds the inherited entries before the own ones, and calls `merge` for a key that both have.
fn merge_map(own: &mut Node, inherited: &Node, merge: fn(&mut Node, &Node)) {
    let Kind::Map(entries) = &mut own.kind else {
        return;
    };
    let mut merged = vec![];
    for (key, value) in inherited.entries() {
        match entries.iter().position(|(own, _)| own.name == key.name) {
            Some(index) => {
                let mut entry = entries.remove(index);
                merge(&mut entry.1, value);
                merged.push(entry);
            }
            None => merged.push((key.clone(), value.clone())),
        }
    }
    entries.splice(0..0, merged);
}

fn merge_parameter(own: &mut Node, inherited: &Node) {
    if own.is_obsolete() || inherited.is_obsolete() {
        return;
    }
    let mut inherited = inherited.clone();
    // `from` takes precedence over `default`, so it would hide the alias's value.
    if own.get("default").is_some() {
        inherited.remove("from");
    }
    merge_map(own, &inherited, |_, _| {});
}
