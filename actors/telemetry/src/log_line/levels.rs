//! The names and numbers by which programs state a level.

use hale_model::Level;

/// The length of the longest name.
const MAX_NAME_BYTES: usize = 13;

/// Returns the level that a name stands for, in any case.
pub(crate) fn level(name: &str) -> Option<Level> {
    let mut buffer = [0; MAX_NAME_BYTES];
    let lower = buffer.get_mut(..name.len())?;
    lower.copy_from_slice(name.as_bytes());
    lower.make_ascii_lowercase();
    Some(match str::from_utf8(lower).ok()? {
        "trace" | "trc" | "trce" | "trac" | "debug" | "dbg" | "dbug" | "debu" | "verbose"
        | "vrb" | "debug1" | "debug2" | "debug3" | "debug4" | "debug5" | "finer" | "finest" => {
            Level::Debug
        }
        "info" | "inf" | "information" | "informational" | "notice" | "log" => Level::Info,
        "warn" | "wrn" | "warning" => Level::Warning,
        "err" | "error" | "erro" | "eror" | "severe" => Level::Error,
        "crit" | "critical" | "fatal" | "fata" | "ftl" | "alert" | "emerg" | "emergency"
        | "panic" | "dpanic" => Level::Critical,
        _ => return None,
    })
}

/// Returns the level in a level field, where an initial or an everyday word is unambiguous.
pub(super) fn of_field(value: &str) -> Option<Level> {
    let value = value.trim();
    level(value).or_else(|| match value.to_ascii_lowercase().as_str() {
        "t" | "d" | "d1" | "d2" | "d3" | "d4" | "d5" | "fine" | "silly" => Some(Level::Debug),
        "i" | "note" | "success" | "http" | "config" | "default" => Some(Level::Info),
        "w" => Some(Level::Warning),
        "e" | "fail" | "exception" => Some(Level::Error),
        "f" | "c" => Some(Level::Critical),
        _ => super::postgres::severity(value),
    })
}

/// Returns the level of a syslog severity (RFC 5424 section 6.2.1). 0 is the most severe.
pub(crate) fn syslog_level(severity: u32) -> Level {
    match severity & 7 {
        0..=2 => Level::Critical,
        3 => Level::Error,
        4 => Level::Warning,
        5 | 6 => Level::Info,
        _ => Level::Debug,
    }
}

/// The family of loggers that writes a numeric field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scale {
    /// pino and Bunyan (10 to 60), or Monolog (100 to 600). Loggers disagree about smaller numbers.
    Level,
    /// Like [`Self::Level`], and syslog's severities below 8.
    Syslog,
    /// Google Cloud Logging (100 to 800), and syslog's severities below 8.
    Severity,
    /// Python's `logging` (10 to 50).
    Python,
    /// OpenTelemetry (1 to 24).
    OpenTelemetry,
}

/// Returns the level of a number, unless it is outside the scale.
pub(super) fn of_number(number: u64, scale: Scale) -> Option<Level> {
    // The lowest numbers of info, warning, error and critical.
    let lowest = match (scale, number) {
        (Scale::Syslog | Scale::Severity, 0..8) => return Some(syslog_level(number as u32)),
        (Scale::Level | Scale::Syslog, 10..100) => [30, 40, 50, 60],
        (Scale::Level | Scale::Syslog, 100..=600) => [200, 300, 400, 500],
        (Scale::Severity, 100..=800) => [200, 400, 500, 600],
        (Scale::Python, 1..=50) => [20, 30, 40, 50],
        (Scale::OpenTelemetry, 1..=24) => [9, 13, 17, 21],
        _ => return None,
    };
    let levels = [Level::Info, Level::Warning, Level::Error, Level::Critical];
    let reached = levels.into_iter().zip(lowest).rfind(|(_, n)| number >= *n);
    Some(reached.map_or(Level::Debug, |(level, _)| level))
}

/// Returns the level of a field's text, which is a name or a number.
pub(super) fn of_text(value: &str, scale: Scale) -> Option<Level> {
    of_field(value).or_else(|| of_number(value.parse().ok()?, scale))
}
