//! The duration grammar of the configuration, the command line and playbooks.
//!
//! A duration is one or more pairs of a number and a unit (`ms`, `s`, `m`, `h`, `d`), optionally
//! separated by spaces: `250ms`, `1m30s`, `1h 15m`, `1.5h`. A bare number is rejected because its
//! unit is ambiguous.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Milliseconds per unit, longest unit first.
const UNITS: [(&str, u64); 5] = [
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

/// Parses a duration. Returns `None` if the text is invalid or the result overflows.
pub fn parse(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    if rest.is_empty() {
        return None;
    }
    let mut total = Duration::ZERO;
    while !rest.is_empty() {
        let (number, after) = split_while(rest, |c| c.is_ascii_digit() || c == '.');
        let (unit, after) = split_while(after, |c| c.is_ascii_alphabetic());
        let (_, unit_ms) = UNITS.iter().find(|(name, _)| *name == unit)?;
        total = total.checked_add(scale(number, *unit_ms)?)?;
        rest = after.trim_start();
    }
    Some(total)
}

fn split_while(text: &str, keep: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !keep(c)).unwrap_or(text.len()))
}

/// Multiplies a number by its unit. Whole numbers are exact; fractions round to a nanosecond.
fn scale(number: &str, unit_ms: u64) -> Option<Duration> {
    let whole = number.parse::<u64>().ok();
    if let Some(ms) = whole.and_then(|n| n.checked_mul(unit_ms)) {
        return Some(Duration::from_millis(ms));
    }
    let seconds = number.parse::<f64>().ok()? * (unit_ms as f64 / 1000.0);
    Duration::try_from_secs_f64(seconds).ok()
}

/// A duration in the configuration or on the command line, rounded up to a whole millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ConfigDuration(pub Duration);

/// The text is not a valid duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a duration; use a number and a unit, such as 100ms, 30s, 1m30s, 2h or 7d")]
pub struct InvalidDuration {
    text: String,
}

impl ConfigDuration {
    /// Creates a duration from whole seconds.
    pub const fn secs(s: u64) -> Self {
        Self(Duration::from_secs(s))
    }
}

impl FromStr for ConfigDuration {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, InvalidDuration> {
        parse(text)
            .and_then(|d| u64::try_from(d.as_nanos().div_ceil(1_000_000)).ok())
            .map(|ms| Self(Duration::from_millis(ms)))
            .ok_or_else(|| InvalidDuration {
                text: text.chars().take(40).collect(),
            })
    }
}

impl fmt::Display for ConfigDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut left = u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX);
        if left == 0 {
            return f.write_str("0s");
        }
        for (name, unit) in UNITS {
            if left >= unit {
                write!(f, "{}{name}", left / unit)?;
                left %= unit;
            }
        }
        Ok(())
    }
}

impl TryFrom<String> for ConfigDuration {
    type Error = InvalidDuration;
    fn try_from(text: String) -> Result<Self, InvalidDuration> {
        text.parse()
    }
}

impl From<ConfigDuration> for String {
    fn from(duration: ConfigDuration) -> String {
        duration.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_formatted_duration_parses_to_the_same_value(ms in any::<u64>()) {
            let duration = ConfigDuration(Duration::from_millis(ms));
            prop_assert_eq!(duration.to_string().parse(), Ok(duration));
        }

        #[test]
        fn the_parser_never_panics(text in ".{0,30}", digits in "[0-9.]{1,40}[a-zA-Z]{0,3}") {
            let _ = (text.parse::<ConfigDuration>(), digits.parse::<ConfigDuration>());
        }
    }

    #[test]
    fn units_combine_and_numbers_may_have_fractions() {
        for (text, ms) in [
            ("250ms", 250),
            ("90s", 90_000),
            ("1m30s", 90_000),
            (" 1m 30s ", 90_000),
            ("1.5m", 90_000),
            (".5s", 500),
            ("1.1h", 3_960_000),
            ("7d", 604_800_000),
        ] {
            let expected = Duration::from_millis(ms);
            assert_eq!(parse(text), Some(expected), "{text}");
            assert_eq!(text.parse(), Ok(ConfigDuration(expected)), "{text}");
        }
    }

    #[test]
    fn a_configured_fraction_of_a_millisecond_does_not_become_zero() {
        assert_eq!(
            "0.2ms".parse(),
            Ok(ConfigDuration(Duration::from_millis(1)))
        );
    }

    #[test]
    fn bare_numbers_unknown_units_and_overflows_are_rejected() {
        for bad in [
            "",
            "30",
            "s",
            "1y",
            "1 fortnight",
            "-1s",
            "1..2s",
            "99999999999999999999s",
            "18446744073709551615d",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
