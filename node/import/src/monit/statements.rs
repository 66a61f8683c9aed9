//! Groups Monit's tokens into statements. The format is free, so only keywords show where one starts.

use super::tokens::{Token, Value};
use crate::files::Error;
use crate::inventory::Line;
use hale_model::redact::MASK;
use std::time::Duration;

/// The words that Monit skips, which only make a statement read like English.
const NOISE: [&str; 28] = [
    "and", "are", "as", "but", "does", "for", "has", "in", "is", "last", "of", "on", "only",
    "option", "options", "or", "per", "than", "the", "times", "to", "usage", "use", "using", "via",
    "was", "with", "within",
];
/// The statements of an entry that start with a keyword of their own.
const PROPERTIES: [&str; 10] = [
    "alert", "depend", "depends", "every", "group", "ignore", "mode", "noalert", "not", "onreboot",
];
/// After these, a keyword continues the statement.
const CONNECTIVES: [&str; 7] = ["else", "group", "not", "repeat", "set", "then", "on"];
/// The value after these is masked in an excerpt.
const PRIVATE: [&str; 6] = ["password", "secret", "username", "request", "send", "url"];

#[derive(Debug)]
pub(super) struct Statement<'a>(&'a [Token]);

pub(super) fn split(tokens: &[Token]) -> Result<Vec<Statement<'_>>, Error> {
    let mut all = vec![];
    let mut start = 0;
    let mut has_action = false;
    for (at, token) in tokens.iter().enumerate() {
        let (current, rest) = (&tokens[start..at], &tokens[at..]);
        if current.is_empty() && !token.is(&["set", "check"]) {
            let why = "expected `set`, `check` or `include`";
            return Err(Error::syntax(&token.file, token.line, why));
        }

        if starts_statement(current, has_action, rest) {
            all.push(Statement(current));
            (start, has_action) = (at, false);
        }
        has_action |= token.is(&["then"]);
    }

    all.extend((start < tokens.len()).then(|| Statement(&tokens[start..])));
    Ok(all)
}

/// Returns whether the first of `rest` ends the `current` statement.
fn starts_statement(current: &[Token], has_action: bool, rest: &[Token]) -> bool {
    let (Some(first), Some(last), Some(token)) = (current.first(), current.last(), rest.first())
    else {
        return false;
    };
    let is_name = first.is(&["check"]) && current.len() < 3;
    if is_name || last.is(&CONNECTIVES) {
        return false;
    }

    let mut after = rest.iter().skip(1).take(3);
    let operand = after.find(|token| !token.is(&["program", "="]));
    let is_method = token.is(&["start", "stop", "restart"])
        && operand.is_some_and(|operand| matches!(operand.value, Value::Command(_)));

    // A setting and a condition use some keywords of statements for other purposes.
    let is_open = first.is(&["set"]) || first.is(&["if"]) && !has_action;
    token.is(&["set", "check", "if"]) || !is_open && (is_method || token.is(&PROPERTIES))
}

impl<'a> Statement<'a> {
    /// Returns its tokens without the noise.
    pub(super) fn words(&self) -> Words<'a> {
        // An entry may have any name, and `check program` is its only use of that word.
        let is_entry = self.0.first().is_some_and(|first| first.is(&["check"]));
        let is_kept = |(at, token): &(usize, &Token)| {
            is_entry && *at < 3 || !token.is(&NOISE) && !token.is(&["program"])
        };
        let kept = self.0.iter().enumerate().filter(is_kept);
        Words(kept.map(|(_, token)| token).rev().collect())
    }

    /// Returns its place, with an excerpt that shows no string, command or credential.
    pub(super) fn line(&self) -> Line {
        let length = match self.0.first() {
            Some(first) if first.is(&["set"]) => 2,
            Some(first) if first.is(&["alert", "noalert"]) => 1,
            Some(first) if first.is(&["check"]) => 3,
            _ => usize::MAX,
        };

        let mut excerpt = vec![];
        let mut is_private = false;
        for (at, token) in self.0.iter().enumerate().take(length) {
            excerpt.push(match &token.value {
                Value::Word(word) if is_private || word.contains("://") => MASK,
                Value::Word(word) => word,
                Value::Quoted(name) if length == 3 && at == 2 => name,
                _ => "\"…\"",
            });
            is_private = token.is(&PRIVATE) || is_private && (token.is(&NOISE) || token.is(&["="]));
        }

        let place = self.0.first().map(|first| (&*first.file, first.line));
        let (file, line) = place.unwrap_or(("".as_ref(), 0));
        Line::new(file, line, &excerpt.join(" "))
    }
}

