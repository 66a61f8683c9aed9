//! Joins a line and its stack trace into one entry. The entry keeps the exceptions and drops the
//! frames, which differ between versions and say nothing about the cause.

use super::Parsed;
use hale_model::Level;

/// The most bytes that one line adds to an entry's message.
const MAX_PART_BYTES: usize = 400;
/// The most exceptions in an entry's message. Beyond it, the innermost replaces the one before.
const MAX_CAUSES: usize = 2;
const TRACEBACK: &str = "Traceback (most recent call last)";
/// Python writes these between the tracebacks of chained exceptions.
const CHAINS: [&str; 2] = [
    "During handling of the above exception",
    "The above exception was the direct cause",
];
/// The starts of unindented lines within the traces of Java, PHP, Go and Rust.
const FRAMES: [&str; 11] = [
    "Stack trace:",
    "[stacktrace]",
    "[previous exception]",
    "stack backtrace:",
    "note: run with `RUST_BACKTRACE",
    "[signal SIG",
    "runtime stack:",
    "created by ",
    "exit status ",
    "#011",
    "Caused by:",
];

/// A line with the exceptions that followed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub level: Level,
    first: String,
    causes: Vec<String>,
}

impl Entry {
    fn new(line: &Parsed<'_>) -> Self {
        Self {
            level: line.level,
            first: line.message.clone().into_owned(),
            causes: Vec::new(),
        }
    }

    fn add(&mut self, cause: &str) {
        self.causes.truncate(MAX_CAUSES - 1);
        self.causes.push(cause.to_owned());
    }

    /// Returns the message, with each part redacted before it is shortened.
    pub(crate) fn message(self) -> String {
        if self.causes.is_empty() {
            return self.first;
        }
        let parts = [self.first].into_iter().chain(self.causes).map(|part| {
            let mut part = hale_model::redact::text(part.trim_end_matches(':')).into_owned();
            part.truncate(part.floor_char_boundary(MAX_PART_BYTES));
            part
        });
        parts.collect::<Vec<_>>().join(": ")
    }
}

/// What the next unindented line can be.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// The start of a trace.
    First,
    /// A frame, which shows that this exception belongs to the entry.
    Exception(Entry),
    /// The exception that ends a Python traceback.
    Traceback,
    /// The traceback of a chained exception.
    Chained,
    /// The message of a Rust panic.
    Panic,
    /// A function in a goroutine's stack.
    Goroutine,
    /// Nothing but a further cause.
    Trace,
}

/// The entry of one source that further lines can still extend.
#[derive(Debug)]
pub(crate) struct Joiner {
    entry: Entry,
    state: State,
}

impl Joiner {
    /// Starts an entry, unless no trace can belong to the line.
    pub(crate) fn start(line: &Parsed<'_>) -> Option<Self> {
        let state = match &*line.message {
            _ if line.continues || line.level < Level::Warning => return None,
            text if text.starts_with(TRACEBACK) => State::Traceback,
            text if text.contains(" panicked at ") && text.ends_with(':') => State::Panic,
            _ => State::First,
        };
        let entry = Entry::new(line);
        Some(Self { entry, state })
    }

    /// Adds a line to the entry. Returns false if it starts another. `raw` is the whole line,
    /// because an exception's name can look like a level or a program.
    pub(crate) fn extend(&mut self, line: &Parsed<'_>, raw: &str) -> bool {
        let raw = raw.trim();
        let is_frame = line.continues || is_frame(raw);
        let cause = raw
            .strip_prefix("Caused by: ")
            .or(raw.strip_prefix("---> "));
        let is_plain = raw == line.message;
        if is_frame && let State::Exception(exception) = &self.state {
            self.entry.add(&exception.first);
            self.state = State::Trace;
        }
        self.state = match &self.state {
            State::Exception(_) => return false,
            _ if cause.is_some() => self.add(cause.unwrap_or_default()),
            State::First if line.continues && is_exception(raw) => self.add(raw),
            _ if is_frame => return true,
            State::First | State::Chained if line.message.starts_with(TRACEBACK) => {
                self.entry.level = self.entry.level.max(line.level);
                State::Traceback
            }
            State::Trace if CHAINS.iter().any(|start| raw.starts_with(start)) => State::Chained,
            State::Traceback if is_name(raw) => self.add(raw),
            State::Traceback if is_exception(&line.message) => self.add(&line.message),
            State::Panic => self.add(&line.message),
            _ if raw.starts_with("goroutine ") && raw.ends_with("]:") => State::Goroutine,
            State::Goroutine if is_plain && raw.ends_with(')') => return true,
            State::First if is_exception(raw) => State::Exception(Entry {
                level: line.level.max(Level::Error),
                first: raw.to_owned(),
                causes: Vec::new(),
            }),
            _ => return false,
        };
        true
    }

    fn add(&mut self, cause: &str) -> State {
        self.entry.add(cause);
        State::Trace
    }

    /// Returns the entry, and an exception after it that no frame followed.
    pub(crate) fn finish(self) -> impl Iterator<Item = Entry> {
        let separate = match self.state {
            State::Exception(entry) => Some(entry),
            _ => None,
        };
        [self.entry].into_iter().chain(separate)
    }
}

fn is_frame(line: &str) -> bool {
    let numbered = line.strip_prefix('#').and_then(|rest| rest.split_once(' '));
    numbered.is_some_and(|(number, _)| number.parse::<u32>().is_ok())
        || FRAMES.iter().any(|start| line.starts_with(start))
}

/// Returns the qualified name before a line's first colon.
fn name(line: &str) -> Option<&str> {
    let name = line.split(':').next()?;
    // Node.js adds a code, and .NET a number: `Error [ERR_X]`, `SqlException (0x80131904)`.
    let coded = name.split_once(" [").or(name.split_once(" (0x"));
    let name = coded.map_or(name, |(name, _)| name);
    let is_part = |c: char| c.is_ascii_alphanumeric() || "._$".contains(c);
    (name.starts_with(char::is_alphabetic) && name.chars().all(is_part)).then_some(name)
}

/// Returns whether a line starts with a class, such as `KeyboardInterrupt` or `queue.Full`.
fn is_name(line: &str) -> bool {
    name(line).is_some_and(|name| name.contains(char::is_lowercase))
}

fn is_exception(line: &str) -> bool {
    let ends = ["Error", "Exception", "Throwable"];
    name(line).is_some_and(|name| ends.iter().any(|end| name.ends_with(end)))
}
