//! Output of the client commands: text and tables for operators, or JSON for programs. Text from a
//! node cannot send control sequences to the terminal.

use super::CliError;
use hale_model::Timestamp;
use hale_model::error::with_causes;
use hale_support::now;
use hale_support::text::{self, MAX_WIDTH, clean};
use serde::Serialize;
use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

pub(super) use hale_model::human::{count, many, number, size, span};

/// The minimum width of a shortened table column.
const MIN_FLEXIBLE_WIDTH: usize = 16;

/// The colour or emphasis of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Style {
    #[default]
    Plain,
    Bold,
    Dim,
    Good,
    Warn,
    Bad,
}

impl Style {
    /// Returns this style if the condition holds, and otherwise the plain one.
    pub(super) fn when(self, condition: bool) -> Self {
        if condition { self } else { Self::Plain }
    }

    /// SGR parameters (ECMA-48 section 8.3.117).
    fn sgr(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Bold => "1",
            Self::Dim => "2",
            Self::Good => "32",
            Self::Warn => "33",
            Self::Bad => "31",
        }
    }
}

/// Standard output in the requested format.
#[derive(Debug)]
pub(super) struct Out {
    /// Whether to print only JSON.
    pub(super) json: bool,
    /// Whether to print internals and unshortened values.
    pub(super) verbose: bool,
    colour: bool,
}

impl Out {
    pub(super) fn new(json: bool, verbose: bool) -> Self {
        // https://no-color.org: any non-empty value disables colour.
        let no_colour = std::env::var_os("NO_COLOR").is_some_and(|v| !v.is_empty());
        Self {
            json,
            verbose,
            colour: !json && !no_colour && io::stdout().is_terminal(),
        }
    }

    /// Returns text output without colour.
    #[cfg(test)]
    pub(super) fn plain() -> Self {
        Self {
            json: false,
            verbose: false,
            colour: false,
        }
    }

    /// Returns whether a progress bar would be visible.
    pub(super) fn shows_progress(&self) -> bool {
        !self.json && io::stderr().is_terminal()
    }

    /// Cleans text and applies a style.
    pub(super) fn paint(&self, style: Style, text: &str) -> String {
        let text = clean(text);
        if self.colour && style != Style::Plain {
            format!("\x1b[{}m{text}\x1b[0m", style.sgr())
        } else {
            text
        }
    }

    /// Prints a line, unless the output is JSON.
    pub(super) fn line(&self, line: impl AsRef<str>) -> Result<(), CliError> {
        if self.json {
            Ok(())
        } else {
            print_line(&self.inert(line.as_ref().trim_end()))
        }
    }

    /// Cleans a line except for the sequences of [`paint`](Self::paint), in case a caller has not.
    fn inert(&self, line: &str) -> String {
        let mut pieces = line.split('\x1b');
        let mut inert = clean(pieces.next().unwrap_or_default());
        for piece in pieces {
            let is_style = ["[0m", "[1m", "[2m", "[31m", "[32m", "[33m"]
                .iter()
                .any(|style| self.colour && piece.starts_with(style));
            inert.push(if is_style { '\x1b' } else { '\u{fffd}' });
            inert += &clean(piece);
        }
        inert
    }

    /// Prints the result of a change: a styled verb, and its object.
    pub(super) fn done(&self, style: Style, verb: &str, object: &str) -> Result<(), CliError> {
        self.line(format!("{} {}", self.paint(style, verb), clean(object)))
    }

    /// Prints wrapped text after a prefix, indenting the following lines to match.
    pub(super) fn wrapped(&self, prefix: &str, painted: &str) -> Result<(), CliError> {
        let indent = " ".repeat(text::width(prefix));
        let lines = text::wrap(painted, MAX_WIDTH.saturating_sub(indent.len()));
        self.line(format!("{prefix}{}", lines.join(&format!("\n{indent}"))))
    }

    /// Prints a suggestion, such as the next command.
    pub(super) fn hint(&self, hint: &str) -> Result<(), CliError> {
        self.wrapped("", &self.paint(Style::Dim, hint))
    }

    /// Hides the CEL expressions in a node's message, unless `--verbose` is set.
    pub(super) fn readable(&self, message: &str) -> String {
        match self.verbose {
            true => message.to_owned(),
            false => hale_api::explain::hide_expressions(message),
        }
    }

