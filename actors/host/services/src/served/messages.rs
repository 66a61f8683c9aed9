//! Learns the usual lines of a service's logs, and finds the complaint that replaces them. No I/O.
//!
//! A deploy can reword every line, so a new line counts only if it complains. Its words thus decide
//! whether Hale looks further, but never that a service has failed.

use super::habit::{Habit, MAX_CONFIRMED_POLLS, MAX_UNCONFIRMED_POLLS, MIN_POLLS};
use hale_host::text::UNCAUGHT;
use hale_model::template;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const MAX_WORDINGS: usize = 128;
const MAX_COMPLAINTS: usize = 32;
const MAX_LINE_BYTES: usize = 500;
/// The polls by which a line may precede or follow the end of its connection.
const MAX_LAG_POLLS: u16 = 3;
/// The words with which a line says that something went wrong. A mere warning does not.
const COMPLAINTS: [&str; 25] = [
    "aborted",
    "can't",
    "cannot",
    "couldn't",
    "crit",
    "critical",
    "deferred",
    "denied",
    "econnrefused",
    "err",
    "error",
    "exception",
    "failed",
    "failure",
    "fatal",
    "invalid",
    "panic",
    "refused",
    "reject",
    "rejected",
    "severe",
    "timed",
    "traceback",
    "unable",
    "unavailable",
];

/// Returns whether a line complains. A field's name, a path and a count of 0 do not.
fn is_complaint(line: &str) -> bool {
    let line = line.replace("\":", "=");
    let is_separator = |c: char| !c.is_alphanumeric() && !"/_-.'?&@".contains(c);
    let mut previous = "";
    line.split_inclusive(is_separator).any(|part| {
        let word = part.trim_matches(|c| is_separator(c) || ".'".contains(c));
        let is_negated = matches!(std::mem::replace(&mut previous, word), "0" | "no" | "No");
        let is_listed = COMPLAINTS.iter().any(|one| one.eq_ignore_ascii_case(word));
        let is_class = word.ends_with("Error") || word.ends_with("Exception");
        (is_listed || is_class) && !is_negated && !part.ends_with('=')
    })
}

/// A complaint, from its first line until clients have come for a while without it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Complaint {
    /// The polls with clients since it began, those of them with the line, and those since the last.
    age: u16,
    seen: u16,
    missed: u16,
    /// Whether the service has worked with it.
    is_usual: bool,
    /// Whether it was logged since the last poll with clients.
    #[serde(skip)]
    is_pending: bool,
    #[serde(skip)]
    line: String,
}

/// The lines of a service, by a hash of their wording.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Messages {
    work: BTreeMap<u32, Habit>,
    complaints: BTreeMap<u32, Complaint>,
    /// The polls with clients.
    polls: u16,
    /// The wordings of `work` since the last poll.
    #[serde(skip)]
    current: BTreeSet<u32>,
}

impl Messages {
    /// Takes a line. Returns whether it is a sign of work.
    pub(super) fn take(&mut self, line: &str) -> bool {
        // An indented line continues another, as a stack frame does.
        if line.is_empty() || line.starts_with([' ', '\t']) {
            return false;
        }
        let line = &line[..line.floor_char_boundary(MAX_LINE_BYTES)];
        let key = super::stable_hash(template::wording(line).as_bytes());
        if is_complaint(line) {
            self.take_complaint(key, line);
            return false;
        }

        if self.work.len() >= MAX_WORDINGS && !self.work.contains_key(&key) {
            let rare = self.work.iter().filter(|(_, habit)| !habit.is_usual());
            let idle = rare.filter(|(key, _)| !self.current.contains(*key));
            match idle.max_by_key(|(_, habit)| habit.absence) {
                Some((&oldest, _)) => self.work.remove(&oldest),
                None => return true,
            };
        }
        self.work.entry(key).or_default();
        self.current.insert(key);
        true
    }

    fn take_complaint(&mut self, key: u32, line: &str) {
        if self.complaints.len() >= MAX_COMPLAINTS && !self.complaints.contains_key(&key) {
            let rarest = self.complaints.iter().min_by_key(|(_, known)| known.seen);
            if let Some((&rarest, _)) = rarest {
                self.complaints.remove(&rarest);
            }
        }
        let complaint = self.complaints.entry(key).or_default();
        complaint.is_pending = true;
        line.clone_into(&mut complaint.line);
    }

