//! The built-in rules: each finds one way of writing a secret or personal data.

use super::names;
use regex::bytes::{Captures, Regex, RegexBuilder};
use std::ops::Range;
use std::sync::LazyLock;

type Found = Option<Range<usize>>;
/// Selects the bytes to mask for a match, or rejects the match.
type Select = fn(&[u8], &Captures<'_>) -> Found;

const NAME: &str =
    r"[\w.-]*(?i:pass|pw|psk|secret|token|key|credential|auth|sess|signature|ssn|cvv|cvc)[\w.-]*";
/// systemd instance names such as `postgresql@15-main.service` look like e-mail addresses.
const UNIT_SUFFIXES: [&str; 9] = [
    "service", "timer", "socket", "target", "mount", "slice", "scope", "path", "device",
];

fn definitions() -> Vec<(String, Select)> {
    let fixed: [(&str, Select); 16] = [
        (
            r"(?s)-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----(.*?)(?:-----END|\z)",
            group,
        ),
        (
            r#"[A-Za-z][\w+.-]*://[^\s:/@"']*:([^\s/"']*|[^\s@"']*)@"#,
            url_password,
        ),
        // Go's MySQL driver.
        (r"\b[\w.-]+:(\S+)@(?:tcp|unix)\(", group),
        (
            r"https://(?:hooks\.slack\.com/\w+|discord(?:app)?\.com/api/webhooks)/([\w/-]+)",
            group,
        ),
        (
            r#"(?i)\bauthorization\\*["']?\s*(?:=>|[:=])\s*\[?\\*["']?(?:(?:digest|aws4\S*|oauth)\s+([^\r\n]+)|(?:(?:bearer|basic|token|apikey|negotiate|ntlm|splunk|bot|ssws)\s+)?([^\s"'\\,]+))"#,
            group,
        ),
        (
            r#"(?i)\bcookie\\*["']?\s*:\s*\\*["']?([\w.-]+=[^\r\n"'\\]+)"#,
            group,
        ),
        (r"\b(?i:bearer)\s+([\w+/.=~-]{6,})", group),
        (r"\b(?i:basic)\s+([\w+/=]{2,}[A-Z0-9=][\w+/=]{3,})", group),
        (
            r#"(?i)\b(?:identified\s+(?:with\s+\S+\s+)?(?:by|as)(?:\s+password)?|password)[\s(]+(e?)\\*["']"#,
            quoted_value,
        ),
        (r"(?i)\b(?:requirepass|masterauth)\s+", next_value),
        (
            r#"\b(?:mysql|mariadb)\b[^\n]{0,400}?[\s"']-p|\b(?:mysql|mariadb)[\w-]+[^\n]{0,400}?[\s"']-p"#,
            next_value,
        ),
        (
            r#"\bcurl\b[^\n]{0,400}?[\s"'](?:-u|--user)[\s"',=]*[^\s:"']+:"#,
            next_value,
        ),
        (
            r"\b(eyJ[\w-]{8,}\.[\w-]+(?:\.[\w-]*)?|(?:AKIA|ASIA)[0-9A-Z]{16}\b)",
            group,
        ),
        (
            r"\b((?:gh[pousr]_|github_pat_|xox[abprs]-|xapp-|sk-|[sr]k_(?:live|test)_|glpat-|AIza|hvs\.)[\w-]{10,}|hale_[0-9a-f]{64}|tok_\w+\.[\w-]{16,})",
            group,
        ),
        (
            r"([\w.+\x80-\xff'-]{1,64}(?:@|%40)(?:[\w\x80-\xff-]+\.)+([A-Za-z]{2,}))\b",
            email_address,
        ),
        (r"\b(\d{3}-\d{2}-\d{4})\b", social_security_number),
    ];
    let named: [(String, Select); 3] = [
        (
            format!(r#"({NAME})\\*["']?\]?[ \t]*(?:=>|:=|[=:]|%3[dD])[ \t]*"#),
            named_value,
        ),
        (
            format!(r#"(?:^|[\s"'\[])(--?{NAME})\\*["']?(?:,\s*|[ \t]+)"#),
            named_value,
        ),
        (format!(r"<({NAME})>([^<]+)<"), named_element),
    ];
    let options = names::PASSWORD_OPTIONS.map(|(programs, option)| {
        let pattern =
            format!(r#"\b(?:{programs})\b[^\n]{{0,400}}?[\s"']{option}["']?(?:,\s*|[ \t]+)"#);
        (pattern, next_value as Select)
    });
    let fixed = fixed.map(|(pattern, select)| (pattern.to_owned(), select));
    fixed.into_iter().chain(named).chain(options).collect()
}

/// Compiles without Unicode tables, which would take megabytes.
fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(pattern).unicode(false).build().ok()
}

// A test checks that every pattern compiles.
static RULES: LazyLock<Vec<(Regex, Select)>> = LazyLock::new(|| {
    let compiled = |(pattern, select): (String, Select)| Some((compile(&pattern)?, select));
    definitions().into_iter().filter_map(compiled).collect()
});
static CARD: LazyLock<Option<Regex>> = LazyLock::new(|| {
    compile(r"\b(?:\d{13,19}|\d{4}[ -]\d{4}[ -]\d{4}[ -]\d{1,4}|\d{4}[ -]\d{6}[ -]\d{4,5})\b")
});

/// Returns the ranges to mask. They may overlap.
pub(super) fn find(text: &[u8]) -> Vec<Range<usize>> {
    let mut found = card_numbers(text);
    for (regex, select) in RULES.iter().filter(|(regex, _)| regex.is_match(text)) {
        let mut masked_until = 0;
        for captures in regex.captures_iter(text) {
            // Skipping what is masked already keeps the work linear.
            if end_of(&captures) >= masked_until
                && let Some(range) = select(text, &captures)
            {
                masked_until = range.end;
                found.push(range);
            }
        }
    }
    found
}

fn end_of(captures: &Captures<'_>) -> usize {
    captures.get(0).map_or(0, |whole| whole.end())
}

/// Selects the first group that took part in the match.
fn group(_: &[u8], captures: &Captures<'_>) -> Found {
    captures.iter().skip(1).flatten().next().map(|g| g.range())
}

fn url_password(_: &[u8], captures: &Captures<'_>) -> Found {
    let password = captures.get(1)?;
    // In `http://host:8080/users/a@b` the colon introduces a port.
    let digits = password
        .as_bytes()
        .iter()
        .take_while(|b| b.is_ascii_digit());
    let after_digits = password.as_bytes().get(digits.count());
    let is_port = password.as_bytes().first().is_some_and(u8::is_ascii_digit)
        && matches!(after_digits, Some(b'/' | b'?'));
    (!is_port).then(|| password.range())
}

fn next_value(text: &[u8], captures: &Captures<'_>) -> Found {
    Some(value_at(text, end_of(captures)))
}

fn quoted_value(text: &[u8], captures: &Captures<'_>) -> Found {
    Some(value_at(text, captures.get(1)?.end()))
}

fn is_secret_name(name: &[u8]) -> bool {
    names::is_secret(&String::from_utf8_lossy(name))
}

fn named_value(text: &[u8], captures: &Captures<'_>) -> Found {
    let (name, start) = (captures.get(1)?, end_of(captures));
    // `/etc/passwd: Permission denied` names a file.
    let is_file = text[..name.start()].ends_with(b"/") && text[name.end()..start].contains(&b':');
    let is_structure = [&b"--"[..], b"{", b"[", b":"]
        .iter()
        .any(|opening| text[start..].starts_with(opening) && text[..start].ends_with(b" "));
    (is_secret_name(name.as_bytes()) && !is_file && !is_structure).then(|| value_at(text, start))
}

fn named_element(_: &[u8], captures: &Captures<'_>) -> Found {
    let content = captures.get(2)?;
    is_secret_name(captures.get(1)?.as_bytes()).then(|| content.range())
}

/// Returns the value that starts at `start`: the inside of a quoted string, or one word.
fn value_at(text: &[u8], start: usize) -> Range<usize> {
    // A string inside another string has escaped quotes.
    let escapes = text[start..].iter().take_while(|b| **b == b'\\').count();
    let Some(quote @ (b'"' | b'\'')) = text.get(start + escapes) else {
        return start..end_of_word(text, start);
    };
    let inside = start + escapes + 1;
    let (mut at, mut backslashes) = (inside, 0);
    while let Some(byte) = text.get(at).filter(|byte| **byte != b'\n') {
        if byte == quote && backslashes % (2 * escapes + 2) == escapes {
            // SQL escapes a quote by doubling it.
            if text.get(at + 1) != Some(quote) || at == inside {
                return inside..at - escapes;
            }
            at += 1;
        }
        backslashes = if *byte == b'\\' { backslashes + 1 } else { 0 };
        at += 1;
    }
    inside..at
}

fn end_of_word(text: &[u8], start: usize) -> usize {
    let is_name = |b: &&u8| b.is_ascii_alphanumeric() || b"_.-".contains(b);
    let ends = |at: &usize| match text[*at] {
        b'"' | b'\'' => text.get(at + 1).is_none_or(|b| !b.is_ascii_alphanumeric()),
        // A separator ends the value only if another field follows.
        b',' | b';' | b'&' => {
            let name = text[at + 1..].iter().take_while(is_name).count();
            let next = text.get(at + 1 + name);
            next == Some(&b'=') || name == 0 && next.is_none_or(|b| b" \n\"'".contains(b))
        }
        byte => byte.is_ascii_whitespace(),
    };
    (start..text.len()).find(ends).unwrap_or(text.len())
}

fn email_address(text: &[u8], captures: &Captures<'_>) -> Found {
    let (address, suffix) = (captures.get(1)?, captures.get(2)?.as_bytes());
    let is_unit = UNIT_SUFFIXES.iter().any(|unit| unit.as_bytes() == suffix);
    let before = &text[..address.start()];
    // The user or password in a URL's authority is followed by a host name.
    let mut token = before.iter().rev().take(512);
    let slash = token.position(|b| b" \t\n\"/".contains(b));
    let is_in_url = slash.is_some_and(|back| before[..before.len() - back].ends_with(b"://"));
    let quotes = address
        .as_bytes()
        .iter()
        .take_while(|b| **b == b'\'')
        .count();
    (!is_unit && !is_in_url).then(|| address.start() + quotes..address.end())
}

fn social_security_number(text: &[u8], captures: &Captures<'_>) -> Found {
    let number = captures.get(1)?;
    let is_part_of_an_id = text[..number.start()].last().is_some_and(|b| *b == b'-')
        || text.get(number.end()) == Some(&b'-');
    (!is_part_of_an_id).then(|| number.range())
}

fn card_numbers(text: &[u8]) -> Vec<Range<usize>> {
    let (mut found, mut from) = (Vec::new(), 0);
    while let Some(number) = CARD.as_ref().and_then(|card| card.find_at(text, from)) {
        let is_fraction = matches!(text[..number.start()], [.., b'0'..=b'9', b'.']);
        if !is_fraction && is_card_number(number.as_bytes()) {
            found.push(number.range());
        }
        // A card number may begin at the second group of a match.
        from = number.start() + 1;
    }
    found
}

/// Returns whether the digits have the length and prefix of a payment card and a valid Luhn check
/// digit (ISO/IEC 7812-1). The prefix keeps timestamps out.
pub(super) fn is_card_number(text: &[u8]) -> bool {
    let digits = text.iter().filter(|b| b.is_ascii_digit());
    let digits: Vec<u32> = digits.map(|b| u32::from(b - b'0')).collect();
    let weigh = |(place, digit): (usize, &u32)| match place % 2 {
        0 => *digit,
        _ => digit * 2 % 10 + digit / 5,
    };
    let sum: u32 = digits.iter().rev().enumerate().map(weigh).sum();
    matches!(digits[..], [3..=6, ..] | [2, 2..=7, ..])
        && (13..=19).contains(&digits.len())
        && !text.contains(&b'.')
        && sum.is_multiple_of(10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pattern_compiles() {
        assert_eq!(RULES.len(), definitions().len());
        assert!(CARD.is_some());
    }
}
