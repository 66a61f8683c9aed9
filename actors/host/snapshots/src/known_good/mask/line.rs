//! Masks the lines of a file in any common syntax.

use super::{code, shapes};
use hale_model::pattern::Pattern;
use hale_model::redact::MASK;
use std::net::SocketAddr;

const PUNCTUATION: &str = "=,;{}()<>[]\\";
const QUOTES: [char; 3] = ['"', '\'', '`'];
const COMMENTS: [&str; 6] = ["#", ";", "//", "/*", "<!--", "-- "];
const COMMENT_ENDS: [&str; 2] = ["-->", "*/"];
/// The rest of a longer line is masked unread.
const MAX_TOKENS: usize = 4096;
/// The delimiters of text that spans lines.
const BLOCKS: [(&str, &str); 6] = [
    ("-----BEGIN", "-----END"),
    ("\"\"\"", "\"\"\""),
    ("'''", "'''"),
    ("<!--", "-->"),
    ("<![CDATA[", "]]>"),
    ("/* ", "*/"),
];

static BLOCK_SCALAR: Pattern = Pattern::new(r"[:-]\s+(\S+\s+)?[|>][-+\d]*\s*(#.*)?$");
static HERE_DOCUMENT: Pattern = Pattern::new(r#"<<[-~]?\s*["']?([a-z_]+)"#);

/// A line as it may be shown.
#[derive(Debug, Default)]
pub(crate) struct Line {
    pub(crate) shown: String,
    /// The values that may be secrets, including those shown as code. Comments are not among them.
    pub(super) hidden: Vec<String>,
    /// Whether a name marks them as secrets.
    pub(in crate::known_good) is_sensitive: bool,
    /// The quotation mark that the line leaves open.
    open_quote: Option<char>,
    /// Whether its current values are the names of modules.
    lists_modules: bool,
    /// Where in `shown` the last of the `hidden` values ends.
    hidden_end: usize,
}

impl Line {
    /// Returns the masked values that a name, a URL's login or their shape marks as secrets.
    pub(in crate::known_good) fn secrets(&self, is_key_file: bool) -> impl Iterator<Item = &str> {
        // The password is the first part of a URL that is masked.
        let has_login = self.shown.contains("://***@");
        let is_secret = move |(index, value): &(usize, &String)| {
            let is_marked = is_key_file
                || self.is_sensitive
                || has_login && (*index == 0 || shapes::is_opaque(value));
            (is_marked || shapes::is_generated(value)) && !shapes::is_setting(value)
        };
        self.hidden
            .iter()
            .enumerate()
            .filter(is_secret)
            .map(|(_, value)| value.as_str())
    }
}

/// What earlier lines imply for the next one.
#[derive(Default)]
struct Context {
    /// The text that ends the current block.
    closer: Option<String>,
    /// Lines that are indented by more than this continue a masked value.
    indent: Option<usize>,
    /// Whether the line that opened the block or value has the name of a secret.
    is_below_secret: bool,
    /// Whether the section's title is that of secrets.
    is_secret_section: bool,
    /// Whether the previous line ended with a backslash, and if so, whether within a secret.
    continuation: Option<bool>,
    /// Lines that are indented by more than this continue a list of modules.
    modules_indent: Option<usize>,
}

/// Returns one masked line for each line of a text.
pub(in crate::known_good) fn lines(text: &str) -> Vec<Line> {
    let mut context = Context::default();
    let lines = text.lines().map(|line| line.trim_start_matches('\u{feff}'));
    lines.map(|line| context.mask(line)).collect()
}

impl Context {
    fn mask(&mut self, original: &str) -> Line {
        let text = original.trim();
        let margin = &original[..original.len() - original.trim_start().len()];
        let depth = margin.len() + usize::from(text.starts_with("- "));
        let continuation = self.continuation.take();
        let comment = COMMENTS.iter().find(|marker| text.starts_with(**marker));
        let is_nested = self.indent.is_some_and(|indent| depth > indent);
        let is_listed = self.modules_indent.is_some_and(|indent| depth > indent);
        let mut line = Line::default();
        match comment {
            _ if text.is_empty() => {}
            Some(marker) if text == *marker => line.shown = text.to_owned(),
            Some(marker) => line.shown = format!("{marker} {MASK}"),
            None => {
                line = statement(
                    text,
                    continuation.is_none(),
                    self.is_secret_section || continuation == Some(true),
                    is_listed,
                )
            }
        }
        if let Some(closer) = self.closer.take() {
            line.is_sensitive |= self.is_below_secret;
            line.shown = MASK.into();

            // No service reads a comment, whose prose is likely to mention passwords and keys.
            let after = text.split_once(&closer).map(|(_, after)| after);
            if COMMENT_ENDS.contains(&closer.as_str()) && after.is_none_or(str::is_empty) {
                line.is_sensitive = false;
                line.hidden.retain(|value| shapes::is_generated(value));
            }
            self.closer = after.is_none().then_some(closer);
        } else if is_nested && !text.is_empty() {
            line.is_sensitive |= self.is_below_secret;
            line.shown = MASK.into();
        } else if comment.is_some() {
            self.closer = closer(text).filter(|_| text.starts_with("/*") || text.starts_with('<'));
        } else if !text.is_empty() {
            self.closer = closer(text).or(line.open_quote.map(String::from));
            self.continuation = text.ends_with('\\').then_some(line.is_sensitive);
            self.is_below_secret = line.is_sensitive;
            let ends_with_value = line.shown.ends_with(MASK) || line.hidden_end == line.shown.len();
            let is_folded =
                ends_with_value && line.shown.contains([':', '=']) && depth == margin.len();
            let hides = line.is_sensitive || is_folded || BLOCK_SCALAR.matches(text);
            self.indent = (hides && self.continuation.is_none()).then_some(depth);
            if !is_listed {
                let opens_list = line.lists_modules && text.ends_with(['[', '(', ':']);
                self.modules_indent = opens_list.then_some(depth);
            }
            if text.starts_with('[') {
                self.is_secret_section = shapes::is_sensitive(text) || text == "[users]";
            }
        }
        line.shown.insert_str(0, margin);
        line
    }
}

/// Returns the text that ends a block which this line opens.
fn closer(text: &str) -> Option<String> {
    let padded = format!("{text} ").replace("/**", "/*");
    let opens = |(start, end): &&(&str, &str)| {
        let is_glob = *end == "*/" && !padded.starts_with(start);
        !is_glob
            && padded
                .split_once(start)
                .is_some_and(|(_, rest)| !rest.contains(end))
    };
    let end = BLOCKS.iter().find(opens).map(|(_, end)| *end);
    end.or_else(|| HERE_DOCUMENT.groups(text).pop())
        .map(str::to_owned)
}

/// Returns the length of the quoted string at the start of a text, if it is closed.
pub(super) fn quoted_length(text: &str, quote: char) -> Option<usize> {
    let mut is_escaped = false;
    let (end, _) = text.char_indices().skip(1).find(|(_, c)| {
        let closes = *c == quote && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        closes
    })?;
    Some(end + 1)
}

/// Returns the length of an unquoted value. It extends to a space or a closing tag, because a
/// password may contain any punctuation.
fn value_length(text: &str) -> usize {
    let chunk = text.split(char::is_whitespace).next().unwrap_or(text);
    let chunk = ["</", ",\""]
        .iter()
        .fold(chunk, |chunk, end| chunk.split(end).next().unwrap_or(chunk));
    chunk
        .trim_end_matches([';', ',', ')', '}', ']', '>', '\\'])
        .len()
}

struct Parser<'a> {
    line: Line,
    rest: &'a str,
    /// The name whose first value comes next, or an empty string.
    name: &'a str,
    /// Whether a directive may start here.
    is_at_start: bool,
    is_in_secret: bool,
    /// Whether the previous value was a reference to an environment variable.
    follows_variable: bool,
}

