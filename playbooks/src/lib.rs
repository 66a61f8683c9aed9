//! The playbook language: its parser, lint rules and built-in [`library`].
//!
//! YAML is parsed into a tree with positions (`node`), expanded (`expand`), checked against the
//! language's tables (`shape`, `check`, [`steps`]) and for consistency (`relations`), and converted
//! to a valid [`Playbook`]. [`lint`] reports each problem with its line and a fix. Conditions are
//! CEL ([`expr`]), values are typed, and there are no shell strings.

mod check;
mod default_checks;
pub mod effects;
mod events;
mod expand;
pub mod expr;
pub mod facts;
mod fields;
mod finding;
pub mod flow;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod group;
mod header;
pub mod language;
mod lazy;
mod library;
mod lint;
mod node;
mod quantity;
mod relations;
mod requirements;
mod review;
pub mod runbook;
mod safety;
mod schema;
pub mod scripts;
pub mod service_keys;
mod settle;
mod shape;
pub mod steps;
pub mod testing;
mod typed;

pub use events::EventPattern;
pub use expr::{Env, EvalError, Expr, Prepared, Template};
pub use facts::target_settings;
pub use finding::{Finding, FindingSeverity, Place, nearest};
pub use group::Group;
pub use header::Header;
pub use language::{
    Action, FailAction, Impact, Parameter, ParameterType, Playbook, Probe, Proof, Remedy,
    ScopeKind, SeriesPattern, Signature, Step, Weight,
};
pub use lazy::{LazyPlaybook, release_unused};
pub use library::{
    Bundle, Packed, Provider, built_in, built_in_headers, built_in_names, built_in_playbooks,
    built_in_vectors, library, shared_steps,
};
pub use lint::{lint, lint_for_library};
pub use node::MAX_PLAYBOOK_BYTES;
pub use requirements::Requirement;
pub use schema::schema;
pub use settle::{SettleError, settle};

use expand::{Definitions, EMBEDDED};
use finding::Findings;
use std::collections::BTreeMap;

/// Parses and checks one playbook.
///
/// # Errors
/// All findings, including warnings, if one of them is an error.
pub fn parse(file_name: &str, text: &str) -> Result<Playbook, Vec<Finding>> {
    let (playbook, findings) = parse_with(file_name, text, &EMBEDDED);
    playbook.ok_or(findings)
}

/// Parses a playbook that is known to be valid, such as a built-in one. This skips the checks, so
/// it is much faster than [`parse`]. Returns `None` if the text cannot be converted.
pub fn parse_linted(text: &str) -> Option<Playbook> {
    let mut root = node::read_placeless(text)?;
    let mut findings = Findings::default();
    expand::expand(&mut root, &EMBEDDED, &mut findings);
    typed::playbook(&root)
        .ok()
        .filter(|_| !findings.has_errors())
}

/// Returns a valid playbook as a self-contained file with the same digest: with what it inherits, and
/// with its shared steps written out. Returns `None` if it is self-contained already.
pub fn expanded(text: &str) -> Option<String> {
    let mut root = node::read_placeless(text)?;
    if !expand::expand(&mut root, &EMBEDDED, &mut Findings::default()) {
        return None;
    }
    let metadata = root.get_mut("metadata")?;
    metadata.remove("alias_of");
    metadata.remove("replace_diagnose");
    if let node::Kind::Map(sections) = &mut root.kind {
        let rank = |name: &str| shape::PLAYBOOK.iter().position(|field| field.name == name);
        sections.sort_by_key(|(key, _)| rank(&key.name));
    }
    Some(scripts::embedding::to_yaml(root))
}

/// Parses a library from pairs of a file's name and its text.
///
/// # Errors
/// The findings of all files, if one is an error or two playbooks have the same name.
pub fn load_all<F, T>(
    texts: impl IntoIterator<Item = (F, T)>,
) -> Result<Vec<Playbook>, Vec<Finding>>
where
    F: AsRef<str>,
    T: AsRef<str>,
{
    let mut playbooks: Vec<Playbook> = vec![];
    let mut findings = vec![];
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    for (file, text) in texts {
        let (playbook, found) = parse_with(file.as_ref(), text.as_ref(), &EMBEDDED);
        findings.extend(found);
        let Some(playbook) = playbook else { continue };
        match files.insert(playbook.name.to_string(), file.as_ref().to_owned()) {
            Some(first) => {
                let mut twice = Findings::of(file.as_ref());
                let message = format!("playbook `{}` is already defined in {first}", playbook.name);
                twice.error(Place::START, message, "rename or remove one of them");
                findings.extend(twice.sorted());
            }
            None => playbooks.push(playbook),
        }
    }
    if findings.iter().any(Finding::is_error) {
        return Err(findings);
    }
    Ok(playbooks)
}

fn parse_with(
    file: &str,
    text: &str,
    definitions: &Definitions,
) -> (Option<Playbook>, Vec<Finding>) {
    let mut findings = Findings::of(file);
    let root = match node::read(text) {
        Ok(root) => root,
        Err((at, why)) => {
            let instead = "use plain YAML: indent by 2 spaces, write `key: value`, avoid anchors, and quote \
             strings that contain `: ` or `#`";
            findings.error(at, format!("failed to parse YAML: {why}"), instead);
            return (None, findings.sorted());
        }
    };
    parse_tree(root, definitions, findings)
}

fn parse_tree(
    mut root: node::Node,
    definitions: &Definitions,
    mut findings: Findings,
) -> (Option<Playbook>, Vec<Finding>) {
    expand::expand(&mut root, definitions, &mut findings);
    if findings.has_errors() {
        return (None, findings.sorted());
    }
    let mut checked = check::playbook(&root, findings);
    if root.is_map() {
        relations::check(&root, &mut checked);
    }
    let mut findings = checked.findings;
    if findings.has_errors() {
        return (None, findings.sorted());
    }
    let playbook = match typed::playbook(&root) {
        Ok(playbook) => {
            safety::check(&playbook, &root, &mut findings);
            Some(playbook)
        }
        Err(why) => {
            findings.error(root.at, why, "correct the playbook");
            None
        }
    };
    (playbook, findings.sorted())
}
