//! Removes terminal color codes.

use std::borrow::Cow;

/// rsyslog writes the escape character in octal.
const ESCAPED: &str = "#033[";
const INTRODUCER: &str = "\x1b[";

/// Removes control sequences, each of which ends with a character from `@` to `~` (ECMA-48, 5.4).
pub(super) fn remove(text: &str) -> Cow<'_, str> {
    if !text.contains('\x1b') && !text.contains(ESCAPED) {
        return Cow::Borrowed(text);
    }
    // `tput sgr0` also selects a character set.
    let text = text.replace(ESCAPED, INTRODUCER).replace("\x1b(B", "");
    let mut parts = text.split(INTRODUCER);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after = part.split_once(|c| ('@'..='~').contains(&c));
        plain.push_str(after.map_or("", |(_, after)| after));
    }
    Cow::Owned(plain)
}
