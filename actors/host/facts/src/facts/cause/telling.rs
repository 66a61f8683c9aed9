//! Chooses the log line that a page adds to a cause.
//!
//! | The cause quotes | The page adds |
//! | --- | --- |
//! | the last line of a traceback, or a line that names a known cause | nothing |
//! | the last error of a process that has ended | its first error, which the others follow from |
//! | nothing, a response, or the line that is new since it worked | the last line of a traceback |

use super::evidence::Evidence;
use super::{Cause, Kind};
use hale_host::log_lines::Author;
use hale_host::text::{UNCAUGHT, excerpt};
use hale_model::log_meaning::{Meaning, without_time};

/// Returns the line to add.
pub(super) fn line(cause: &Cause, evidence: &Evidence) -> Option<String> {
    let quoted = cause.evidence.as_deref();
    if quoted.is_some_and(|text| UNCAUGHT.matches(text)) {
        return None;
    }

    let has_ended = (evidence.unit.as_ref()).is_some_and(|u| u.is_down() || u.is_crash_looping);
    let is_last_error = quoted.is_some() && cause.evidence == evidence.error_line();
    let found = match cause.kind {
        Kind::Crashed | Kind::CrashLoop | Kind::BadConfig | Kind::Unknown if has_ended => {
            first_error(evidence).filter(|_| is_last_error)
        }
        // These name a symptom or a guess, and the log may have the reason.
        Kind::Unknown | Kind::Erroring => evidence.last_line(|text| UNCAUGHT.matches(text)),
        _ => None,
    };

    let is_repeated = |line: &str| quoted.is_some_and(|q| without_time(q) == without_time(line));
    found.filter(|line| !is_repeated(&excerpt(line)))
}

/// Returns the first error of a process that has ended. The lines cover only its last seconds.
fn first_error(evidence: &Evidence) -> Option<String> {
    let mut own = (evidence.lines.iter()).filter(|line| line.author == Author::Service);
    let first = own.find(|line| {
        Meaning::ErrorKeyword.matches(&line.text) && !Meaning::Preamble.matches(&line.text)
    });
    first.map(|line| line.text.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::unit::Unit;
    use hale_host::log_lines::Line;

    fn evidence(is_active: bool, lines: &[&str]) -> Evidence {
        let line = |text: &&str| Line {
            at: hale_model::Timestamp::default(),
            author: Author::Service,
            text: (*text).into(),
        };
        Evidence {
            unit: Some(Unit {
                is_active,
                ..Unit::default()
            }),
            lines: lines.iter().map(line).collect(),
            ..Evidence::default()
        }
    }

    #[test]
    fn a_process_that_has_ended_is_quoted_with_its_first_error_unless_it_left_a_traceback() {
        let added = |lines: &[&str]| {
            let evidence = evidence(false, lines);
            let cause = Cause {
                evidence: evidence.error_line(),
                ..Cause::measured(Kind::CrashLoop)
            };
            line(&cause, &evidence)
        };
        let first = "ERROR the index of shelf 4 has version 9";
        let last = "ERROR giving up";
        assert_eq!(added(&["starting", first, last]).as_deref(), Some(first));
        assert_eq!(added(&["starting", last]), None);
        assert_eq!(added(&[first, "KeyError: 'shelf'", last]), None);
    }

    #[test]
    fn a_running_service_is_quoted_with_a_traceback_but_not_with_a_usual_error() {
        let added = |kind, text| line(&Cause::suspected(kind), &evidence(true, &[text]));
        let thrown = "TypeError: shelf is not a function";
        assert_eq!(added(Kind::Unknown, thrown).as_deref(), Some(thrown));
        assert_eq!(added(Kind::Unknown, "ERROR bad password"), None);
        assert_eq!(added(Kind::DiskFull, thrown), None);
    }
}
