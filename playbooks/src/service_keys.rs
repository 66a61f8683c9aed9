//! The keys of `[services.NAME]`: which of them a playbook reads, and which Hale itself reads.

use crate::Playbook;
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::LazyLock;

const TABLE: &str = include_str!("../service_keys.txt");

/// The fields that only people read.
const PROSE: [&str; 2] = ["description", "reason"];

/// Matches `service.KEY`, `service.?KEY`, `service['KEY']` and `'KEY' in service`, and the same
/// for `target`. Parsing every expression instead would take seconds for the library.
static READ: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let member = r#"(?:^|[^A-Za-z0-9_./-])(service|target)(?:\.\??|\[\??['"])([A-Za-z0-9_]+)"#;
    let test = r#"['"]([A-Za-z0-9_]+)['"] in (?:service|target)(?:$|[^A-Za-z0-9_.])"#;
    Regex::new(&format!("{member}|{test}")).ok()
});

/// A row of `service_keys.txt`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceKey {
    /// The key.
    pub name: &'static str,
    /// Whether a sensor, fact, guard or step reads it, apart from the expressions of playbooks.
    pub is_read_by_hale: bool,
    /// The type of its value.
    pub kind: &'static str,
    /// What applies without it; empty if nothing does.
    pub default: &'static str,
    /// What it means, in Markdown.
    pub meaning: &'static str,
}

/// Returns the keys that Hale itself reads, and those that no playbook parameter describes.
pub fn described() -> impl Iterator<Item = ServiceKey> {
    let rows = TABLE.lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(|row| {
        let mut cells = row.splitn(5, '|').map(str::trim);
        Some(ServiceKey {
            name: cells.next()?,
            is_read_by_hale: cells.next()? == "hale",
            kind: cells.next()?,
            default: cells.next()?,
            meaning: cells.next()?,
        })
    })
}

/// Returns whether Hale itself reads a key. Any `PRODUCT_conf` names a configuration file.
pub fn is_read_by_hale(key: &str) -> bool {
    key.ends_with("_conf") || described().any(|known| known.is_read_by_hale && known.name == key)
}

impl Playbook {
    /// Returns the keys of the service that its expressions name.
    pub fn service_keys(&self) -> BTreeSet<String> {
        let parts = json!([
            self.parameters,
            self.target,
            self.diagnose,
            self.pre_execution_checks,
            self.steps,
            self.verification,
            self.rollback,
        ]);
        let mut keys = BTreeSet::new();
        self.collect_keys(&parts, &mut keys);
        keys
    }

    fn collect_keys(&self, value: &Value, keys: &mut BTreeSet<String>) {
        match value {
            Value::String(text) if text.contains("service") || text.contains("target") => {
                for found in READ.iter().flat_map(|read| read.captures_iter(text)) {
                    let key = found.get(2).or(found.get(3)).map_or("", |k| k.as_str());
                    let is_overlaid = found.get(1).is_some_and(|v| v.as_str() == "target")
                        && self.target.iter().any(|(own, _)| own == key);
                    if !is_overlaid {
                        keys.insert(key.to_owned());
                    }
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.collect_keys(item, keys)),
            Value::Object(fields) => {
                let code = fields.iter().filter(|(k, _)| !PROSE.contains(&k.as_str()));
                code.for_each(|(_, field)| self.collect_keys(field, keys));
            }
            _ => {}
        }
    }
}
