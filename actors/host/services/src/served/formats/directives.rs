//! Finds the log formats in the configuration of nginx, Apache and HAProxy.

use regex::Regex;
use std::sync::LazyLock;

/// Limit on the text of one directive.
const MAX_CHARS: usize = 8192;

static DIRECTIVE: LazyLock<Result<Regex, regex::Error>> = LazyLock::new(|| {
    let nginx = r"(log_format[ \t\r\n]+[^ \t\r\n]+(?:[ \t\r\n]+escape=[a-z]+)?)";
    let apache = r#"((?i-u:LogFormat)|(?i-u:CustomLog)[ \t]+(?:"[^"\n]*"|[^ \t\n]+))"#;
    Regex::new(&format!(
        r"(?m)^(?:[^#\n]*?[ \t;{{])??(?:{nginx}|{apache}|log-format)[ \t\r\n]"
    ))
});

/// The program whose syntax a format has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Nginx,
    Apache,
    Haproxy,
}

/// Returns each format without its quotes and escapes.
pub(super) fn all_in(configuration: &str) -> impl Iterator<Item = (Dialect, String)> {
    let directives = DIRECTIVE
        .iter()
        .flat_map(move |pattern| pattern.captures_iter(configuration));
    directives.filter_map(move |found| {
        let dialect = match (found.get(1), found.get(2)) {
            (Some(_), _) => Dialect::Nginx,
            (_, Some(_)) => Dialect::Apache,
            _ => Dialect::Haproxy,
        };
        let rest = &configuration[found.get(0)?.end()..];
        Some((dialect, arguments(dialect, rest)))
    })
}

/// Returns the format with which a text begins. nginx joins all arguments up to the semicolon,
/// and the others take the first.
fn arguments(dialect: Dialect, text: &str) -> String {
    let is_nginx = dialect == Dialect::Nginx;
    let mut chars = text.chars().take(MAX_CHARS).filter(|c| *c != '\r');
    let mut joined = String::new();
    let mut quote = None;

    while let Some(c) = chars.next() {
        match (quote, c) {
            (_, '\\') => match chars.next() {
                // The directive continues on the next line.
                Some('\n') | None => {}
                Some('t') => joined.push('\t'),
                Some(escaped) => joined.push(escaped),
            },
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (None, ';') if is_nginx => break,
            (None, '#') if is_nginx => {
                chars.find(|c| *c == '\n');
            }
            (None, ' ' | '\t') if is_nginx || joined.is_empty() => {}
            (None, '\n') if is_nginx => {}
            (None, ' ' | '\t' | '\n') => break,
            _ => joined.push(c),
        }
    }

    // This sets HAProxy's flags for the later variables, and has no value of its own.
    match joined.split_once("}o ") {
        Some((flags, rest)) if dialect == Dialect::Haproxy && flags.starts_with("%{") => {
            rest.into()
        }
        _ => joined,
    }
}