    /// Shortens text to `columns`, unless `--verbose` is set.
    pub(super) fn shortened(&self, value: &str, columns: usize) -> String {
        match self.verbose {
            true => text::one_line(value),
            false => text::shorten(value, columns),
        }
    }

    /// Returns how many items of a list to show: `max`, or all with `--verbose`.
    pub(super) fn limit(&self, max: usize) -> usize {
        if self.verbose { usize::MAX } else { max }
    }

    /// Writes bytes unchanged, except that a terminal gets no control codes.
    pub(super) fn bytes(&self, bytes: &[u8]) -> Result<(), CliError> {
        let mut out = io::stdout().lock();
        let written = match out.is_terminal() {
            true => {
                let lines = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
                out.write_all(text::escape(&lines).as_bytes())
            }
            false => out.write_all(bytes),
        };
        written.and_then(|()| out.flush()).map_err(closed)
    }

    /// Prints a value as indented JSON, if the output is JSON.
    pub(super) fn value(&self, value: &impl Serialize) -> Result<(), CliError> {
        if !self.json {
            return Ok(());
        }
        let json = serde_json::to_string_pretty(value).unwrap_or_default();
        print_line(&text::escape(&json))
    }

    /// Prints an item of a stream as one line of JSON, if the output is JSON.
    pub(super) fn item(&self, value: &impl Serialize) -> Result<(), CliError> {
        if !self.json {
            return Ok(());
        }
        let json = serde_json::to_string(value).unwrap_or_default();
        print_line(&text::escape(&json))
    }

    /// Prints a label and its value.
    pub(super) fn fact(&self, label: &str, painted: &str) -> Result<(), CliError> {
        self.wrapped(
            &self.paint(Style::Dim, &format!("  {label:<10}  ")),
            painted,
        )
    }

    /// Prints a remark that needs no action on standard error.
    pub(super) fn note(&self, note: &str) {
        writeln!(io::stderr().lock(), "note: {}", clean(note)).ok();
    }

    /// Prints a warning on standard error, so that it stays out of a redirected file.
    pub(super) fn warn(&self, warning: &str) {
        writeln!(io::stderr().lock(), "warning: {}", clean(warning)).ok();
    }

    /// Prints an error, its causes and the next step. Long lines stay whole, for `grep`.
    pub(super) fn failed(&self, error: &dyn Error, next: &str, code: u8) {
        if self.json {
            let error = serde_json::json!({
                "error": { "message": with_causes(error), "next": next, "exit_code": code },
            });
            self.value(&error).ok();
            return;
        }
        let colour = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        let (red, end) = if colour {
            ("\x1b[31m", "\x1b[0m")
        } else {
            ("", "")
        };
        let mut text = format!("{red}error:{end} {}\n", clean(&error.to_string()));
        for cause in hale_model::error::messages(error).skip(1) {
            let _ = writeln!(text, "  caused by: {}", clean(&cause));
        }
        if !next.is_empty() {
            let _ = writeln!(text, "  next: {}", clean(next));
        }
        io::stderr().lock().write_all(text.as_bytes()).ok();
    }
}

fn print_line(text: &str) -> Result<(), CliError> {
    let mut out = io::stdout().lock();
    let written = writeln!(out, "{text}");
    written.and_then(|()| out.flush()).map_err(closed)
}

/// Distinguishes a closed pipe, as in `hale … | head`, from a real write error.
fn closed(source: io::Error) -> CliError {
    match source.kind() {
        io::ErrorKind::BrokenPipe => CliError::Closed,
        _ => CliError::file("write", "standard output", source),
    }
}

/// Rows under headings. Each column is as wide as its widest cell.
pub(super) struct Table {
    head: Vec<&'static str>,
    rows: Vec<Row>,
    has_flexible_end: bool,
}

struct Row {
    cells: Vec<(String, Style)>,
    detail: Option<String>,
}

