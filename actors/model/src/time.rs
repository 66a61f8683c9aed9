//! Wall-clock timestamps. They label events and never determine who holds a lease.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Milliseconds since 1970-01-01T00:00:00Z, without leap seconds. Text formats use RFC 3339 with
/// milliseconds (`2026-02-12T11:26:00.000Z`), and binary formats an integer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(i64);

/// A string is not a valid timestamp.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a valid timestamp; use RFC 3339, such as 2026-02-12T11:26:00Z")]
pub struct InvalidTimestamp {
    text: String,
}

impl Timestamp {
    /// Creates a timestamp from Unix milliseconds.
    pub const fn from_millis(ms: i64) -> Self {
        Self(ms)
    }

    /// Creates a timestamp from Unix seconds.
    pub const fn from_secs(s: i64) -> Self {
        Self(s.saturating_mul(1000))
    }

    /// Returns the Unix time in milliseconds.
    pub const fn as_millis(self) -> i64 {
        self.0
    }

    /// Returns the Unix time in seconds.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1000.0
    }

    /// Returns the time since `earlier`, or zero if the clock has jumped back.
    #[inline]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).max(0) as u64)
    }

    /// Returns this time plus `d`.
    pub fn plus(self, d: Duration) -> Self {
        Self(
            self.0
                .saturating_add(i64::try_from(d.as_millis()).unwrap_or(i64::MAX)),
        )
    }

    /// Returns this time minus `d`.
    pub fn minus(self, d: Duration) -> Self {
        Self(
            self.0
                .saturating_sub(i64::try_from(d.as_millis()).unwrap_or(i64::MAX)),
        )
    }

    /// Formats the time as `YYYYMMDD_HHMMSS` in UTC, for IDs.
    pub fn compact(self) -> String {
        self.civil().map_or_else(
            || "00000000_000000".into(),
            |t| {
                let t = t.to_zoned_datetime(jiff::tz::TimeZone::UTC);
                format!(
                    "{:04}{:02}{:02}_{:02}{:02}{:02}",
                    t.year(),
                    t.month(),
                    t.day(),
                    t.hour(),
                    t.minute(),
                    t.second()
                )
            },
        )
    }

    fn civil(self) -> Option<jiff::Timestamp> {
        jiff::Timestamp::from_millisecond(self.0).ok()
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.civil() {
            Some(t) => write!(f, "{t:.3}"),
            None => write!(f, "{}ms", self.0),
        }
    }
}

impl FromStr for Timestamp {
    type Err = InvalidTimestamp;
    fn from_str(text: &str) -> Result<Self, InvalidTimestamp> {
        text.parse::<jiff::Timestamp>()
            .map(|t| Self(t.as_millisecond()))
            .map_err(|_| InvalidTimestamp {
                text: text.chars().take(40).collect(),
            })
    }
}

impl Serialize for Timestamp {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        if s.is_human_readable() {
            s.collect_str(self)
        } else {
            s.serialize_i64(self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        if d.is_human_readable() {
            String::deserialize(d)?
                .parse()
                .map_err(serde::de::Error::custom)
        } else {
            i64::deserialize(d).map(Self)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_written_with_milliseconds_and_read_back() {
        let t = Timestamp::from_millis(1_770_895_560_000);
        assert_eq!(t.to_string(), "2026-02-12T11:26:00.000Z");
        assert_eq!(t.to_string().parse::<Timestamp>(), Ok(t));
    }

    #[test]
    fn a_clock_that_jumped_back_never_gives_a_negative_duration() {
        let t = Timestamp::from_secs(100);
        assert_eq!(t.since(Timestamp::from_secs(200)), Duration::ZERO);
        assert!(Timestamp::from_millis(i64::MAX).to_string().ends_with("ms"));
    }
}
