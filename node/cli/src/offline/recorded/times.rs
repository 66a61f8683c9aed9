//! Times as dashboards and spreadsheets write them.

use super::from_epoch_seconds;
use hale_model::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::Deserialize;

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The day on which a spreadsheet's serial numbers reach the Unix epoch.
const SERIAL_EPOCH_DAYS: f64 = 25_569.0;

/// The order of the day and the month in a date such as `03/04/2026`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Order {
    Dmy,
    Mdy,
}

/// A time as a file has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Time {
    /// For a local time, the instant at which a clock in UTC shows it.
    pub(super) at: Timestamp,
    /// Whether it has no offset.
    pub(super) is_local: bool,
}

impl Time {
    fn exact(at: Timestamp) -> Self {
        let is_local = false;
        Self { at, is_local }
    }

    fn local(at: Timestamp) -> Self {
        let is_local = true;
        Self { at, is_local }
    }
}

/// How the times of a file are written.
#[derive(Debug, Clone, Copy)]
pub(super) enum Format {
    /// Dates or Unix times.
    Text(Order),
    /// A spreadsheet's days since 1899.
    Serial,
}

impl Default for Format {
    fn default() -> Self {
        Self::Text(Order::Dmy)
    }
}

impl Format {
    pub(super) fn parse(self, cell: &str) -> Option<Time> {
        match self {
            Self::Serial => serial(cell).map(Time::local),
            Self::Text(order) => (compact(cell).map(Time::local))
                .or_else(|| epoch(cell).map(Time::exact))
                .or_else(|| date(cell, order)),
        }
    }
}

/// Returns `false` for a Unix time, and for a date that starts with its year.
pub(super) fn may_depend_on_order(cell: &str) -> bool {
    !cell.bytes().take(4).all(|b| b.is_ascii_digit())
}

pub(super) fn is_time(cell: &str) -> bool {
    is_epoch(cell) || is_date(cell)
}

pub(super) fn is_epoch(cell: &str) -> bool {
    epoch(cell).is_some()
}

pub(super) fn is_recent_epoch(cell: &str) -> bool {
    epoch(cell).is_some_and(|at| at.as_millis() > 100_000_000_000)
}

pub(super) fn is_date(cell: &str) -> bool {
    date(cell, Order::Dmy)
        .or_else(|| date(cell, Order::Mdy))
        .is_some()
}

/// Returns whether a cell has only a time of day.
pub(super) fn is_clock(cell: &str) -> bool {
    cell.contains(':') && is_date(&format!("2026-01-01 {cell}"))
}

/// Parses a spreadsheet's days since 1899, for the years 1982 to 2091.
fn serial(cell: &str) -> Option<Timestamp> {
    let days = cell
        .replace(',', ".")
        .parse()
        .ok()
        .filter(|d| (30_000.0..70_000.0).contains(d));
    from_epoch_seconds(days.map(|days: f64| ((days - SERIAL_EPOCH_DAYS) * 86_400.0).round())?)
}

/// Parses seconds, milliseconds, microseconds or nanoseconds: the first that is before the year 10000.
fn epoch(cell: &str) -> Option<Timestamp> {
    let with_comma = |_| cell.replacen(',', ".", 1).parse::<f64>();
    let number = cell.parse::<f64>().or_else(with_comma).ok()?;
    [1.0, 1e3, 1e6, 1e9]
        .into_iter()
        .find_map(|unit| from_epoch_seconds(number / unit))
}

/// Parses `20260304` and `20260304101502`.
fn compact(cell: &str) -> Option<Timestamp> {
    let (day, time) = cell
        .split_at_checked(8)
        .filter(|_| cell.starts_with("20"))?;
    let time = if time.is_empty() { "000000" } else { time };
    let is_compact = time.len() == 6 && cell.bytes().all(|b| b.is_ascii_digit());
    is_compact.then(|| format!("{day}T{time}Z").parse().ok())?
}

fn date(cell: &str, order: Order) -> Option<Time> {
    if let Ok(at) = cell.parse() {
        return Some(Time::exact(at));
    }
    let clock_at = cell.find(':').map(|colon| {
        cell[..colon]
            .trim_end_matches(|c: char| c.is_ascii_digit())
            .len()
    });
    let (day, clock) = cell.split_at(clock_at.unwrap_or(cell.len()));
    let [year, month, day] = calendar_day(day.trim_end_matches(['T', ' ', ',', '@']), order)?;
    let (clock, rest) = clock.split_at(
        clock
            .find(|c: char| !c.is_ascii_digit() && !":.,".contains(c))
            .unwrap_or(clock.len()),
    );
    let mut parts = clock.split(':').filter(|part| !part.is_empty());
    let mut next = || {
        parts
            .next()
            .map_or(Some(0.0), |part| part.replace(',', ".").parse::<f64>().ok())
    };
    let (hour, minute, second) = (next()? as i8, next()? as i8, next()?);
    let rest = rest.trim().to_ascii_uppercase();
    let (hour, zone) = match (rest.strip_prefix("AM"), rest.strip_prefix("PM")) {
        (Some(zone), _) if hour <= 12 => (hour % 12, zone),
        (_, Some(zone)) if hour <= 12 => (hour % 12 + 12, zone),
        _ => (hour, &*rest),
    };
    let (month, day, nanos) = (
        month.try_into().ok()?,
        day.try_into().ok()?,
        (second.fract() * 1e3).round() as i32 * 1_000_000,
    );
    let civil = DateTime::new(
        year,
        month,
        day,
        hour,
        minute,
        second as i8,
        nanos.min(999_000_000),
    )
    .ok()?;
    if zone.trim().is_empty() {
        let at = TimeZone::UTC.to_timestamp(civil).ok()?;
        return Some(Time::local(Timestamp::from_millis(at.as_millisecond())));
    }
    let offset = zone
        .trim()
        .trim_start_matches("UTC")
        .trim_start_matches("GMT")
        .trim_end_matches("UTC")
        .trim();
    format!("{civil}{}", if offset.is_empty() { "Z" } else { offset })
        .parse()
        .ok()
        .map(Time::exact)
}

/// Returns the year, month and day of `2026/03/04`, `4.3.2026`, `3/4/26` or `Wed, 4 Mar 2026`.
fn calendar_day(text: &str, order: Order) -> Option<[i16; 3]> {
    let position = |names: &[&str], word: &str| {
        let start = word.get(..3)?;
        names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(start))
    };
    let words = text.split(['-', '/', '.', ' ', ',']);
    let words: Vec<_> = words
        .filter(|w| !w.is_empty() && position(&WEEKDAYS, w).is_none())
        .collect();
    let [a, b, c] = words[..] else { return None };
    let (year, month, day) = match order {
        _ if a.len() == 4 && a.parse::<i16>().is_ok() => (a, b, c),
        _ if position(&MONTHS, a).is_some() => (c, a, b),
        _ if position(&MONTHS, b).is_some() || text.contains('.') => (c, b, a),
        Order::Dmy => (c, b, a),
        Order::Mdy => (c, a, b),
    };
    let century = match year.len() {
        2 => 2000,
        4 => 0,
        _ => return None,
    };
    let month = position(&MONTHS, month).map_or_else(|| month.parse().ok(), |n| Some(n as i16 + 1));
    Some([
        century + year.parse::<i16>().ok()?,
        month?,
        day.parse().ok()?,
    ])
}
