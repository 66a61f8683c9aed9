//! Fits text to the terminal by display width. Used by the demo and the client commands.

use hale_model::review::is_hidden;
use std::fmt::Write;
use unicode_width::UnicodeWidthChar;

/// The maximum width of output for operators, in columns.
pub const MAX_WIDTH: usize = 100;

/// Replaces the characters that control a terminal or reorder text, which a log line may contain.
pub fn clean(text: &str) -> String {
    text.replace(is_hidden, "\u{fffd}")
}

/// Spells out the same characters as `\u001b`. That leaves the meaning of JSON as it is.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_hidden(c) {
            write!(escaped, "\\u{:04x}", u32::from(c)).ok();
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Cleans text and joins its lines.
pub fn one_line(text: &str) -> String {
    clean(text).replace(['\n', '\t'], " ")
}

/// Returns each character with its width. Colour sequences have none.
fn measured(text: &str) -> impl Iterator<Item = (char, usize)> {
    let mut in_colour = false;
    text.chars().map(move |c| {
        let is_colour = in_colour || c == '\x1b';
        in_colour = is_colour && c != 'm';
        match c {
            _ if is_colour => (c, 0),
            // The emoji presentation selector widens the character before it.
            '\u{fe0f}' => (c, 1),
            _ => (c, c.width().unwrap_or(0)),
        }
    })
}

/// Returns the number of columns that a line occupies.
pub fn width(text: &str) -> usize {
    measured(text).map(|(_, width)| width).sum()
}

/// Splits after the longest prefix that fits `columns`.
fn split_at_width(text: &str, columns: usize) -> (&str, &str) {
    let (mut used, mut end) = (0, 0);
    for (c, width) in measured(text) {
        used += width;
        if used > columns {
            break;
        }
        end += c.len_utf8();
    }
    text.split_at(end)
}

/// Returns uncoloured text as one clean line of at most `columns`, ending in `…` if it was cut.
pub fn shorten(text: &str, columns: usize) -> String {
    let text = one_line(text);
    if width(&text) <= columns {
        return text;
    }
    let (head, _) = split_at_width(&text, columns.saturating_sub(1));
    format!("{}…", head.trim_end())
}

/// Breaks text into lines of at most `columns`. Splits a word only if it is wider than a line.
pub fn wrap(text: &str, columns: usize) -> Vec<String> {
    // A line must have room for one wide character.
    let columns = columns.max(2);
    let mut lines = Vec::new();
    for line in text.replace('\t', " ").split('\n') {
        let mut rest = line.trim_end();
        loop {
            let (head, tail) = split_at_width(rest, columns);
            let at_word_end = tail.is_empty() || tail.starts_with(' ');
            let end = match head.rfind(' ') {
                Some(space) if !at_word_end && space > 0 => space,
                _ => head.len(),
            };
            lines.push(rest[..end].trim_end().to_owned());
            rest = rest[end..].trim_start();
            if rest.is_empty() {
                break;
            }
        }
    }
    lines
}

/// Percent-encodes all but the unreserved characters (RFC 3986 section 2.1).
pub fn percent_encode(text: &str) -> String {
    let mut out = String::new();
    for b in text.bytes() {
        match b {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                out.push(b as char);
            }
            b => out.push_str(&format!("%{b:02X}")),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use unicode_width::UnicodeWidthStr;

    const SAMPLES: [&str; 5] = [
        "connection to db-01 refused after 3 attempts",
        "データベース接続がタイムアウトしました 再試行します",
        "/var/lib/postgresql/16/main/pg_wal/000000010000000000000042.partial",
        "cafe\u{301} ⚠\u{fe0f}⚠\u{fe0f} 🔥 Größe überschritten",
        "  two\nlines\twith a tab",
    ];

    #[test]
    fn wrapping_fits_every_width_and_loses_only_whitespace() {
        let letters = |text: &str| text.split_whitespace().collect::<String>();
        for text in SAMPLES {
            for columns in 2..80 {
                let lines = wrap(text, columns);
                assert!(lines.iter().all(|l| l.width() <= columns), "{lines:?}");
                assert_eq!(letters(&lines.concat()), letters(text));
            }
        }
        assert_eq!(wrap("one two three", 7), ["one two", "three"]);
    }

    #[test]
    fn shortening_fits_every_width_and_marks_the_cut() {
        for text in SAMPLES {
            for columns in 1..80 {
                let short = shorten(text, columns);
                assert!(short.width() <= columns, "{short}");
                assert!(short == one_line(text) || short.ends_with('…'), "{short}");
            }
        }
        assert_eq!(shorten("日本語のログ", 7), "日本語…");
        assert_eq!(shorten("a\x1b[2Jb", 10), "a\u{fffd}[2Jb");
    }

    #[test]
    fn control_codes_are_replaced_or_spelled_out() {
        let text = "a\x1b\r\x7f\u{9b}\u{202e}é\n";
        assert_eq!(clean(text), format!("a{}é\n", "\u{fffd}".repeat(5)));
        assert_eq!(escape(text), "a\\u001b\\u000d\\u007f\\u009b\\u202eé\n");
    }

    #[test]
    fn colours_have_no_width() {
        assert_eq!(width("\x1b[31mred\x1b[0m"), 3);
    }
}
