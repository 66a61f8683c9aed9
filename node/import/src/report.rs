//! The result of an import, and its text: a configuration file whose comments account for the rest.

use crate::inventory::{Line, Remark};
use hale_support::text::{self, MAX_WIDTH};
use serde::Serialize;
use serde_json::Value;

/// A table of the configuration.
#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) header: String,
    /// The paragraphs above it.
    pub(crate) comments: Vec<String>,
    /// The files of secrets that the operator must write, as clauses.
    pub(crate) tasks: Vec<String>,
    /// Whether it is commented out.
    pub(crate) is_disabled: bool,
    keys: Vec<(&'static str, Value)>,
}

impl Section {
    pub(crate) fn new(header: &str) -> Self {
        Self {
            header: header.to_owned(),
            comments: vec![],
            tasks: vec![],
            is_disabled: false,
            keys: vec![],
        }
    }

    /// Makes it the section of a service.
    pub(crate) fn name_service(&mut self, name: &str) {
        self.header = format!("[services.{}]", key(name));
    }

    /// Adds a key, unless the value is `None`.
    pub(crate) fn set(&mut self, key: &'static str, value: impl Serialize) {
        let value = serde_json::to_value(value)
            .ok()
            .filter(|value| !value.is_null());
        self.keys.extend(value.map(|value| (key, value)));
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|(own, _)| *own == key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(crate) fn to_toml(&self) -> String {
        let tasks = self
            .tasks
            .iter()
            .map(|task| format!("Before you uncomment it, {task}."));
        let paragraphs = self.comments.iter().cloned().chain(tasks);
        let mut toml: String = paragraphs
            .map(|paragraph| comment("", &paragraph))
            .collect();

        // Even an empty section of a service would allow repairs that otherwise need approval.
        if toml.is_empty() && self.is_empty() {
            return toml;
        }
        let prefix = if self.is_disabled || self.is_empty() {
            "# "
        } else {
            ""
        };
        toml += &format!("{prefix}{}\n", self.header);
        for (key, value) in &self.keys {
            toml += &format!("{prefix}{key} = {}\n", literal(value));
        }
        toml
    }
}

/// The converted configuration, and what has become of every other statement.
#[derive(Debug)]
pub struct Report {
    origins: Vec<String>,
    pub(crate) sections: Vec<Section>,
    /// The statements that the output lacks, in full or in part.
    pub unconverted: Vec<Remark>,
    /// The statements whose work Hale does already.
    pub covered: Vec<Remark>,
    /// The settings that concern only the other program.
    pub ignored: Vec<Line>,
}

impl Report {
    pub(crate) fn new(origins: Vec<String>, unconverted: Vec<Remark>, ignored: Vec<Line>) -> Self {
        Self {
            origins,
            sections: vec![],
            unconverted,
            covered: vec![],
            ignored,
        }
    }

    /// Orders the remarks by their reasons. A file that is included repeatedly has its own only once.
    pub(crate) fn sorted(mut self) -> Self {
        for remarks in [&mut self.unconverted, &mut self.covered] {
            remarks.sort_by(|a, b| (&a.reason, &a.line).cmp(&(&b.reason, &b.line)));
            remarks.dedup();
        }
        self.ignored.sort();
        self.ignored.dedup();
        self
    }

    /// Returns the number of sections whose header starts with a text.
    pub(crate) fn count(&self, header: &str) -> usize {
        self.active()
            .filter(|one| one.header.starts_with(header))
            .count()
    }

    /// Returns the number of checks in the output.
    pub fn checks(&self) -> usize {
        self.count("[[")
    }

    /// Returns the number of services that the output has settings for.
    pub fn services(&self) -> usize {
        self.count("[services.")
    }

    fn active(&self) -> impl Iterator<Item = &Section> {
        self.sections
            .iter()
            .filter(|one| !one.is_disabled && !one.is_empty())
    }

    /// Returns the configuration file.
    pub fn to_toml(&self) -> String {
        let origins = self.origins.join(", ");
        let mut parts = vec![comment("", &format!("Imported from {origins}."))];
        parts.extend(self.sections.iter().map(Section::to_toml));
        parts.push(remarks("NOT CONVERTED", &self.unconverted));
        parts.push(remarks("ALREADY COVERED", &self.covered));
        parts.push(self.ignored_settings());
        parts.retain(|part| !part.is_empty());
        parts.join("\n")
    }

    fn ignored_settings(&self) -> String {
        if self.ignored.is_empty() {
            return String::new();
        }
        let mut text = comment("", "IGNORED, because these settings check nothing");
        for of_file in self.ignored.chunk_by(|one, other| one.file == other.file) {
            let settings = of_file
                .iter()
                .map(|one| format!("{} ({})", one.text, one.line));
            let settings = Vec::from_iter(settings).join(", ");
            text += &comment("  ", &format!("{}: {settings}", of_file[0].file));
        }
        text
    }
}

/// Lists statements under their reasons.
fn remarks(title: &str, all: &[Remark]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let mut text = comment("", title);
    for alike in all.chunk_by(|one, other| one.reason == other.reason) {
        text += &format!("#\n{}", comment("", &alike[0].reason));
        for Remark { line, .. } in alike {
            let entry = text::one_line(&format!("{}: {}", line.place(), line.text));
            text += &format!("#   {entry}\n");
        }
    }
    text
}

/// Wraps a paragraph as a comment. No text of a source can end the comment.
fn comment(indent: &str, paragraph: &str) -> String {
    if paragraph.is_empty() {
        return String::new();
    }
    let lines = text::wrap(&text::one_line(paragraph), MAX_WIDTH - 2 - indent.len());
    lines
        .iter()
        .map(|line| format!("# {indent}{line}\n"))
        .collect()
}

fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    match !name.is_empty() && name.chars().all(is_bare) {
        true => name.to_owned(),
        false => literal(&name.into()),
    }
}

/// Formats a value. JSON's strings and numbers are valid TOML once hidden characters are escaped.
fn literal(value: &Value) -> String {
    match value {
        Value::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(literal)).join(", "))
        }
        Value::Object(table) => {
            let pairs = table
                .iter()
                .map(|(k, v)| format!("{} = {}", key(k), literal(v)));
            format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
        }
        other => text::escape(&other.to_string()),
    }
}
