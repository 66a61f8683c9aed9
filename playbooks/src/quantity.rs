//! Parses sizes and converts durations to JSON.

use serde_json::Value;
use std::time::Duration;

/// Parses a size such as `512`, `64KiB` or `1GB`.
pub(crate) fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = number(text.trim())?;
    let factor: u64 = match unit.trim() {
        "" | "B" => 1,
        "kB" | "KB" => 1000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return None,
    };
    let bytes = number * factor as f64;
    (bytes <= 2f64.powi(60)).then_some(bytes as u64)
}

/// Returns the seconds as a JSON number, an integer if there is no fraction.
pub(crate) fn seconds(d: Duration) -> Value {
    match d.subsec_nanos() {
        0 => d.as_secs().into(),
        _ => d.as_secs_f64().into(),
    }
}

fn number(text: &str) -> Option<(f64, &str)> {
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let number: f64 = text[..end].parse().ok()?;
    Some((number, &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn sizes_parse_with_decimal_and_binary_units() {
        assert_eq!(bytes("64KiB"), Some(65_536));
        assert_eq!(bytes("12"), Some(12));
        assert_eq!(
            [
                bytes("12 parsecs"),
                bytes("-1"),
                bytes("99999999999999999999")
            ],
            [None; 3]
        );
    }

    proptest! {
        #[test]
        fn the_parser_never_panics(text in ".{0,20}", digits in "[0-9.]{1,40}[a-zA-Z]{0,3}") {
            for t in [text, digits] {
                let _ = bytes(&t);
            }
        }
    }
}
