//! Reduces a log message to a template by replacing its variable parts with `<*>`.
//!
//! Each word is classified without state, so templates are comparable across hosts and over time.
//! The split into constants and parameters is from Drain (He et al., ICWS 2017), without its tree.

use std::collections::HashMap;

/// The replacement for a variable part.
pub const PLACEHOLDER: &str = "<*>";
/// The maximum length of a template.
pub const MAX_TEMPLATE_BYTES: usize = 300;
/// The template of the lines that arrive while the table is full.
pub const OVERFLOW: &str = "<lines of other kinds>";
/// The maximum length of a wording.
const MAX_WORDS: usize = 16;
const DATE_WORDS: &str =
    "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun";

/// Returns the template of a message.
pub fn template(message: &str) -> String {
    let mut out = String::with_capacity(message.len().min(MAX_TEMPLATE_BYTES));
    let mut rest = message.trim();
    let mut before = ' ';
    while let Some(c) = rest.chars().next() {
        if out.len() >= MAX_TEMPLATE_BYTES {
            break;
        }
        if let Some(quoted) = quoted(rest, before) {
            push(&mut out, &format!("{c}{PLACEHOLDER}{c}"));
            before = c;
            rest = &rest[quoted..];
        } else if is_delimiter(c) {
            // Padding has no meaning, so runs of whitespace are collapsed.
            if !(c.is_whitespace() && before.is_whitespace()) {
                out.push(if c.is_whitespace() { ' ' } else { c });
            }
            before = c;
            rest = &rest[c.len_utf8()..];
        } else {
            let end = rest.find(is_delimiter).unwrap_or(rest.len());
            push(&mut out, &word(&rest[..end]));
            before = 'x';
            rest = &rest[end..];
        }
    }
    truncate(&mut out, MAX_TEMPLATE_BYTES);
    out
}

/// Returns the first plain words of a message's template, without names, addresses, paths and dates.
/// The lines that one statement of a program writes mostly have the same wording.
pub fn wording(message: &str) -> String {
    // JSON and logfmt quote the message itself.
    let is_structured = message.starts_with('{') || message.contains("=\"");
    let template = match is_structured {
        true => template(&message.replace('"', " ")),
        false => template(message),
    };

    let is_plain = |word: &&str| {
        let is_date = word.len() == 3 && DATE_WORDS.contains(word);
        !word.is_empty() && !is_date && word.chars().all(|c| c.is_alphabetic() || "-_".contains(c))
    };
    let words = template.split(|c| is_delimiter(c) && !"<>".contains(c));
    let words = words.map(|word| word.trim_end_matches([':', '.', '!']));
    Vec::from_iter(words.filter(is_plain).take(MAX_WORDS)).join(" ")
}

/// Truncates a string to at most `max` bytes, at a character boundary.
pub fn truncate(text: &mut String, max: usize) {
    text.truncate(text.floor_char_boundary(max));
}

/// The templates in use. A full table evicts those that were not seen in the last cycles.
#[derive(Debug)]
pub struct Templates {
    max: usize,
    seen: HashMap<String, u64>,
    cycle: u64,
}

impl Templates {
    /// The number of cycles for which an unused template is safe from eviction.
    const RETENTION_CYCLES: u64 = 10;

    /// Creates a table of at most `max` templates.
    pub fn new(max: usize) -> Self {
        Self {
            max,
            seen: HashMap::new(),
            cycle: 0,
        }
    }

    /// Starts a cycle.
    pub fn next_cycle(&mut self) {
        self.cycle += 1;
        if self.seen.len() >= self.max {
            let oldest = self.cycle.saturating_sub(Self::RETENTION_CYCLES);
            self.seen.retain(|_, seen| *seen >= oldest);
        }
    }

    /// Returns the message's template, or [`OVERFLOW`] if it is new and the table is full.
    pub fn name(&mut self, message: &str) -> String {
        let name = template(message);
        if let Some(seen) = self.seen.get_mut(&name) {
            *seen = self.cycle;
        } else if self.seen.len() < self.max {
            self.seen.insert(name.clone(), self.cycle);
        } else {
            return OVERFLOW.to_owned();
        }
        name
    }
}

fn is_delimiter(c: char) -> bool {
    c.is_whitespace() || ",;()[]{}\"'=<>|`".contains(c)
}

/// Appends a part. Adjacent placeholders merge, so that a list's length does not matter.
fn push(out: &mut String, part: &str) {
    if part == PLACEHOLDER && (out.ends_with("<*> ") || out.ends_with("<*>")) {
        out.truncate(out.trim_end().len());
        return;
    }
    out.push_str(part);
}

/// Returns the length of a leading quotation. An apostrophe within a word does not start one.
fn quoted(rest: &str, before: char) -> Option<usize> {
    let quote = rest.chars().next().filter(|c| "\"'`".contains(*c))?;
    if quote == '\'' && !is_delimiter(before) {
        return None;
    }
    let end = rest[1..].find(quote)? + 2;
    let next = rest[end..].chars().next();
    (end <= 202 && !next.is_some_and(char::is_alphanumeric)).then_some(end)
}

