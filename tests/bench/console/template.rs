//! Canonical JSON with placeholders. Canonicalizing 100,000 bodies one by one would take most of
//! the benchmark's time.

use hale_model::canonical;
use serde_json::Value;

/// A document, split at its placeholders.
pub(crate) struct Template(Vec<String>);

impl Template {
    /// Compiles a document. `$name$` stands for a part of a string, and the string `#$name$#` for
    /// a whole JSON value.
    pub(crate) fn new(document: &Value) -> Self {
        let text = String::from_utf8(canonical::to_bytes(document).unwrap()).unwrap();
        let text = text.replace("\"#$", "$").replace("$#\"", "$");
        Self(text.split('$').map(str::to_owned).collect())
    }

    /// Returns the document. It is canonical if no value needs escaping.
    pub(crate) fn fill(&self, values: &[(&str, String)]) -> String {
        let mut text = String::new();
        for pair in self.0.chunks(2) {
            text.push_str(&pair[0]);
            if let Some(name) = pair.get(1) {
                text.push_str(&values.iter().find(|(n, _)| n == name).unwrap().1);
            }
        }
        text
    }
}
