//! Writes a document's tree as YAML.

use super::{Kind, Node};

/// The longest list that is written on one line.
const MAX_FLOW_BYTES: usize = 80;

impl Node {
    /// Returns YAML that reads back as the same values.
    pub(crate) fn to_yaml(&self) -> String {
        self.lines().join("\n") + "\n"
    }

    fn lines(&self) -> Vec<String> {
        if let Some(line) = self.inline() {
            return vec![line];
        }
        let mut lines = vec![];
        for item in self.items() {
            let marks = std::iter::once("- ").chain(std::iter::repeat("  "));
            lines.extend(marks.zip(item.lines()).map(|(m, l)| format!("{m}{l}")));
        }
        for (key, value) in self.entries() {
            let key = scalar(&key.name);
            match value.inline() {
                Some(line) => lines.push(format!("{key}: {line}")),
                None => {
                    lines.push(format!("{key}:"));
                    lines.extend(value.lines().iter().map(|line| format!("  {line}")));
                }
            }
        }
        lines
    }

    /// Returns the value on one line, unless it is a long list or a map with settings.
    fn inline(&self) -> Option<String> {
        match &self.kind {
            Kind::Text(text) => Some(scalar(text)),
            Kind::Map(entries) if entries.len() == 1 && self.is_obsolete() => {
                Some("{ obsolete: true }".to_owned())
            }
            Kind::Map(entries) => entries.is_empty().then(|| "{}".to_owned()),
            Kind::List(items) => {
                let items: Vec<_> = items.iter().map(Self::inline).collect::<Option<_>>()?;
                Some(format!("[{}]", items.join(", "))).filter(|l| l.len() <= MAX_FLOW_BYTES)
            }
            _ => Some(self.json().to_string()),
        }
    }
}

/// Returns a string, quoted unless YAML reads it as a string in every context.
fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 6] = ["true", "false", "null", "nan", "inf", "infinity"];
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./ ".contains(c);
    let starts_as_word = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/');
    if (starts_as_word || text.ends_with('s') && hale_model::duration::parse(text).is_some())
        && text.chars().all(is_plain)
        && text.trim() == text
        && !KEYWORDS.contains(&text.to_ascii_lowercase().as_str())
    {
        return text.to_owned();
    }
    quoted(text)
}

/// Returns a string in double quotes, on one line and without hidden characters.
pub(crate) fn quoted(text: &str) -> String {
    hale_model::review::visible(&serde_json::Value::from(text).to_string())
}