fn statement(text: &str, is_at_start: bool, is_in_secret: bool, lists_modules: bool) -> Line {
    let mut parser = Parser {
        line: Line {
            lists_modules,
            ..Line::default()
        },
        rest: text,
        name: "",
        is_at_start,
        is_in_secret,
        follows_variable: false,
    };
    for _ in 0..MAX_TOKENS {
        let Some(first) = parser.rest.chars().next() else {
            break;
        };
        parser.token(first);
        parser.is_in_secret |= is_in_secret;
        parser.line.is_sensitive |= parser.is_in_secret;
    }
    if !parser.rest.is_empty() {
        parser.line.shown += MASK;
    }
    parser.line
}

impl<'a> Parser<'a> {
    fn advance(&mut self, length: usize) -> &'a str {
        let (token, rest) = self
            .rest
            .split_at_checked(length)
            .unwrap_or((self.rest, ""));
        self.rest = rest;
        token
    }

    fn token(&mut self, first: char) {
        let follows_space = self.line.shown.ends_with(char::is_whitespace);
        if follows_space
            && ["#", "//", "/* ", "<!--", "; "]
                .iter()
                .any(|m| self.rest.starts_with(m))
        {
            if self.is_in_secret && !self.name.is_empty() {
                self.line.hidden.push(self.rest.to_owned());
            }
            self.line.shown += &format!("# {MASK}");
            self.rest = "";
        } else if first == '['
            && self.rest[..value_length(self.rest)]
                .parse::<SocketAddr>()
                .is_ok()
        {
            self.bare(first);
        } else if first.is_whitespace()
            || PUNCTUATION.contains(first)
            || first == ':' && !self.rest.starts_with("::")
        {
            self.advance(first.len_utf8());
            self.line.shown.push(first);
            let is_assignment = self.line.shown.contains(['=', '"']);
            self.is_at_start |= ";{}".contains(first)
                && self.rest.starts_with(' ')
                && !self.is_in_secret
                && !is_assignment;
        } else if QUOTES.contains(&first) {
            self.quoted(first);
        } else {
            self.bare(first);
        }
    }

    fn quoted(&mut self, quote: char) {
        let Some(length) = quoted_length(self.rest, quote) else {
            self.line.open_quote = Some(quote);
            self.line.shown.push(quote);
            let rest = self.advance(self.rest.len());
            return self.value(&rest[1..]);
        };
        let inner = &self.advance(length)[1..length - 1];
        self.line.shown.push(quote);
        if self.rest.trim_start().starts_with(':') && shapes::is_assigned_name(inner) {
            // A secret that was a single value has ended; an object of secrets has not.
            self.is_in_secret &= self.line.shown.matches(['{', '[']).count() > 1
                || !self.line.shown.starts_with('{');
            self.show_name(inner);
        } else if self.line.shown.starts_with("Environment=")
            && let Some((name, value)) = inner
                .split_once('=')
                .filter(|(name, _)| shapes::is_name(name))
        {
            self.show_name(name);
            self.line.shown.push('=');
            self.value(value);
        } else {
            self.value(inner);
        }
        self.line.shown.push(quote);
    }

    fn bare(&mut self, first: char) {
        let ends = |c: char| c.is_whitespace() || PUNCTUATION.contains(c) || QUOTES.contains(&c);
        let word = self
            .rest
            .split(ends)
            .next()
            .unwrap_or_default()
            .trim_end_matches(':');
        let (after, shown) = (&self.rest[word.len()..], &self.line.shown);
        let is_option = word.starts_with("--") || first == '-' && word.len() == 2;
        // Directly after a name, `a=b` is one value.
        let may_assign = self.name.is_empty()
            || self.name.starts_with('-') && shown.ends_with(' ')
            || ["Environment", "export", "env"].contains(&self.name)
            || shown.starts_with('<');
        let is_assigned = may_assign
            && (after.starts_with(':')
                || after.starts_with('=') && !after.trim_matches('=').is_empty());
        let is_directive = self.is_at_start
            && !after.is_empty()
            && !after.starts_with([',', '<'])
            && after != "==";
        let is_tag = shown.ends_with('<') && shown.starts_with('<');
        let ends_secret = is_option && self.name.is_empty();
        let is_name = is_directive
            || is_tag
            || ends_secret
            || !self.is_in_secret && (is_option || is_assigned);
        let is_key = is_directive
            && !self.is_in_secret
            && (is_assigned || after.trim_start().starts_with("= "));
        if is_name && shapes::is_name(word) || is_key && shapes::is_assigned_name(word) {
            self.is_in_secret &= !ends_secret;
            self.advance(word.len());
            self.show_name(word);
        } else {
            let value = self.advance(value_length(self.rest).max(first.len_utf8()));
            self.line.open_quote = Some('"').filter(|quote| value.matches(*quote).count() % 2 == 1);
            let place = code::Place {
                before: &self.line.shown,
                after: self.rest,
                follows_variable: self.follows_variable,
                is_in_secret: self.is_in_secret,
            };
            let as_code = code::show(value, &place);
            self.value_or(value, as_code.as_deref().unwrap_or(MASK));
        }
    }

    fn show_name(&mut self, name: &'a str) {
        self.line.shown += name;
        self.is_in_secret |= shapes::is_sensitive(name);
        self.line.lists_modules = shapes::lists_modules(name);
        (self.name, self.is_at_start) = (name, false);
        self.follows_variable = false;
    }

    fn value(&mut self, value: &str) {
        self.value_or(value, MASK);
    }

    /// Shows a value if it is harmless, and otherwise its substitute.
    fn value_or(&mut self, value: &str, substitute: &str) {
        let (name, hidden) = (std::mem::take(&mut self.name), &mut self.line.hidden);
        let is_alone = std::mem::take(&mut self.is_at_start) && shapes::is_number(value);
        let is_module = self.line.lists_modules && shapes::is_module(value);
        let shown = match self.is_in_secret || is_alone {
            _ if shapes::is_variable(value) => Some(value.to_owned()),
            false if is_module => Some(value.to_owned()),
            true => {
                (value.is_empty() || shapes::is_key_path(name, value)).then(|| value.to_owned())
            }
            false => shapes::show(name, value, hidden),
        };
        self.line.shown += shown.as_deref().unwrap_or(substitute);
        self.follows_variable = shapes::is_variable(value);
        // A header's name is a value itself, and so is a variable's, which a default may follow.
        if shown.is_none() || shapes::is_variable(value) {
            self.is_in_secret |= shapes::is_sensitive(value);
        }
        if shown.is_none() {
            self.line.hidden_end = self.line.shown.len();
            hidden.push(value.to_owned());
            let parts = value.split([' ', '=', ':', ';', '@', '"', '\'']);
            hidden.extend(
                parts
                    .filter(|part| *part != value && shapes::is_opaque(part))
                    .map(str::to_owned),
            );
        }
    }
}
