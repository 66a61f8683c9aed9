//! Guesses the level of a text that states none. Keywords count as whole words, outside URLs and
//! paths, unless they are negated.

use hale_model::Level;
use hale_model::log_meaning::{LEVEL_KEYWORDS, Meaning};

/// How much of a text is searched.
const MAX_BYTES: usize = 200;

const INFLECTIONS: [&str; 4] = ["", "s", "ed", "er"];
const NEGATIONS: [&str; 4] = ["no", "0", "zero", "without"];
/// The values by which `error=VALUE` reports that there is none.
const EMPTY_VALUES: [&str; 6] = ["0", "nil", "null", "none", "false", "\"\""];
/// A shell starts with its name when it cannot run a program.
const SHELLS: [&str; 4] = ["sh: ", "/bin/sh: ", "bash: ", "/bin/bash: "];

pub(super) fn level(text: &str) -> Level {
    let head = &text[..text.floor_char_boundary(MAX_BYTES)];
    let lower = head.to_ascii_lowercase();
    let occurs = |keyword: &&str| {
        let mut places = lower.match_indices(*keyword);
        places.any(|(at, _)| counts(text, at, at + keyword.len()))
    };
    for (level, meaning) in LEVEL_KEYWORDS {
        if meaning.wordings().iter().any(occurs) {
            return level;
        }
    }
    let shell_errors = Meaning::ShellKeyword.wordings();
    let is_shell = SHELLS.iter().any(|shell| lower.starts_with(shell));
    match is_shell && shell_errors.iter().any(|error| lower.contains(error)) {
        true => Level::Warning,
        false => Level::Info,
    }
}

/// Returns whether the keyword from `start` to `end` reports something.
fn counts(text: &str, start: usize, end: usize) -> bool {
    let (before, keyword) = (&text[..start], &text[start..end]);
    let after = text[end..].trim_start_matches(char::is_alphanumeric);
    let ending = &text[end..text.len() - after.len()];
    let token = before
        .rsplit(char::is_whitespace)
        .next()
        .unwrap_or_default();
    let stem = token
        .rsplit(|c: char| !c.is_alphanumeric())
        .next()
        .unwrap_or_default();
    // `OSError` and `SQLITE_ERROR` are errors; `onError` and `error_log` are not.
    let is_type = stem.starts_with(char::is_uppercase)
        && keyword.starts_with(char::is_uppercase)
        && keyword.ends_with(char::is_lowercase);
    let is_constant = !keyword.contains(char::is_lowercase);
    let is_joined = before.ends_with('_') || after.starts_with('_');
    let is_file_name = after
        .strip_prefix('.')
        .is_some_and(|a| a.starts_with(char::is_lowercase));
    (stem.is_empty() || is_type)
        && INFLECTIONS
            .iter()
            .any(|known| ending.eq_ignore_ascii_case(known))
        && (is_constant || !is_joined)
        && !is_file_name
        && !is_address(token)
        && !is_negated(before, after)
}

/// Returns whether the start of a token is that of a URL, a path or a query string.
fn is_address(token: &str) -> bool {
    let starts_path = |(at, _)| !token[..at].ends_with(char::is_alphanumeric);
    token.match_indices('/').any(starts_path) || token.contains(['?', '&'])
}

fn is_negated(before: &str, after: &str) -> bool {
    let is_any = |word: &str, all: &[&str]| all.iter().any(|one| one.eq_ignore_ascii_case(word));
    let previous = before
        .strip_suffix(' ')
        .and_then(|b| b.rsplit([' ', '(']).next());
    let value = after.trim_start_matches('"').strip_prefix(['=', ':']);
    let value = value.and_then(|v| v.trim_start().split([' ', ',', ';', '}', ')']).next());
    previous.is_some_and(|word| is_any(word, &NEGATIONS))
        || value.is_some_and(|value| is_any(value.trim_matches(['<', '>', '.']), &EMPTY_VALUES))
}
