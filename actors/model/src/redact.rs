//! Removes secrets and personal data from text before it is signed, stored or sent.
//!
//! This is the only place that knows what a secret looks like. Text is redacted where it enters the
//! node: at the sensors, and where the result of a probe or step is recorded.
//!
//! What a service or a command wrote goes through [`output`], which also shortens URLs. What an
//! operator or Hale wrote goes through [`text`], so that its links keep working.

mod names;
mod rules;
#[cfg(test)]
mod tests;
mod urls;

use regex::bytes::{Regex, RegexBuilder};
use serde_json::Value;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::{PoisonError, RwLock};

/// Replaces each redacted value.
pub const MASK: &str = "***";
/// The maximum number of configured patterns.
pub const MAX_PATTERNS: usize = 64;
/// The maximum size of one compiled pattern.
const MAX_PATTERN_BYTES: usize = 1 << 20;

static CONFIGURED: RwLock<Patterns> = RwLock::new(Patterns(Vec::new()));

/// The operator's own patterns, which apply in addition to the built-in rules.
#[derive(Debug, Clone, Default)]
pub struct Patterns(Vec<Regex>);

impl Patterns {
    /// Compiles regular expressions. A match is redacted whole, or only its group named `secret`.
    ///
    /// # Errors
    /// If there are too many, or one is invalid or matches the empty string.
    pub fn compile(patterns: &[String]) -> Result<Self, String> {
        if patterns.len() > MAX_PATTERNS {
            let count = patterns.len();
            return Err(format!(
                "{count} patterns exceed the limit of {MAX_PATTERNS}"
            ));
        }
        let compile = |pattern: &String| {
            let built = RegexBuilder::new(pattern)
                .size_limit(MAX_PATTERN_BYTES)
                .build();
            match built {
                Ok(regex) if regex.is_match(b"") => {
                    Err(format!("`{pattern}` matches the empty string"))
                }
                Ok(regex) => Ok(regex),
                Err(e) => Err(format!(
                    "`{pattern}` is not a valid regular expression: {e}"
                )),
            }
        };
        let compiled: Result<_, _> = patterns.iter().map(compile).collect();
        compiled.map(Self)
    }

    /// Applies these patterns to all text in this process, in place of those installed before.
    pub fn install(self) {
        *CONFIGURED.write().unwrap_or_else(PoisonError::into_inner) = self;
    }

    fn redact<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let bytes = text.as_bytes();
        let mut found = rules::find(bytes);
        for captures in self.0.iter().flat_map(|regex| regex.captures_iter(bytes)) {
            let part = captures.name("secret").or_else(|| captures.get(0));
            found.extend(part.map(|part| part.range()));
        }
        masked(text, found)
    }
}

/// Returns `text` with each secret and each piece of personal data replaced by [`MASK`].
pub fn text(text: &str) -> Cow<'_, str> {
    let configured = CONFIGURED.read().unwrap_or_else(PoisonError::into_inner);
    configured.redact(text)
}

/// Returns the output of a service or a command redacted like [`text`], and with each URL reduced
/// to its route: `/reset/7/c1f0e7a9?next=/` becomes `/reset/***`.
pub fn output(output: &str) -> Cow<'_, str> {
    // Patterns must see the text as it was written.
    match text(output) {
        Cow::Borrowed(same) => masked(same, urls::find(same)),
        Cow::Owned(redacted) => masked(&redacted, urls::find(&redacted)).into_owned().into(),
    }
}

/// Redacts a command's result like [`value`], and reduces each URL in it to its route.
pub fn output_value(content: Value) -> Value {
    let mut content = value(content);
    reduce_urls(&mut content);
    content
}

fn reduce_urls(content: &mut Value) {
    match content {
        Value::String(string) => *string = masked(string, urls::find(string)).into_owned(),
        Value::Array(items) => items.iter_mut().for_each(reduce_urls),
        Value::Object(fields) => fields.values_mut().for_each(reduce_urls),
        _ => {}
    }
}

/// Redacts a string in place.
pub fn in_place(string: &mut String) {
    if let Cow::Owned(redacted) = text(string) {
        *string = redacted;
    }
}

/// Returns the redacted value of a field. A field named like `db_password` is masked whole.
pub fn field(name: &str, content: Value) -> Value {
    match content {
        Value::String(ref s) if !s.is_empty() && names::is_secret(name) => MASK.into(),
        other => value(other),
    }
}

/// Redacts every string in a JSON value. Field names and argument lists identify secrets that do not
/// look like one by themselves.
pub fn value(content: Value) -> Value {
    match content {
        Value::String(string) => text(&string).into(),
        Value::Number(number) if rules::is_card_number(number.to_string().as_bytes()) => {
            MASK.into()
        }
        Value::Array(items) => list(items),
        Value::Object(fields) => {
            let redact = |(name, content): (String, Value)| {
                (text(&name).into_owned(), field(&name, content))
            };
            Value::Object(fields.into_iter().map(redact).collect())
        }
        other => other,
    }
}

/// Redacts a list, which may be a command's arguments or a pair of a variable's name and value.
fn list(mut items: Vec<Value>) -> Value {
    let words: Vec<&str> = items.iter().map(|i| i.as_str().unwrap_or("")).collect();
    for (index, redacted) in names::secret_arguments(&words) {
        items[index] = redacted.into();
    }
    items.into_iter().map(value).collect()
}

fn masked(text: &str, mut ranges: Vec<Range<usize>>) -> Cow<'_, str> {
    ranges.retain(|range| !range.is_empty());
    if ranges.is_empty() {
        return Cow::Borrowed(text);
    }
    ranges.sort_by_key(|range| range.start);
    let (bytes, mut out, mut done) = (text.as_bytes(), Vec::new(), None);
    for range in ranges {
        if done.is_none_or(|done| range.start > done) {
            out.extend_from_slice(&bytes[done.unwrap_or(0)..range.start]);
            out.extend_from_slice(MASK.as_bytes());
        }
        done = done.max(Some(range.end));
    }
    out.extend_from_slice(&bytes[done.unwrap_or(0)..]);
    Cow::Owned(String::from_utf8_lossy(&out).into_owned())
}
