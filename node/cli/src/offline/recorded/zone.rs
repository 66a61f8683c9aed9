//! Converts local times to instants, also where the clock skips or repeats them.

use super::times::Time;
use super::{RecordedError, SeriesMetadata};
use hale_baseline::moment::LocalTime;
use hale_model::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

const DAY_MS: i64 = 86_400_000;

#[derive(Debug, thiserror::Error)]
#[error(
    "unknown time zone `{0}`; use a name such as `Europe/Berlin`, `UTC` or `system`, and check \
     that the tzdata package is installed"
)]
pub(crate) struct UnknownZone(String);

/// A time zone and the name by which it was chosen.
#[derive(Debug, Clone)]
pub(crate) struct Zone {
    pub(crate) name: String,
    rules: TimeZone,
}

impl Zone {
    /// Formats an instant as local time with a `strftime` pattern.
    pub(crate) fn format(&self, at: Timestamp, pattern: &str) -> String {
        jiff::Timestamp::from_millisecond(at.as_millis())
            .map(|at| at.to_zoned_datetime(self.rules.clone()))
            .and_then(|local| jiff::fmt::strtime::format(pattern, &local))
            .unwrap_or_else(|_| at.to_string())
    }
}

impl Default for Zone {
    fn default() -> Self {
        Self {
            name: "UTC".into(),
            rules: TimeZone::UTC,
        }
    }
}

impl FromStr for Zone {
    type Err = UnknownZone;

    fn from_str(name: &str) -> Result<Self, UnknownZone> {
        let local = LocalTime::named(name).map_err(|_| UnknownZone(super::excerpt(name)))?;
        Ok(Self {
            name: name.to_owned(),
            rules: local.zone().clone(),
        })
    }
}

/// The options that select time zones.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Zones {
    /// IANA time zone of CSV times without an offset, and of daily and weekly patterns
    #[arg(long, value_name = "ZONE", default_value = "UTC")]
    pub(crate) timezone: Zone,
    /// Time zone of CSV times without an offset, if it is not that of the patterns
    #[arg(long, value_name = "ZONE")]
    pub(crate) csv_timezone: Option<Zone>,
}

impl Zones {
    /// Returns the zone of a file's daily and weekly patterns.
    pub(crate) fn of_patterns(
        &self,
        path: &Path,
        about: &SeriesMetadata,
    ) -> Result<Zone, RecordedError> {
        let Some(name) = &about.tz else {
            return Ok(self.timezone.clone());
        };
        name.parse().map_err(|e: UnknownZone| RecordedError::File {
            path: path.to_owned(),
            why: format!("\"tz\" in series.json: {e}"),
        })
    }

    /// Returns the zone of a file's times that have no offset.
    pub(super) fn of_times(&self) -> &Zone {
        self.csv_timezone.as_ref().unwrap_or(&self.timezone)
    }
}

/// The instants at which the clock showed a time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shown {
    Once(Timestamp),
    /// The first of 2 instants, and the change of the clock between them.
    Twice(Timestamp, Change),
    Never,
}

/// A change that sets the clock back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    at: Option<jiff::Timestamp>,
    back_ms: i64,
}

impl Zone {
    pub(super) fn is_utc(&self) -> bool {
        self.name == "UTC"
    }

    /// Returns when the clock showed `time`, which the file writes as `text`.
    pub(super) fn locate(&self, time: Time, text: &str) -> Shown {
        if !time.is_local || self.is_utc() {
            return Shown::Once(time.at);
        }
        let clock_ms = time.at.as_millis();
        let Ok(clock) = jiff::Timestamp::from_millisecond(clock_ms) else {
            return Shown::Never;
        };
        let civil = TimeZone::UTC.to_datetime(clock);
        let millis = |offset: Offset| i64::from(offset.seconds()) * 1000;
        let instant = |offset: Offset| Timestamp::from_millis(clock_ms - millis(offset));
        // A date means the start of the day, also in zones that change the clock at midnight.
        let is_date = clock_ms % DAY_MS == 0 && !text.contains(':');
        match self.rules.to_ambiguous_timestamp(civil).offset() {
            AmbiguousOffset::Unambiguous { offset } => Shown::Once(instant(offset)),
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. }
                if is_date =>
            {
                Shown::Once(instant(before))
            }
            AmbiguousOffset::Gap { .. } => Shown::Never,
            AmbiguousOffset::Fold { before, after } => {
                let first = before.to_timestamp(civil).ok();
                let next = first.and_then(|first| self.rules.following(first).next());
                let change = Change {
                    at: next.map(|transition| transition.timestamp()),
                    back_ms: millis(before) - millis(after),
                };
                Shown::Twice(instant(before), change)
            }
        }
    }
}

