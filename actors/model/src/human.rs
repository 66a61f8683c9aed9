//! Formats numbers, sizes and durations for people.

use crate::Timestamp;
use std::time::Duration;

/// Formats a count with thousands separators.
pub fn count(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a count with its noun.
pub fn many(n: u64, one: &str, several: &str) -> String {
    format!("{} {}", count(n), if n == 1 { one } else { several })
}

/// Formats a value with about 4 significant digits.
pub fn number(v: f64) -> String {
    let a = v.abs();
    match a {
        _ if !v.is_finite() => "-".into(),
        _ if a >= 1e12 => format!("{:.2}T", v / 1e12),
        _ if a >= 1e9 => format!("{:.2}G", v / 1e9),
        _ if a >= 1e6 => format!("{:.2}M", v / 1e6),
        _ if a >= 1e4 => format!("{:.1}k", v / 1e3),
        _ if v.fract() == 0.0 => format!("{v:.0}"),
        _ if a >= 100.0 => format!("{v:.1}"),
        _ if a >= 1.0 => format!("{v:.2}"),
        _ => format!("{v:.4}"),
    }
}

/// Formats a size in decimal units.
pub fn size(bytes: u64) -> String {
    match bytes as f64 {
        b if b >= 1e9 => format!("{:.1} GB", b / 1e9),
        b if b >= 1e6 => format!("{:.1} MB", b / 1e6),
        b if b >= 1e3 => format!("{:.1} kB", b / 1e3),
        _ => format!("{bytes} B"),
    }
}

/// Formats a duration in one unit.
pub fn span(d: Duration) -> String {
    match d.as_secs() {
        0 => format!("{} ms", d.as_millis()),
        s if s < 120 => format!("{s} s"),
        s if s < 7200 => format!("{} min", s / 60),
        s if s < 172_800 => format!("{} h", s / 3600),
        s => format!("{} days", s / 86_400),
    }
}

/// Formats a time as `2026-02-12 11:26:00 UTC`.
pub fn utc(at: Timestamp) -> String {
    let text = at.to_string().replace('T', " ");
    format!("{} UTC", text.split('.').next().unwrap_or_default())
}

/// Formats a time of day as `11:26:00 UTC`.
pub fn clock(at: Timestamp) -> String {
    let text = utc(at);
    text.split_once(' ').map_or("", |(_, time)| time).to_owned()
}

/// Shortens text to at most `limit` bytes, and marks the cut.
pub fn truncate(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(limit.saturating_sub('…'.len_utf8()));
    format!("{}…", &text[..end])
}
