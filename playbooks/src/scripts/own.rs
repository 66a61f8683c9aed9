//! The rules for the names and texts of a playbook's own scripts.

use crate::finding::Findings;
use crate::node::Node;
use crate::relations::SECTIONS;

/// The size limit of the scripts of all steps of a playbook. An approval request holds them in full,
/// and the ledger limits it to 64 KiB.
pub const MAX_SCRIPT_BYTES: usize = 32 << 10;
/// Their limit as JSON, in which a control character takes 6 bytes.
const MAX_ENCODED_BYTES: usize = 44 << 10;
/// The longest name of a script.
pub(crate) const MAX_NAME_BYTES: usize = 100;
/// The section that holds the texts by name.
pub(crate) const SECTION: &str = "scripts";

/// Why a script cannot be part of a playbook.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// The path is absolute, has `..`, or has a link that leads elsewhere.
    #[error("it is outside the playbook's directory")]
    Outside,
    /// The path is too long or has unusual characters.
    #[error("its name is not valid")]
    Name,
    /// The file does not exist.
    #[error("the file does not exist")]
    Missing,
    /// The file cannot be read, for this reason.
    #[error("{0}")]
    Unreadable(String),
    /// It exceeds [`MAX_SCRIPT_BYTES`].
    #[error("it is larger than the limit of {} KiB", MAX_SCRIPT_BYTES >> 10)]
    TooLarge,
    /// It is a binary file, or has another encoding.
    #[error("it is not UTF-8 text")]
    Binary,
    /// It has only white space.
    #[error("it is empty")]
    Empty,
    /// Its `#!` line is not valid.
    #[error("its `#!` line does not name an interpreter by its absolute path")]
    Interpreter,
    /// The playbook has a text under the same name as a file.
    #[error("the file differs from the text in the playbook's `scripts` section")]
    Ambiguous,
}

impl ScriptError {
    /// Returns the suggested fix.
    pub fn fix(&self) -> &'static str {
        match self {
            Self::Outside => {
                "copy it into that directory or below, and use a relative path without `..`"
            }
            Self::Name => "use at most 100 letters, digits and the characters `_-+@./`",
            Self::Missing | Self::Unreadable(_) => "check the path and its permissions",
            Self::TooLarge | Self::Binary => {
                "install a large or compiled program on the hosts, and call it from a short UTF-8 script"
            }
            Self::Empty => "write the commands that fix the fault into it",
            Self::Interpreter => "start it with a line such as `#!/usr/bin/env bash`",
            Self::Ambiguous => "remove one of them",
        }
    }

    pub(crate) fn report(&self, name: &Node, findings: &mut Findings) {
        let path = name.text().unwrap_or_default();
        findings.error(
            name.at,
            format!("cannot use the script `{path}`: {self}"),
            self.fix(),
        );
    }
}

/// Returns whether a name is a path. No built-in script has such a name, so a later release cannot
/// take the place of a playbook's own script.
pub(crate) fn is_path(name: &str) -> bool {
    name.contains(['.', '/'])
}

/// Checks the path of a script, which is relative to its playbook.
///
/// # Errors
/// If it leaves the directory or is not a plain name.
pub fn check_path(path: &str) -> Result<(), ScriptError> {
    let is_plain = |c: char| c.is_alphanumeric() || "_-+@./".contains(c);
    if path.starts_with('/') || path.split('/').any(|part| part == "..") {
        return Err(ScriptError::Outside);
    }
    let is_valid = path.len() <= MAX_NAME_BYTES && path.chars().all(is_plain);
    is_valid.then_some(()).ok_or(ScriptError::Name)
}

/// Returns the text of a script's file, without a byte order mark and with Unix line endings.
///
/// # Errors
/// If it is not a script that Hale can run.
pub fn decode(bytes: &[u8]) -> Result<String, ScriptError> {
    if bytes.len() > MAX_SCRIPT_BYTES {
        return Err(ScriptError::TooLarge);
    }
    let text = str::from_utf8(bytes).map_err(|_| ScriptError::Binary)?;
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    check_text(&text).map(|()| text)
}

pub(crate) fn check_text(text: &str) -> Result<(), ScriptError> {
    match text {
        _ if text.contains('\0') => Err(ScriptError::Binary),
        _ if text.trim().is_empty() => Err(ScriptError::Empty),
        _ if !interpreter(text).0.starts_with('/') => Err(ScriptError::Interpreter),
        _ => Ok(()),
    }
}

/// Returns the program of the `#!` line and its argument. As in execve(2), there is at most one.
pub(crate) fn interpreter(text: &str) -> (&str, Option<&str>) {
    let line = text.lines().next().and_then(|line| line.strip_prefix("#!"));
    let line = line.map_or("/bin/sh", str::trim);
    match line.split_once([' ', '\t']) {
        Some((program, argument)) => (program, Some(argument.trim())),
        None => (line, None),
    }
}

/// Returns the text of a script in a document.
pub(crate) fn text_in<'a>(root: &'a Node, name: &str) -> Option<&'a str> {
    root.get(SECTION)?
        .get(name)?
        .text()
        .filter(|_| is_path(name))
}

/// Returns the name of each step's own script, with its node.
pub(super) fn uses(root: &Node) -> impl Iterator<Item = (&str, &Node)> {
    let steps = SECTIONS.iter().flat_map(|section| root.list(section));
    let steps = steps.filter(|step| step.word("type") == "script");
    let names = steps.filter_map(|step| Some((step.word("script"), step.get("script")?)));
    names.filter(|(name, _)| is_path(name))
}

/// Checks that every script of a document is used, and that an approval request can show them all.
pub(crate) fn check_section(root: &Node, findings: &mut Findings) {
    for (key, _) in root.get(SECTION).map_or(&[][..], Node::entries) {
        if !uses(root).any(|(name, _)| name == key.name) {
            let instead =
                "remove it, or run it under a name that has a `.` or `/`, such as `fix.sh`";
            findings.error(
                key.at,
                format!("no step runs the script `{}`", key.name),
                instead,
            );
        }
    }
    let (mut bytes, mut encoded) = (0, 0);
    for (name, node) in uses(root) {
        let text = text_in(root, name).unwrap_or_default();
        bytes += text.len();
        encoded += serde_json::Value::from(text).to_string().len();
        let limit = match () {
            () if bytes > MAX_SCRIPT_BYTES => format!("{} KiB", MAX_SCRIPT_BYTES >> 10),
            () if encoded > MAX_ENCODED_BYTES => format!("{} KiB as JSON", MAX_ENCODED_BYTES >> 10),
            () => continue,
        };
        let message =
            format!("with `{name}`, the scripts of all steps exceed the limit of {limit}");
        return findings.error(node.at, message, ScriptError::TooLarge.fix());
    }
}
