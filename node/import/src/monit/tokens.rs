//! Splits Monit's control files into tokens, and replaces each `include` with the tokens of its files.

use crate::files::{self, Error, Reader};
use crate::inventory::{Line, Remark};
use std::path::Path;
use std::rc::Rc;

/// The characters that only separate tokens.
const SEPARATORS: &str = ";,()";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    /// A keyword, number, name, path or operator.
    Word(String),
    Quoted(String),
    /// A program and its arguments.
    Command(Vec<String>),
    Headers(Vec<(String, String)>),
    /// Options in braces.
    Block(String),
}

#[derive(Debug, Clone)]
pub(super) struct Token {
    pub(super) file: Rc<Path>,
    pub(super) line: usize,
    pub(super) value: Value,
}

impl Token {
    /// Returns whether it is one of these keywords, in any case.
    pub(super) fn is(&self, keywords: &[&str]) -> bool {
        let Value::Word(word) = &self.value else {
            return false;
        };
        keywords.iter().any(|one| word.eq_ignore_ascii_case(one))
    }

    pub(super) fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Word(text) | Value::Quoted(text) => Some(text),
            _ => None,
        }
    }
}

/// The tokens of all files so far.
#[derive(Debug, Default)]
pub(super) struct Tokens {
    reader: Reader,
    /// Whether the current entry is a `check program`, whose path is a command.
    is_in_program: bool,
    pub(super) all: Vec<Token>,
    /// The includes that name a missing file.
    pub(super) missing: Vec<Remark>,
}

impl Tokens {
    pub(super) fn read(&mut self, file: &Path, depth: usize) -> Result<(), Error> {
        let text = self.reader.text(file, depth)?;
        let file = Rc::<Path>::from(file);
        let mut rest = text.as_str();
        let mut line = 1;
        let mut is_include = false;

        while let Some(first) = rest.chars().next() {
            let (value, length) = match first {
                '#' => (None, rest.find('\n').unwrap_or(rest.len())),
                _ if first.is_whitespace() || SEPARATORS.contains(first) => {
                    (None, first.len_utf8())
                }
                '\\' if rest[1..].starts_with(['\r', '\n']) => (None, 1),
                _ => {
                    let token = self.next(rest, first, is_include);
                    let (value, length) = token.map_err(|why| Error::syntax(&file, line, why))?;
                    (Some(value), length)
                }
            };

            // An `include` is no token itself, and the token after it is the pattern of its files.
            if let Some(value) = value {
                let file = Rc::clone(&file);
                let token = Token { file, line, value };
                match std::mem::take(&mut is_include) {
                    true => self.include(&token, depth)?,
                    false if token.is(&["include"]) => is_include = true,
                    false => self.push(token),
                }
            }

            line += rest[..length].matches('\n').count();
            rest = &rest[length..];
        }
        Ok(())
    }

    fn push(&mut self, token: Token) {
        if self.follows(&["check"]) {
            self.is_in_program = token.is(&["program"]);
        }
        self.all.push(token);
    }

    fn include(&mut self, token: &Token, depth: usize) -> Result<(), Error> {
        let pattern = token.text().unwrap_or_default();
        let found = files::matching(pattern)?;
        if found.is_empty() && !pattern.contains(['*', '?', '[']) {
            let line = Line::new(&token.file, token.line, "include");
            let why = "The included path does not exist.";
            self.missing.push(line.because(why));
        }

        // Monit skips the backups that editors leave.
        for file in found {
            if !file.to_string_lossy().ends_with('~') {
                self.read(&file, depth + 1)?;
            }
        }
        Ok(())
    }

    fn follows(&self, keywords: &[&str]) -> bool {
        self.all.last().is_some_and(|last| last.is(keywords))
    }

    fn expects_command(&self) -> bool {
        let mut before = self.all.iter().rev().take(3);
        let keyword = before.find(|token| !token.is(&["=", "program"]));
        keyword.is_some_and(|keyword| {
            keyword.is(&["start", "stop", "restart", "exec", "execute"])
                || keyword.is(&["path"]) && self.is_in_program
        })
    }

