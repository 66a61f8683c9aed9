//! The setting `notify.digest`.

use hale_model::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

const DAY_MS: i64 = 86_400_000;

/// The minute of the day, in UTC, at which the digest is sent, unless it is turned off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub struct DigestTime(Option<u16>);

impl Default for DigestTime {
    fn default() -> Self {
        Self(Some(9 * 60))
    }
}

impl DigestTime {
    /// Returns when the latest digest was due.
    pub fn last_due(self, now: Timestamp) -> Option<Timestamp> {
        let elapsed = (now.as_millis() - i64::from(self.0?) * 60_000).rem_euclid(DAY_MS);
        Some(now.minus(Duration::from_millis(elapsed.unsigned_abs())))
    }
}

impl TryFrom<Value> for DigestTime {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let time = |text: &str| {
            let (hour, minute) = text.split_once(':')?;
            let (hour, minute): (u16, u16) = (hour.parse().ok()?, minute.parse().ok()?);
            (hour < 24 && minute < 60).then(|| Self(Some(hour * 60 + minute)))
        };
        match value {
            Value::Bool(true) => Ok(Self::default()),
            Value::Bool(false) => Ok(Self(None)),
            other => other
                .as_str()
                .and_then(time)
                .ok_or("expected a time in UTC, such as \"09:00\", or false"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_digest_was_last_due_today_or_yesterday() {
        let at = |time: &str| format!("2026-03-{time}:00Z").parse::<Timestamp>().unwrap();
        let due =
            |value: Value| DigestTime::try_from(value).map(|time| time.last_due(at("02T10:30")));
        assert_eq!(due(json!(true)), Ok(Some(at("02T09:00"))));
        assert_eq!(due(json!("10:30")), Ok(Some(at("02T10:30"))));
        assert_eq!(due(json!("10:31")), Ok(Some(at("01T10:31"))));
        assert_eq!(due(json!(false)), Ok(None));
        for invalid in [json!("24:00"), json!("9999:60"), json!("9"), json!(9)] {
            assert!(due(invalid).is_err());
        }
    }
}
