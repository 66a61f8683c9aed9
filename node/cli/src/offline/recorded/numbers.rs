//! Numbers as dashboards and spreadsheets format them: `1,234.5`, `40,2 %`, `3.1 GiB`.

use serde::Deserialize;

/// What programs write for a missing value.
const MISSING: [&str; 14] = [
    "",
    "-",
    "--",
    "—",
    "nan",
    "null",
    "none",
    "na",
    "n/a",
    "#n/a",
    "undefined",
    "\\n",
    "inf",
    "-inf",
];
/// Characters that can only separate thousands.
const SPACES: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];
const MAX_UNIT_BYTES: usize = 16;

/// The decimal mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum Mark {
    #[serde(rename = ".")]
    Point,
    #[serde(rename = ",")]
    Comma,
}

/// A number whose decimal mark is not yet known.
#[derive(Debug, Clone, Copy)]
pub(super) struct Number<'a> {
    is_negative: bool,
    digits: &'a str,
    exponent: &'a str,
    pub(super) unit: &'a str,
}

pub(super) fn is_missing(cell: &str) -> bool {
    MISSING.iter().any(|word| word.eq_ignore_ascii_case(cell))
}

pub(super) fn is_number(cell: &str) -> bool {
    Number::parse(cell).is_some_and(|n| n.value(Mark::Point).or(n.value(Mark::Comma)).is_some())
}

impl<'a> Number<'a> {
    pub(super) fn parse(cell: &'a str) -> Option<Self> {
        let bracketed = cell
            .strip_prefix('(')
            .and_then(|rest| rest.strip_suffix(')'));
        let negative = bracketed
            .or(cell.strip_prefix(['-', '−']))
            .or(cell.strip_suffix('-'));
        let text = negative
            .unwrap_or(cell)
            .trim_start_matches(['+', '$', '€', '£'])
            .trim_start();
        let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
        let (digits, exponent) = number.split_at(number.find(['e', 'E']).unwrap_or(number.len()));
        let unit = unit.trim_start_matches('.').trim();
        let is_unit = |c: char| c.is_alphabetic() || "%‰°/ €$£".contains(c);
        let is_digit = |c: char| c.is_ascii_digit() || ".,".contains(c) || SPACES.contains(&c);
        let is_valid = unit.len() <= MAX_UNIT_BYTES && unit.chars().all(is_unit);
        (is_valid && digits.chars().all(is_digit)).then_some(Self {
            is_negative: negative.is_some(),
            digits,
            exponent,
            unit,
        })
    }

    /// Returns the value, unless the other mark stands where it cannot separate thousands.
    pub(super) fn value(&self, mark: Mark) -> Option<f64> {
        let (decimal, separator) = if mark == Mark::Point {
            ('.', ',')
        } else {
            (',', '.')
        };
        let signed = |value: f64| {
            Some(if self.is_negative { -value } else { value }).filter(|v| v.is_finite())
        };
        // Most numbers have no separators, and need no copy.
        let is_plain = |b: u8| b.is_ascii_digit() || b == b'.' && mark == Mark::Point;
        if self.exponent.is_empty() && self.digits.bytes().all(is_plain) {
            return self.digits.parse().ok().and_then(signed);
        }
        let (whole, fraction) = self.digits.split_once(decimal).unwrap_or((self.digits, ""));
        let groups: Vec<&str> = whole
            .split(|c| c == separator || SPACES.contains(&c))
            .collect();
        if let [first, inner @ .., last] = &groups[..] {
            // Indian numbers have groups of 2.
            let are_groups = inner.iter().all(|g| matches!(g.len(), 2 | 3)) && last.len() == 3;
            if !are_groups || !matches!(first.len(), 1..=3) || first.starts_with('0') {
                return None;
            }
        }
        let plain = format!("{}.{fraction}{}", groups.concat(), self.exponent);
        plain.parse().ok().and_then(signed)
    }
}

/// Returns a unit's base unit and its factor, for the units between which dashboards switch.
pub(super) fn scale(unit: &str) -> (&str, f64) {
    let seconds = match unit {
        "ns" => 1e-9,
        "µs" | "μs" | "us" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "min" | "mins" => 60.0,
        "h" | "hour" | "hours" => 3600.0,
        "d" | "day" | "days" => 86_400.0,
        "week" | "weeks" => 604_800.0,
        "Mil" => return ("", 1e6),
        "Bil" => return ("", 1e9),
        _ => {
            let Some(power) = unit
                .chars()
                .next()
                .and_then(|c| "KMGTP".find(c.to_ascii_uppercase()))
            else {
                return (unit, 1.0);
            };
            let (base, step) = unit[1..]
                .strip_prefix('i')
                .map_or((&unit[1..], 1000_f64), |b| (b, 1024.0));
            let is_prefixed = (base.is_empty() || base.starts_with(['B', 'b', ' '])) && unit != "m";
            return if is_prefixed {
                (base.trim(), step.powi(power as i32 + 1))
            } else {
                (unit, 1.0)
            };
        }
    };
    ("s", seconds)
}