    /// Returns the token at the start of a text, and its length.
    fn next(&self, text: &str, first: char, is_path: bool) -> Result<(Value, usize), &'static str> {
        match first {
            '"' if !is_path && self.expects_command() => command(text),
            '"' | '\'' => quoted(text).map(|(inside, n)| (Value::Quoted(unescape(inside)), n)),
            '[' if self.follows(&["headers"]) => headers(text),
            '{' => {
                let end = text.find('}').ok_or("a brace is not closed")?;
                Ok((Value::Block(text[1..end].to_owned()), end + 1))
            }
            _ => {
                let word = word(text, first, is_path);
                Ok((Value::Word(word.to_owned()), word.len()))
            }
        }
    }
}

fn word(text: &str, first: char, is_path: bool) -> &str {
    let is_operator = |c: char| "=!<>".contains(c);
    let until = |is_end: &dyn Fn(char) -> bool| &text[..text.find(is_end).unwrap_or(text.len())];
    if is_operator(first) {
        return until(&|c| !is_operator(c));
    }

    let word = until(&|c| c.is_whitespace() || "\"'{".contains(c) || SEPARATORS.contains(c));
    if is_path || word.contains("://") {
        return until(&char::is_whitespace);
    }

    // `program="…"` needs no space.
    match text[word.len()..].trim_start().starts_with('"') && first != '/' {
        true => word.trim_end_matches(is_operator),
        false => word,
    }
}

/// Returns the inside of the string at the start of a text, and the length with both quotes. Monit
/// has no escape for a quote.
fn quoted(text: &str) -> Result<(&str, usize), &'static str> {
    let (quote, rest) = text.split_at(1);
    let end = rest.find(quote).ok_or("a quote is not closed")?;
    Ok((&rest[..end], end + 2))
}

fn unescape(text: &str) -> String {
    let mut plain = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, chars.clone().next()) {
            ('\\', Some('n')) => plain.push('\n'),
            ('\\', Some('r')) => plain.push('\r'),
            ('\\', Some('t')) => plain.push('\t'),
            ('\\', Some(same @ (' ' | '\\'))) => plain.push(same),
            _ => {
                // Any other character is literal, including a backslash that starts no escape.
                plain.push(c);
                continue;
            }
        }
        chars.next();
    }
    plain
}

/// Parses a command in double quotes. Single quotes join an argument, which may then hold double ones.
fn command(text: &str) -> Result<(Value, usize), &'static str> {
    let mut argv = vec![];
    let mut rest = text[1..].trim_start();
    while !rest.starts_with('"') {
        let bare = rest.find(|c: char| c.is_whitespace() || c == '"');
        let bare = bare.ok_or("a quote is not closed")?;

        // The longer reading wins, as in Monit's scanner.
        let string = rest.starts_with('\'').then(|| quoted(rest)).transpose()?;
        let (argument, length) = match string.filter(|(_, length)| *length >= bare) {
            Some((inside, length)) => (unescape(inside), length),
            None => (rest[..bare].to_owned(), bare),
        };
        argv.push(argument);
        rest = rest[length..].trim_start();
    }
    Ok((Value::Command(argv), text.len() - rest.len() + 1))
}

/// Parses `[Name: value, Name: "value"]`.
fn headers(text: &str) -> Result<(Value, usize), &'static str> {
    const MALFORMED: &str = "expected headers as [NAME: VALUE, …]";
    let mut all = vec![];
    let mut rest = &text[1..];
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if rest.starts_with(']') {
            return Ok((Value::Headers(all), text.len() - rest.len() + 1));
        }

        let (name, after) = rest.split_once(':').ok_or(MALFORMED)?;
        let after = after.trim_start();
        let (value, length) = match after.starts_with(['"', '\'']) {
            true => quoted(after)?,
            false => {
                let end = after.find([',', ']', '\n']).ok_or(MALFORMED)?;
                (&after[..end], end)
            }
        };
        all.push((name.trim().to_owned(), value.trim().to_owned()));
        rest = &after[length..];
    }
}
