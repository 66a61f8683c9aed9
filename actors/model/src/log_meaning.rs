//! What a log line means. [`Meaning`] is the one table of the wordings that Hale recognizes.
//!
//! A line can have several meanings. A caller lists the ones that matter to it, in its own order.
//!
//! | Question | Call |
//! | --- | --- |
//! | Does the line report recovery work? | `Meaning::Recovery.matches(line)` |
//! | Does it name an error of the operating system? | [`is_os_error`] |
//! | Would a broken service write it too? | [`is_any`] with `Complaint`, `Request` and `Continuation` |
//! | Does it repeat an earlier line? | compare them [`without_time`] |
//! | Which words imply a level? | [`LEVEL_KEYWORDS`], with [`Meaning::wordings`] |
//!
//! Each meaning is compiled when it is first matched. Code that sees every line of a healthy host
//! searches for the literal keywords instead, so an idle node compiles none.

mod table;

pub use table::Meaning;

use crate::Level;
use crate::pattern::Pattern;

/// The keywords that imply a level, most severe first. Their wordings are lowercase literals.
pub const LEVEL_KEYWORDS: [(Level, Meaning); 3] = [
    (Level::Critical, Meaning::CriticalKeyword),
    (Level::Error, Meaning::ErrorKeyword),
    (Level::Warning, Meaning::WarningKeyword),
];

/// Returns whether a line has at least one of the meanings.
pub fn is_any(line: &str, meanings: &[Meaning]) -> bool {
    meanings.iter().any(|meaning| meaning.matches(line))
}

/// Returns whether a line reports that the operating system refused a resource (errno(3)). Such a
/// line is usually a cause, and the lines after it are consequences.
pub fn is_os_error(line: &str) -> bool {
    use Meaning::*;
    let of_paths = [PermissionDenied, NotPermitted, NoSuchFile, NotADirectory];
    let of_capacity = [NoSpace, ReadOnlyFilesystem, ProcessLimit, OutOfMemory];
    let of_addresses = [AddressInUse, AddressUnavailable];
    is_any(line, &of_paths) || is_any(line, &of_capacity) || is_any(line, &of_addresses)
}

/// Removes dates, times of day and Unix timestamps.
pub fn without_time(line: &str) -> String {
    static TIME: Pattern =
        Pattern::new(r"\d{4}[-/]\d\d[-/]\d\dT?|\d\d:\d\d:\d\d([.,]\d+)?|\b1\d{9}(\.\d+|\d{3})?\b");
    TIME.replace(line, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_matches_its_samples_and_no_ordinary_line() {
        let ordinary = "LOG:  checkpoint starting: time";
        for meaning in table::ALL {
            for sample in meaning.samples() {
                assert!(meaning.matches(sample), "{meaning:?}: {sample}");
            }
            assert!(!meaning.matches(ordinary), "{meaning:?}");
        }
    }

    #[test]
    fn keywords_are_lowercase_literals() {
        let is_literal = |c: char| c.is_ascii_lowercase() || " -".contains(c);
        let rows = LEVEL_KEYWORDS.map(|(_, meaning)| meaning).into_iter();
        for word in rows
            .chain([Meaning::ShellKeyword])
            .flat_map(Meaning::wordings)
        {
            assert!(word.chars().all(is_literal), "{word}");
        }
    }
}
