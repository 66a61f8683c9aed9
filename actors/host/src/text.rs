//! Patterns and excerpts for the text that services write.

use hale_model::pattern::Pattern;

const MAX_EXCERPT_CHARS: usize = 300;

/// Returns the redacted beginning of a text, on one line.
pub fn excerpt(text: &str) -> String {
    let redacted = hale_model::redact::output(text.trim());
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    let chars = redacted.chars().take(MAX_EXCERPT_CHARS);
    chars.map(printable).collect()
}

/// How runtimes report an uncaught error. A server's lines about its exit follow it.
pub static UNCAUGHT: Pattern = Pattern::new(
    r"\B(?-i:Error|Exception)( \[\w+\])?: |^(?-i:Error)\b|\(\w+(?-i:Error)\)$|^panic: ",
);