    /// Ends a poll.
    pub(super) fn record(&mut self, has_clients: bool, is_failing: bool) {
        let current = std::mem::take(&mut self.current);
        self.work.retain(|key, habit| {
            habit.record(current.contains(key), has_clients, is_failing);
            habit.has_hits(1)
        });
        if !has_clients {
            return;
        }

        self.polls = self.polls.saturating_add(1);
        let max_age = match is_failing {
            true => MAX_CONFIRMED_POLLS,
            false => MAX_UNCONFIRMED_POLLS,
        };
        self.complaints.retain(|_, complaint| {
            let was_logged = std::mem::take(&mut complaint.is_pending);
            complaint.age = complaint.age.saturating_add(1);
            complaint.seen = complaint.seen.saturating_add(was_logged.into());
            complaint.missed = match was_logged {
                true => 0,
                false => complaint.missed.saturating_add(1),
            };
            // One that was there from the beginning is no change.
            complaint.is_usual |= complaint.age > max_age || self.polls <= MIN_POLLS;
            complaint.missed < MIN_POLLS
        });
    }

    pub(super) fn excuse(&mut self) {
        self.work.values_mut().for_each(Habit::excuse);
        self.complaints.retain(|_, complaint| complaint.is_usual);
    }

    fn usual(&self) -> impl Iterator<Item = &Habit> {
        self.work.values().filter(|habit| habit.is_usual())
    }

    /// Returns for how many polls with clients a quarter of the usual lines has been absent. Others,
    /// such as those about connecting, go on in an outage.
    fn absence(&self, is_absent: fn(&Habit) -> bool) -> Option<u16> {
        let absent = Vec::from_iter(self.usual().filter(|habit| is_absent(habit)));
        let longest = absent.iter().map(|habit| habit.missed).max();
        longest.filter(|_| 4 * absent.len() >= self.usual().count())
    }

    /// Returns whether usual lines have ceased.
    pub(super) fn have_ceased(&self) -> bool {
        self.absence(Habit::has_ceased).is_some()
    }

    /// Returns whether usual lines have ceased without new ones in their place, as a deploy brings.
    pub(super) fn have_only_ceased(&self) -> bool {
        self.absence(Habit::has_ceased).is_some_and(|missed| {
            let polls = missed.saturating_add(MAX_LAG_POLLS);
            !self.work.values().any(|new| new.has_begun_within(polls))
        })
    }

    /// Returns whether usual lines are beginning to be missed.
    pub(super) fn are_overdue(&self) -> bool {
        self.absence(Habit::is_overdue).is_some()
    }

    /// Returns whether the service logs anything as a rule.
    pub(super) fn has_usual(&self) -> bool {
        self.usual().next().is_some()
    }

    /// Returns the new complaint that has come with most clients of `min_polls` polls, in place of the
    /// usual lines if there are any.
    pub(super) fn replacement(&self, min_polls: u16) -> Option<&str> {
        let max_age = match self.has_usual() {
            true => self
                .absence(Habit::is_overdue)?
                .saturating_add(MAX_LAG_POLLS),
            false => u16::MAX,
        };
        let candidates = self.complaints.values().filter(|complaint| {
            (min_polls..=max_age).contains(&complaint.age)
                && complaint.seen > complaint.age / 2
                && complaint.missed < MAX_LAG_POLLS
                && !complaint.is_usual
        });

        // Of the lines about one error, the exception or else the longest tells the most.
        let lines = candidates.map(|complaint| complaint.line.as_str());
        lines.max_by_key(|line| (UNCAUGHT.matches(line) && !line.ends_with(':'), line.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_a_path_a_warning_or_a_count_of_zero_is_no_complaint() {
        for line in [
            "NOQUEUE: reject: RCPT from a[::1]: 454 4.7.1 Relay access denied",
            "AttributeError: 'Page' object has no attribute 'teaser'",
            r#"{"level":"error","msg":"no database"}"#,
            "to=<a@b.example>, status=deferred (connect to c: No such file)",
        ] {
            assert!(is_complaint(line), "{line}");
        }
        for line in [
            "level=info msg=done error=nil failed=0",
            r#"{"level":"info","error":null,"lastError":""}"#,
            "rendered /error in 3 ms",
            "DeprecationWarning: utcnow() is deprecated",
            "batch done: 12 sent, 0 failed",
        ] {
            assert!(!is_complaint(line), "{line}");
        }
    }

    #[test]
    fn a_flood_of_wordings_neither_grows_the_tables_nor_displaces_usual_lines() {
        let mut messages = Messages::default();
        for poll in 0..40_u32 {
            messages.take("mail delivered");
            for n in (0..200).filter(|_| poll > 10).map(|n| 200 * poll + n) {
                let letter = |digit: u8| char::from(digit - b'0' + b'g');
                let name = String::from_iter(n.to_string().bytes().map(letter));
                messages.take(&format!("visit of {name}"));
                messages.take(&format!("login failed for {name}"));
            }
            messages.record(true, false);
        }
        assert_eq!(messages.usual().count(), 1);
        assert_eq!(messages.work.len(), MAX_WORDINGS);
        assert!(messages.complaints.len() <= MAX_COMPLAINTS);
    }
}