impl Table {
    /// Creates a table. A heading that starts with `>` marks a right-aligned column.
    pub(super) fn new<const N: usize>(head: [&'static str; N]) -> Self {
        Self {
            head: head.into(),
            rows: Vec::new(),
            has_flexible_end: false,
        }
    }

    /// Shortens the last column to fit the terminal, unless `--verbose` is set.
    pub(super) fn with_flexible_end(mut self) -> Self {
        self.has_flexible_end = true;
        self
    }

    pub(super) fn row<const N: usize>(&mut self, cells: [(String, Style); N]) {
        let cells = cells.map(|(cell, style)| (text::one_line(&cell), style));
        self.rows.push(Row {
            cells: cells.into(),
            detail: None,
        });
    }

    /// Adds text under the last row: one line, or wrapped with `--verbose`.
    pub(super) fn detail(&mut self, detail: &str) {
        if let Some(row) = self.rows.last_mut() {
            row.detail = Some(detail.to_owned());
        }
    }

    pub(super) fn print(&self, out: &Out) -> Result<(), CliError> {
        self.lines(out).iter().try_for_each(|line| out.line(line))
    }

    /// Returns the lines of the headings and the rows.
    pub(super) fn lines(&self, out: &Out) -> Vec<String> {
        let head = |h: &&str| (h.trim_start_matches('>').to_owned(), Style::Dim);
        let heads: Vec<_> = self.head.iter().map(head).collect();
        let width = |i: usize| {
            let cells = self.rows.iter().filter_map(|row| row.cells.get(i));
            let widths = cells.chain(heads.get(i)).map(|(cell, _)| text::width(cell));
            widths.max().unwrap_or(0)
        };
        let widths: Vec<usize> = (0..heads.len()).map(width).collect();
        let mut lines = vec![self.line(&heads, &widths, out)];
        for row in &self.rows {
            lines.push(self.line(&row.cells, &widths, out));
            if let Some(detail) = &row.detail {
                let wrapped = text::wrap(&out.shortened(detail, MAX_WIDTH - 2), MAX_WIDTH - 2);
                lines.extend(wrapped.iter().map(|line| format!("  {line}")));
            }
        }
        lines
    }

    fn line(&self, cells: &[(String, Style)], widths: &[usize], out: &Out) -> String {
        let mut line = String::new();
        let columns = cells.iter().zip(widths).zip(&self.head);
        for (i, (((cell, style), width), head)) in columns.enumerate() {
            let gap = " ".repeat(width.saturating_sub(text::width(cell)));
            let is_last = i + 1 == cells.len();
            let painted = if is_last && self.has_flexible_end {
                let room = MAX_WIDTH.saturating_sub(text::width(&line));
                out.paint(*style, &out.shortened(cell, room.max(MIN_FLEXIBLE_WIDTH)))
            } else {
                out.paint(*style, cell)
            };
            line += &match (head.starts_with('>'), is_last) {
                (true, _) => format!("{gap}{painted}"),
                (false, true) => painted,
                (false, false) => format!("{painted}{gap}"),
            };
            if !is_last {
                line += "  ";
            }
        }
        line
    }
}

/// Returns an unstyled cell.
pub(super) fn plain(text: impl ToString) -> (String, Style) {
    (text.to_string(), Style::Plain)
}

/// Returns a cell that shows `-` for `None`.
pub(super) fn maybe<T: ToString>(text: Option<T>) -> (String, Style) {
    text.map_or_else(|| ("-".into(), Style::Dim), plain)
}

/// Formats the time since `at`.
pub(super) fn age(at: Timestamp) -> String {
    span(now().since(at))
}

/// Formats a past time relative to now.
pub(super) fn ago(at: Timestamp) -> String {
    let past = now().since(at);
    if past < Duration::from_secs(1) {
        "just now".into()
    } else {
        format!("{} ago", span(past))
    }
}

/// Formats a future time relative to now.
pub(super) fn until(at: Timestamp) -> String {
    match at.since(now()) {
        Duration::ZERO => "about now".into(),
        left => format!("in {}", span(left)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_keeps_its_styles_and_no_other_control_code() {
        let out = Out {
            colour: true,
            ..Out::plain()
        };
        for style in [
            Style::Bold,
            Style::Dim,
            Style::Good,
            Style::Warn,
            Style::Bad,
        ] {
            let painted = out.paint(style, "shop");
            assert_eq!(out.inert(&painted), painted);
            assert!(!Out::plain().inert(&painted).contains('\x1b'));
        }
        let inert = out.inert("a\x1b]0;title\x07\x1b[2J\r\u{9b}");
        assert!(!inert.contains(char::is_control), "{inert:?}");
    }
}
