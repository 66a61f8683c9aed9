//! The values and the normal range of a series, at a limited resolution.

use hale_model::Timestamp;
use std::time::Duration;

/// The lowest and the highest of some values.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Extremes {
    pub(super) low: f64,
    pub(super) high: f64,
}

impl Extremes {
    pub(super) fn with(self, other: Self) -> Self {
        Self {
            low: self.low.min(other.low),
            high: self.high.max(other.high),
        }
    }
}

/// Consecutive readings. It keeps their extremes, so that a single spike stays visible.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Column {
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
    pub(super) values: Extremes,
    /// `None` before the baseline has enough samples.
    pub(super) normal: Option<Extremes>,
    pub(super) is_anomalous: bool,
}

/// Columns in order of time.
#[derive(Debug, Clone, Default)]
pub(super) struct Trace {
    /// The readings of a column span less than this.
    pub(super) width: Duration,
    pub(super) columns: Vec<Column>,
}

impl Trace {
    /// Creates a trace that has at most `limit` + 1 columns in a period of the given length.
    pub(super) fn new(length: Duration, limit: u32) -> Self {
        Self {
            width: length / limit.max(1),
            columns: vec![],
        }
    }

    pub(super) fn push(&mut self, next: Column) {
        match self.columns.last_mut() {
            Some(last) if next.from.since(last.from) < self.width => {
                last.until = next.until;
                last.values = last.values.with(next.values);
                let normal = last.normal.into_iter().chain(next.normal);
                last.normal = normal.reduce(Extremes::with);
                last.is_anomalous |= next.is_anomalous;
            }
            _ => self.columns.push(next),
        }
    }

    /// Returns the columns that overlap a period.
    pub(super) fn within(&self, from: Timestamp, until: Timestamp) -> &[Column] {
        let rest = &self.columns[self.columns.partition_point(|c| c.until < from)..];
        &rest[..rest.partition_point(|c| c.from <= until)]
    }

    /// Returns a period in at most `limit` + 2 columns.
    pub(super) fn cut(&self, from: Timestamp, until: Timestamp, limit: u32) -> Self {
        let mut cut = Self::new(until.since(from), limit);
        for column in self.within(from, until) {
            cut.push(*column);
        }
        cut
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_spikes_and_dips_survive_repeated_downsampling() {
        let at = Timestamp::from_secs;
        let mut trace = Trace::new(Duration::from_secs(100_000), 5000);
        for second in 0..100_000 {
            let value = match second {
                33_333 => 900.0,
                77_777 => -900.0,
                _ => 1.0,
            };
            trace.push(Column {
                from: at(second),
                until: at(second),
                values: Extremes {
                    low: value,
                    high: value,
                },
                normal: None,
                is_anomalous: value > 1.0,
            });
        }
        let cut = trace.cut(at(0), at(100_000), 100);
        assert!(trace.columns.len() <= 5001 && cut.columns.len() <= 102);
        let column = |second| cut.within(at(second), at(second))[0];
        assert_eq!(column(33_333).values.high, 900.0);
        assert_eq!(column(77_777).values.low, -900.0);
        assert_eq!(cut.columns.iter().filter(|c| c.is_anomalous).count(), 1);
    }
}