/// The tokens of a statement that have not been read yet, the next one last.
#[derive(Debug, Clone)]
pub(super) struct Words<'a>(Vec<&'a Token>);

impl<'a> Words<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, keywords: &[&str]) -> bool {
        self.0.iter().any(|token| token.is(keywords))
    }

    /// Reads the next token if it is one of these keywords.
    pub(super) fn eat(&mut self, keywords: &[&str]) -> bool {
        self.0.pop_if(|token| token.is(keywords)).is_some()
    }

    /// Reads the next token if `convert` accepts it.
    pub(super) fn take<T>(&mut self, convert: impl Fn(&'a Value) -> Option<T>) -> Option<T> {
        let next: &'a Token = self.0.last()?;
        let converted = convert(&next.value)?;
        self.0.pop();
        Some(converted)
    }

    /// Reads a word or a string.
    pub(super) fn text(&mut self) -> Option<&'a str> {
        self.take(|value| match value {
            Value::Word(text) | Value::Quoted(text) => Some(text.as_str()),
            _ => None,
        })
    }

    /// Reads a word in lowercase.
    pub(super) fn keyword(&mut self) -> Option<String> {
        self.take(|value| match value {
            Value::Word(word) => Some(word.to_ascii_lowercase()),
            _ => None,
        })
    }

    pub(super) fn number(&mut self) -> Option<u32> {
        self.take(|value| match value {
            Value::Word(word) => word.parse().ok(),
            _ => None,
        })
    }

    /// Reads a number and its unit, which is seconds if there is none.
    pub(super) fn duration(&mut self) -> Option<Duration> {
        let units: [(&[&str], u64); 5] = [
            (&["millisecond", "milliseconds", "ms"], 1),
            (&["second", "seconds", "s"], 1_000),
            (&["minute", "minutes", "m"], 60_000),
            (&["hour", "hours", "h"], 3_600_000),
            (&["day", "days"], 86_400_000),
        ];
        let number = u64::from(self.number()?);
        let unit = units.iter().find(|(names, _)| self.eat(names));
        Some(Duration::from_millis(
            number * unit.map_or(1_000, |(_, ms)| *ms),
        ))
    }

    /// Reads a comparison, in the spelling of C. Without one, Monit tests for equality.
    pub(super) fn operator(&mut self) -> &'static str {
        let operators: [&[&'static str]; 6] = [
            &["==", "=", "eq", "equal"],
            &["!=", "ne", "notequal"],
            &[">", "gt", "greater", "more", "older"],
            &[">=", "ge"],
            &["<", "lt", "less", "newer"],
            &["<=", "le"],
        ];
        let found = operators.iter().find(|names| self.eat(names));
        found.map_or("==", |names| names[0])
    }

    pub(super) fn command(&mut self) -> Option<Vec<String>> {
        self.take(|value| match value {
            Value::Command(argv) => Some(argv.clone()),
            Value::Word(program) if program.starts_with('/') => Some(vec![program.clone()]),
            Value::Quoted(program) => Some(vec![program.clone()]),
            _ => None,
        })
    }

    /// Removes a keyword and all that follows, and returns the latter.
    pub(super) fn split_at(&mut self, keyword: &str) -> Option<Self> {
        let at = self.0.iter().rposition(|token| token.is(&[keyword]))?;
        let mut after = Vec::from_iter(self.0.drain(..=at));
        after.pop();
        Some(Self(after))
    }

    /// Reads `X cycles` or `X times within Y cycles`, and returns X. Returns `None` if anything else
    /// is left of a condition.
    pub(super) fn tolerance(mut self) -> Option<u32> {
        let Some(failures) = self.number() else {
            return self.is_empty().then_some(1);
        };
        self.number();
        (self.eat(&["cycle", "cycles"]) && self.is_empty()).then_some(failures)
    }
}
