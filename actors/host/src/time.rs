//! Converts the system's times and systemd's time spans.

use hale_model::Timestamp;
use std::time::SystemTime;

/// Converts a time of the system's clock.
pub fn timestamp(time: SystemTime) -> Timestamp {
    let elapsed = time.duration_since(SystemTime::UNIX_EPOCH);
    Timestamp::from_millis(0).plus(elapsed.unwrap_or_default())
}

/// Parses a time span such as `1min 30s` (systemd.time(7)). Days and longer units are infinite.
pub fn seconds_in(span: &str) -> f64 {
    let seconds = |part: &str| {
        let (number, unit) = part.split_at(part.find(char::is_alphabetic)?);
        let scales = [
            ("us", 1e-6),
            ("ms", 1e-3),
            ("s", 1.0),
            ("min", 60.0),
            ("h", 3600.0),
            ("d", 86_400.0),
            ("w", 604_800.0),
            ("month", 2_629_800.0),
            ("y", 31_557_600.0),
        ];
        let scale = scales.iter().find(|(name, _)| *name == unit);
        Some(scale.map_or(f64::INFINITY, |(_, scale)| {
            scale * number.parse::<f64>().unwrap_or(0.0)
        }))
    };
    span.split_whitespace().filter_map(seconds).sum()
}

/// Returns the current time.
pub fn now() -> Timestamp {
    timestamp(SystemTime::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_spans_are_parsed() {
        let spans = ["2s", "1.500000s", "500ms", "0", "", "infinity"].map(seconds_in);
        assert_eq!(spans, [2.0, 1.5, 0.5, 0.0, 0.0, f64::INFINITY]);
    }
}
