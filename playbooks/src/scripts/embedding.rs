//! Copies script files into the source of their playbook. From then on the playbook is one text, so
//! whatever stores, signs or restores it includes the scripts.

use super::own::{self, SECTION, ScriptError};
use crate::expand::EMBEDDED;
use crate::finding::{Finding, Findings};
use crate::node::{self, Kind, Node, quoted};
use hale_model::review::is_hidden;

/// Returns a playbook's source with the scripts that its steps name. `read` returns the content of a
/// path relative to the playbook. A source that names no file, or is not YAML, is returned unchanged.
///
/// # Errors
/// The findings for the scripts that cannot be used.
pub fn embed(
    file_name: &str,
    source: &str,
    mut read: impl FnMut(&str) -> Result<Vec<u8>, ScriptError>,
) -> Result<String, Vec<Finding>> {
    let Ok(mut root) = node::read(source) else {
        return Ok(source.to_owned());
    };
    let mut findings = Findings::of(file_name);
    let written = root.get(SECTION).cloned();
    let mut scripts = written.unwrap_or_else(|| Node::new(root.at, Kind::Map(vec![])));
    let count = scripts.entries().len();
    for (name, node) in own::uses(&root) {
        let text = own::check_path(name).and_then(|()| own::decode(&read(name)?));
        match (text, scripts.get(name)) {
            (Ok(text), None) => scripts.set(name, Node::new(node.at, Kind::Text(text))),
            (Ok(text), Some(known)) if known.text() == Some(&text) => {}
            (Ok(_), Some(_)) => ScriptError::Ambiguous.report(node, &mut findings),
            (Err(ScriptError::Missing), Some(_)) => {}
            (Err(error), _) => error.report(node, &mut findings),
        }
    }
    if findings.has_errors() {
        return Err(findings.sorted());
    }
    if scripts.entries().len() == count {
        return Ok(source.to_owned());
    }
    let newline = if source.ends_with('\n') { "" } else { "\n" };
    let appended = format!("{source}{newline}{}", section(&scripts));
    root.set(SECTION, scripts);
    if node::read(&appended).is_ok_and(|read| read.json() == root.json()) {
        return Ok(appended);
    }
    // Nothing can be appended to JSON, for example. Rewriting loses the positions, so check first.
    match crate::parse_tree(root.clone(), &EMBEDDED, findings) {
        (Some(_), _) => Ok(to_yaml(root)),
        (None, findings) => Err(findings),
    }
}

/// Writes a document with its scripts at the end.
pub(crate) fn to_yaml(mut root: Node) -> String {
    let scripts = root.remove(SECTION).filter(|all| !all.entries().is_empty());
    root.to_yaml() + &scripts.as_ref().map(section).unwrap_or_default()
}

/// Returns the number of lines that a document's scripts take.
pub(crate) fn line_count(root: &Node) -> usize {
    root.get(SECTION)
        .map_or(0, |all| section(all).lines().count())
}

fn section(scripts: &Node) -> String {
    let mut yaml = format!("{SECTION}:\n");
    for (key, script) in scripts.entries() {
        let text = script.text().unwrap_or_default();
        let value = block(text).unwrap_or_else(|| quoted(text) + "\n");
        yaml += &format!("  {}: {value}", quoted(&key.name));
    }
    // Without this line, white space at the end of the file would belong to the last script.
    yaml + "# End of the scripts.\n"
}

/// Returns text as a literal block, if that shows all of it and reads back unchanged.
fn block(text: &str) -> Option<String> {
    let indent = if text.starts_with(char::is_whitespace) {
        "2"
    } else {
        ""
    };
    let ending = if text.ends_with('\n') { '+' } else { '-' };
    let lines = Vec::from_iter(text.lines().map(|line| format!("    {line}\n")));
    let block = format!("|{indent}{ending}\n{}", lines.concat());
    let read = node::read_placeless(&format!("a:\n  b: {block}#\n"))?;
    (read.get("a")?.word("b") == text && !text.contains(is_hidden)).then_some(block)
}
