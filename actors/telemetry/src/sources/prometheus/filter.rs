//! Selects metrics by name.

use glob_match::glob_match;

#[derive(Debug)]
pub(crate) struct Filter {
    pub(crate) include: Vec<String>,
    pub(crate) exclude: Vec<String>,
}

impl Filter {
    /// Returns whether to keep a series. A pattern can match its own name or that of its family.
    pub(crate) fn keeps(&self, name: &str, family: &str) -> bool {
        let matches = |glob: &String| glob_match(glob, name) || glob_match(glob, family);
        // Hale exports what it receives. Taking that back would grow with every scrape.
        !name.starts_with("hale_external_")
            && (self.include.is_empty() || self.include.iter().any(matches))
            && !self.exclude.iter().any(matches)
    }
}
