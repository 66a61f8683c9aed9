//! Helpers that depend on no other module: the clock, logging, TLS set-up and terminal text.

pub(crate) mod logging;
pub(crate) mod text;
pub(crate) mod tls;

use hale_model::Timestamp;
use std::error::Error;
use std::fmt::Write as _;

/// Returns the wall-clock time.
pub(crate) fn now() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX)))
}

/// Formats an error and its causes on one line.
pub(crate) fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let _ = write!(text, ": {inner}");
        cause = inner.source();
    }
    text
}
