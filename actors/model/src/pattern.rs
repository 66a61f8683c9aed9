//! Regular expressions that take no memory until they are used.

use regex::bytes::{Regex, RegexBuilder};
use std::sync::OnceLock;

/// A regular expression over ASCII that ignores case. It is compiled on first use.
pub struct Pattern {
    source: &'static str,
    compiled: OnceLock<Option<Regex>>,
}

impl Pattern {
    /// Creates a pattern. An invalid one matches nothing.
    pub const fn new(source: &'static str) -> Self {
        Self {
            source,
            compiled: OnceLock::new(),
        }
    }

    fn regex(&self) -> Option<&Regex> {
        let compile = || {
            let mut builder = RegexBuilder::new(self.source);
            let regex = builder.unicode(false).case_insensitive(true).build();
            debug_assert!(regex.is_ok(), "{regex:?}");
            regex.ok()
        };
        self.compiled.get_or_init(compile).as_ref()
    }

    /// Returns whether the pattern occurs in a text.
    pub fn matches(&self, text: &str) -> bool {
        self.regex().is_some_and(|r| r.is_match(text.as_bytes()))
    }

    /// Returns the groups that took part in the first match.
    pub fn groups<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let captures = self.regex().and_then(|r| r.captures(text.as_bytes()));
        let groups = captures.iter().flat_map(|c| c.iter().skip(1).flatten());
        groups.filter_map(|group| text.get(group.range())).collect()
    }

    /// Replaces every match. `${1}` stands for the first group.
    pub fn replace(&self, text: &str, with: &str) -> String {
        let Some(regex) = self.regex() else {
            return text.to_owned();
        };
        String::from_utf8_lossy(&regex.replace_all(text.as_bytes(), with.as_bytes())).into_owned()
    }
}