/// The rows of one series whose times the clock showed twice.
#[derive(Debug, Default)]
pub(super) struct Repeated(BTreeMap<Change, Vec<usize>>);

impl Repeated {
    pub(super) fn add(&mut self, change: Change, row: usize) {
        self.0.entry(change).or_default().push(row);
    }

    /// Moves the rows that follow a change of the clock to their second instant. `times` has the
    /// first instant of each row. Returns a row if the order of the rows leaves its instant open.
    pub(super) fn resolve(self, times: &mut [Timestamp]) -> Option<usize> {
        if self.0.is_empty() {
            return None;
        }
        let (is_descending, is_sorted) = self.order(times);
        let range = (times.iter().min().copied(), times.iter().max().copied());
        let mut open = None;
        for (change, mut rows) in self.0 {
            if is_descending {
                rows.reverse();
            }
            let shown: Vec<_> = rows.iter().map(|row| times[*row]).collect();
            let has = |at: Option<Timestamp>| at.is_some_and(|at| shown.contains(&at));
            let start = second_pass(&shown, has(range.0), has(range.1)).filter(|_| is_sorted);
            let second = match start {
                Some(start) => rows.split_off(start),
                None => {
                    open = open.or(rows.iter().min().copied());
                    // Of the rows with the same time, the later half follows the change.
                    rows.sort_by_key(|row| times[*row]);
                    let same = rows.chunk_by(|a, b| times[*a] == times[*b]);
                    let later = same.flat_map(|same| &same[same.len().div_ceil(2)..]);
                    later.copied().collect()
                }
            };
            for row in second {
                times[row] = Timestamp::from_millis(times[row].as_millis() + change.back_ms);
            }
        }
        open
    }

    /// Returns whether the newest row comes first, and whether 99% of the rows follow that order.
    fn order(&self, times: &[Timestamp]) -> (bool, bool) {
        let mut is_repeated = vec![false; times.len()];
        for row in self.0.values().flatten() {
            is_repeated[*row] = true;
        }
        // Steps between 2 repeated times count only if the other steps leave the direction open.
        let (mut up, mut down) = ([0_usize; 2], [0_usize; 2]);
        for (pair, repeated) in times.windows(2).zip(is_repeated.windows(2)) {
            let kind = usize::from(repeated[0] && repeated[1]);
            up[kind] += usize::from(pair[0] < pair[1]);
            down[kind] += usize::from(pair[0] > pair[1]);
        }
        (down > up, 100 * up[0].min(down[0]) <= times.len())
    }
}

/// Returns the position at which the second pass through a repeated period starts, if the times
/// show it. The flags say whether the series starts or ends in that period.
fn second_pass(shown: &[Timestamp], starts_series: bool, ends_series: bool) -> Option<usize> {
    let steps = |is: fn(&Timestamp, &Timestamp) -> bool| -> Vec<usize> {
        let positions = 1..shown.len();
        positions
            .filter(|n| is(&shown[*n], &shown[n - 1]))
            .collect()
    };
    let (back, still) = (steps(Timestamp::lt), steps(Timestamp::eq));
    match (&back[..], &still[..], starts_series, ends_series) {
        ([start], ..) | ([], [start], ..) => Some(*start),
        // A single pass adjoins the rest of the series.
        ([], [], true, false) => Some(0),
        ([], [], false, true) => Some(shown.len()),
        _ => None,
    }
}