fn word(text: &str) -> String {
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    if digits == 0 {
        return if is_hex_id(text) {
            PLACEHOLDER.to_owned()
        } else {
            text.to_owned()
        };
    }
    let tail = if text.ends_with([':', '.', '%']) {
        &text[text.len() - 1..]
    } else {
        ""
    };
    let body = &text[..text.len() - tail.len()];
    let first = body
        .trim_start_matches(['-', '+', '#', '*', '/', '$', '@', '~'])
        .chars()
        .next();
    if first.is_some_and(|c| c.is_ascii_digit()) && !body.starts_with('/')
        || is_hex_id(body)
        || digits * 5 >= body.chars().count() * 2 && body.len() > 3
        || body.contains(['/', ':', '@']) && digits >= 4
    {
        return format!("{PLACEHOLDER}{tail}");
    }
    let replaced = replace_digits(body);
    format!("{replaced}{tail}")
}

/// Recognizes `0xdeadbeef`, hashes and UUIDs: at least 8 hexadecimal digits, with optional dashes.
fn is_hex_id(text: &str) -> bool {
    let text = text.strip_prefix("0x").unwrap_or(text);
    let hex = text.bytes().filter(u8::is_ascii_hexdigit).count();
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    hex >= 8 && digits >= 1 && text.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-')
}

/// Replaces numbers, as in `worker-<*>`. A single digit in a short word or before a letter is part
/// of a name, as in `EXT4-fs` and `ipv6`.
fn replace_digits(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(|c: char| c.is_ascii_digit()) {
        let len = rest[at..].bytes().take_while(u8::is_ascii_digit).count();
        let (digits, after) = rest[at..].split_at(len);
        out.push_str(&rest[..at]);
        let lone = len == 1 && (!after.is_empty() || text.len() <= 4);
        out.push_str(if lone { digits } else { PLACEHOLDER });
        rest = after;
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn variable_parts_are_replaced_and_names_are_kept() {
        for (message, want) in [
            (
                "sorry, too many clients already",
                "sorry, too many clients already",
            ),
            (
                "remaining connection slots are reserved for non-replication superuser connections",
                "remaining connection slots are reserved for non-replication superuser connections",
            ),
            (
                "relation \"users_17\" does not exist",
                "relation \"<*>\" does not exist",
            ),
            (
                "connect() failed (111: Connection refused) while connecting to upstream, client: 10.0.0.7",
                "connect() failed (<*>: Connection refused) while connecting to upstream, client: <*>",
            ),
            (
                "Out of memory: Killed process 4711 (postgres) total-vm:123456kB",
                "Out of memory: Killed process <*> (postgres) <*>",
            ),
            (
                "EXT4-fs error (device sda1): ipv6 md5",
                "EXT4-fs error (device sda1): ipv6 md5",
            ),
            ("worker-12 took 35ms", "worker-<*> took <*>"),
            (
                "request 5f2b1c9e-1111-4222-8333-444455556666 done",
                "request <*> done",
            ),
            ("don't panic   now", "don't panic now"),
            ("ids 1 2 3 4", "ids <*>"),
            (
                "could not write /var/lib/pg/base/16384/2619: No space left on device",
                "could not write <*>: No space left on device",
            ),
        ] {
            assert_eq!(template(message), want);
        }
    }

    #[test]
    fn a_wording_ignores_names_and_dates_but_not_the_outcome() {
        let same = [
            [
                "Login: user=<ines>, session=<iCWzNS9yOWuaAQAA2HxiFQ>",
                "Login: user=<ole>, session=<+BnnFTJyOWuaAQAA2HxiFQ>",
            ],
            ["31 Jan 23:59:59 - saved /a/b", "1 Feb 00:00:01 - saved /c"],
        ];
        let different = [
            [
                "DB5DA590: to=<a@b.example>, delay=0.01, status=sent",
                "DB5DA590: to=<a@b.example>, delay=0.01, status=deferred",
            ],
            [r#"{"msg":"job done"}"#, r#"{"msg":"job queued"}"#],
            [r#"at=1 msg="job done""#, r#"at=1 msg="job queued""#],
        ];
        for [one, other] in same {
            assert_eq!(wording(one), wording(other));
        }
        for [one, other] in different {
            assert_ne!(wording(one), wording(other));
        }
    }

    proptest! {
        #[test]
        fn any_text_has_a_short_template(text in "\\PC{0,400}") {
            prop_assert!(template(&text).len() <= MAX_TEMPLATE_BYTES);
        }

        #[test]
        fn numbers_do_not_make_new_templates(a in 0u64.., b in 0u64.., ip in any::<[u8; 4]>()) {
            let line = |n: u64| template(&format!("query {n} from {} took {n} ms", std::net::Ipv4Addr::from(ip)));
            prop_assert_eq!(line(a), line(b));
        }

        #[test]
        fn the_table_never_exceeds_its_limit(lines in proptest::collection::vec("[a-z]{1,4}( [a-z]{1,3}){0,2}", 0..100)) {
            let mut templates = Templates::new(8);
            for (i, line) in lines.iter().enumerate() {
                if i % 9 == 0 { templates.next_cycle(); }
                let name = templates.name(line);
                prop_assert!(templates.seen.len() <= 8);
                prop_assert!(name == OVERFLOW || templates.seen.contains_key(&name));
            }
        }
    }
}
