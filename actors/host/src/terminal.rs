//! The terminals at which people work on this host: when someone last typed, and notices to them.
//! Everything here blocks, but never waits for a terminal.
//!
//! Sessions come from `/proc`, because containers and recent distributions have no utmp or logind.

mod session;
#[cfg(test)]
mod tests;

use crate::ReadError;
use hale_model::Timestamp;
use hale_model::pattern::Pattern;
use session::Session;
use std::cmp::Reverse;

/// The most terminals that receive one notice.
const MAX_RECIPIENTS: usize = 32;

/// A control sequence or an operating system command (ECMA-48 section 5), also if its first
/// character has already been replaced with U+FFFD.
static ESCAPE_SEQUENCE: Pattern = Pattern::new(
    r"(?:(?:\x1b|\xef\xbf\xbd)\[|\xc2\x9b)[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)",
);

/// The latest typing on a terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// When a program last read from the terminal. The kernel records one read in each period of
    /// 8 s, so the last key may be up to 8 s later.
    pub at: Timestamp,
    /// The terminal's name below `/dev`, such as `pts/3`.
    pub terminal: String,
    /// The account that owns the terminal.
    pub user: String,
}

/// Two lines for the people at terminals, in a version for each kind of reader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    /// For accounts that may read the system's logs.
    pub detailed: [String; 2],
    /// For all other accounts.
    pub public: [String; 2],
}

/// The host's terminals. By default they are not this node's, so it neither reads nor writes them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Terminals {
    is_enabled: bool,
}

impl Terminals {
    /// Returns the terminals, given whether they belong to this node.
    pub fn new(is_enabled: bool) -> Self {
        Self { is_enabled }
    }

    /// Returns the latest typing on any terminal of a person's session.
    ///
    /// # Errors
    /// If the sessions or one of their terminals cannot be read.
    pub fn last_input(&self) -> Result<Option<Input>, ReadError> {
        let sessions = self.sessions()?;
        let inputs = sessions.iter().filter_map(Session::input);
        Ok(inputs.max_by_key(|input| input.at))
    }

    /// Writes a notice to each terminal that has had input since a time, and returns their number.
    /// A terminal that refuses messages or is stuck is skipped.
    ///
    /// # Errors
    /// If the sessions or one of their terminals cannot be read.
    pub fn tell(&self, notice: &Notice, active_since: Timestamp) -> Result<usize, ReadError> {
        Ok(tell(self.sessions()?, notice, active_since))
    }

    fn sessions(self) -> Result<Vec<Session>, ReadError> {
        match self.is_enabled {
            true => session::all(),
            false => Ok(vec![]),
        }
    }
}

fn tell(mut sessions: Vec<Session>, notice: &Notice, active_since: Timestamp) -> usize {
    sessions.retain(|session| session.typed_at() >= Some(active_since));
    sessions.retain(Session::accepts_messages);

    // sudo and script(1) show their own terminal on the one that started them.
    let outer = Vec::from_iter(sessions.iter().filter_map(|session| session.outer));
    sessions.retain(|session| !outer.contains(&session.id));

    sessions.sort_by_key(|session| Reverse(session.typed_at()));
    sessions.truncate(MAX_RECIPIENTS);
    let is_notified = |session: &&Session| {
        let [first, second] = match session.may_read_logs {
            true => &notice.detailed,
            false => &notice.public,
        };
        // An editor's terminal is in raw mode, where a line feed does not return the cursor.
        let text = format!("\r\n{}\r\n{}\r\n", printable(first), printable(second));
        let written = session.write(text.as_bytes());
        written
            .inspect_err(|error| tracing::debug!("failed to write to a terminal: {error}"))
            .is_ok()
    };
    sessions.iter().filter(is_notified).count()
}

/// Returns text as one line of printable ASCII. A terminal's encoding is unknown, and in an 8-bit
/// one some bytes of UTF-8 are control codes.
pub fn printable(text: &str) -> String {
    let text = ESCAPE_SEQUENCE.replace(text, "").replace('…', "...");
    let shown = text.chars().filter_map(|c| match c {
        ' '..='~' => Some(c),
        '\n' | '\t' => Some(' '),
        _ if c == '\u{fffd}' || hale_model::review::is_hidden(c) => None,
        _ => Some('?'),
    });
    shown.collect()
}
