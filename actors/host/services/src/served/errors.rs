//! Selects the lines of a log that say that something went wrong. No I/O.
//!
//! A deploy can reword every line, so only such a line can count as new. Its words thus decide
//! whether the monitor looks further, but never that a server has failed.

use hale_host::text::UNCAUGHT;
use hale_model::pattern::Pattern;

const MAX_LINE_BYTES: usize = 500;

static ERROR_LEVEL: Pattern =
    Pattern::new(r#"^.{0,60}((?-i:ERROR|FATAL)|level"?[=:] ?"?(error|fatal))"#);

/// Returns the beginning of a line if it is an error. No client confirms a worker's errors, so those
/// must have that level.
pub(super) fn select(line: &str, is_worker: bool) -> Option<&str> {
    let line = &line[..line.floor_char_boundary(MAX_LINE_BYTES)];
    let is_error = match is_worker {
        true => UNCAUGHT.matches(line) || ERROR_LEVEL.matches(line),
        // An indented line continues another, as a stack frame does.
        false => !line.starts_with([' ', '\t']) && is_complaint(line),
    };
    is_error.then_some(line)
}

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
pub fn is_complaint(line: &str) -> bool {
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
}
