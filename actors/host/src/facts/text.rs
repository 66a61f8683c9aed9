//! Patterns and excerpts for the text that facts read.

pub(super) use hale_model::pattern::Pattern;

const MAX_EXCERPT_CHARS: usize = 300;

/// Returns the redacted beginning of a text, on one line.
pub(crate) fn excerpt(text: &str) -> String {
    let redacted = hale_model::redact::output(text.trim());
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    let chars = redacted.chars().take(MAX_EXCERPT_CHARS);
    chars.map(printable).collect()
}
