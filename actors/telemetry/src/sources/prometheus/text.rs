//! Parses lines of the text format 0.0.4 and of OpenMetrics. Only [`labels`] allocates.

use super::Type;
use std::borrow::Cow;

/// The maximum number of labels with a value that are read from one line. It is so far above the
/// limit of a series that the store refuses what was cut.
const MAX_LINE_LABELS: usize = 64;

/// Whether each byte can be part of a metric's name.
static IS_IN_NAME: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0u8);
    while byte.is_ascii() {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':' | b'.');
        byte += 1;
    }
    table
};

#[derive(Debug, PartialEq)]
pub(super) enum Line<'a> {
    /// A blank line or a comment.
    Other,
    Type(&'a str, Type),
    Sample {
        /// The name with the labels, as written.
        series: &'a str,
        name: &'a str,
        value: f64,
        /// In milliseconds for the text format and in seconds for OpenMetrics.
        timestamp: Option<f64>,
    },
}

/// Splits a response into lines. Returns `None` for a sample that is not UTF-8.
pub(super) fn lines(body: &[u8]) -> impl Iterator<Item = Option<&str>> {
    // One check of the whole response is several times faster than one for each line.
    let (valid, invalid) = str::from_utf8(body).map_or(("", body), |text| (text, &[]));
    // A response that is joined from files can have a byte order mark in any line.
    let valid = valid.split_terminator('\n').map(|line| {
        let bom = line.len() - crate::lines::without_bom(line.as_bytes()).len();
        line.get(bom..)
    });
    valid.chain(invalid.split_inclusive(|b| *b == b'\n').map(|line| {
        let line = crate::lines::without_bom(line).trim_ascii();
        let text = str::from_utf8(line).ok();
        text.or(line.starts_with(b"#").then_some(""))
    }))
}

/// Returns `None` if the line is malformed. `expected` is empty or the `series` of an earlier
/// sample. If the line repeats it, its labels are not scanned again.
pub(super) fn line<'a>(line: &'a str, expected: &[u8]) -> Option<Line<'a>> {
    let line = line.trim_ascii();
    if let Some(comment) = line.strip_prefix('#') {
        let mut words = comment.split_ascii_whitespace();
        return Some(match words.next() {
            Some("TYPE") => Line::Type(words.next()?.trim_matches('"'), Type::parse(words.next()?)),
            _ => Line::Other,
        });
    }
    if line.is_empty() {
        return Some(Line::Other);
    }
    let (mut name, rest) = line.split_at(line.bytes().position(|b| !IS_IN_NAME[usize::from(b)])?);
    let rest = match rest.trim_ascii_start().strip_prefix('{') {
        Some(labels) => {
            if name.is_empty() {
                // Prometheus 3 quotes a name with other characters: `{"a-b",c="d"}`.
                name = quoted(labels)?.0;
            }
            match expected.ends_with(b"}") && line.as_bytes().starts_with(expected) {
                true => line.get(expected.len()..)?,
                false => after_labels(labels)?,
            }
        }
        None if rest.starts_with([' ', '\t']) => rest,
        None => return None,
    };
    // An exemplar follows a `#`.
    let mut words = rest
        .split_ascii_whitespace()
        .take_while(|word| *word != "#");
    let value = words.next()?.parse().ok()?;
    let timestamp = words.next().map(str::parse).transpose().ok()?;
    let series = &line[..line.len() - rest.len()];
    let is_valid = words.next().is_none() && !name.starts_with(|c: char| c.is_ascii_digit());
    is_valid.then_some(Line::Sample {
        series,
        name,
        value,
        timestamp,
    })
}

/// Returns the text after the closing brace.
fn after_labels(text: &str) -> Option<&str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (i, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b'}' if !is_quoted => return Some(&text[i + 1..]),
            _ => {}
        }
    }
    None
}

/// Splits a text into the content of its leading string, still escaped, and the rest.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_ascii_start().strip_prefix('"')?;
    let mut is_escaped = false;
    let end = text.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    })?;
    Some((&text[..end], &text[end + 1..]))
}

/// Parses the labels of a sample's `series`, without empty ones. Returns `None` if they are malformed.
pub(super) fn labels(series: &str) -> Option<Vec<(&str, Cow<'_, str>)>> {
    let mut labels = Vec::new();
    let Some((name, mut rest)) = series.split_once('{') else {
        return Some(labels);
    };
    if name.is_empty() {
        rest = after_separator(quoted(rest)?.1)?;
    }
    while rest.trim_ascii() != "}" && labels.len() < MAX_LINE_LABELS {
        let (name, after) = match quoted(rest) {
            Some((name, after)) => (name, after.trim_ascii_start().strip_prefix('=')?),
            None => rest
                .split_once('=')
                .map(|(name, after)| (name.trim_ascii(), after))?,
        };
        let (value, after) = quoted(after)?;
        if !value.is_empty() {
            labels.push((name, unescape(value)));
        }
        rest = after_separator(after)?;
    }
    Some(labels)
}

fn after_separator(text: &str) -> Option<&str> {
    let text = text.trim_ascii_start();
    text.strip_prefix(',').or((text == "}").then_some(text))
}

fn unescape(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let (mut plain, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match (c == '\\').then(|| chars.next()).flatten() {
            None => plain.push(c),
            Some('n') => plain.push('\n'),
            Some(escaped @ ('\\' | '"')) => plain.push(escaped),
            Some(other) => plain.extend([c, other]),
        }
    }
    plain.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<String> {
        let Line::Sample {
            series,
            name,
            value,
            timestamp,
        } = line(text, b"")?
        else {
            return None;
        };
        Some(format!(
            "{name} {:?} {value} {timestamp:?}",
            labels(series)?
        ))
    }

    #[test]
    fn samples_are_parsed_with_escapes_and_exemplars() {
        for (text, expected) in [
            ("a:b\t-1.5e3 17\r", "a:b [] -1500 Some(17.0)"),
            (
                r#"a { b = "} \"\\\n" , } +Inf"#,
                r#"a [("b", "} \"\\\n")] inf None"#,
            ),
            (
                r#"a{b="\\"} NaN # {trace_id="1"} 2 3"#,
                r#"a [("b", "\\")] NaN None"#,
            ),
            (r#"{"a-b","c.d"="é"} 1"#, r#"a-b [("c.d", "é")] 1 None"#),
        ] {
            assert_eq!(parse(text).as_deref(), Some(expected));
        }
    }

    proptest::proptest! {
        #[test]
        fn an_expected_series_does_not_change_how_a_line_is_read(
            earlier in r##"(a|ab|a )?(\{("a",)?(b="(x|\}|\\"|\\\\|é){0,3}",?){0,2}\})? 1"##,
            kept in 0..40_usize,
            rest in r##"(b|\{|\}|"|\\|#|é| | 2){0,5}"##,
        ) {
            if let Some(Line::Sample { series, .. }) = line(&earlier, b"") {
                let text = format!("{}{rest}", &series[..series.floor_char_boundary(kept)]);
                assert_eq!(line(&text, series.as_bytes()), line(&text, b""), "{text}");
            }
        }
    }

    #[test]
    fn malformed_samples_are_refused() {
        for text in [
            "a",
            "a-1",
            "404 1",
            "<html> 1",
            "a{b=c} 1",
            "a{b=\"c} 1",
            "a 1 2 3",
            "{} 1",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
