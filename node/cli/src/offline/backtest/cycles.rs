//! Merges the series of one host into collection cycles, without copying their rows.

use super::Recorded;
use hale_model::Timestamp;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// Minimum and maximum length of a collection cycle.
const CYCLE_MS: (i64, i64) = (1000, 300_000);

/// A host has a gap if it has no sample for this many intervals, and at least a minute.
const GAP_INTERVALS: u32 = 10;
const MIN_GAP: Duration = Duration::from_secs(60);
/// Limit on the cycles that one gap is filled with.
const MAX_EMPTY_CYCLES: usize = 1440;

/// The usual time between a host's samples.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spacing(Duration);

impl Spacing {
    /// Returns the times at which a node would have missed its sources, if there is a gap between
    /// two cycles. Shorter pauses get none, because a cycle without samples counts as a quiet one.
    pub(super) fn empty_cycles(
        self,
        last: Timestamp,
        next: Timestamp,
    ) -> impl Iterator<Item = Timestamp> {
        let (gap, step) = (self.0.saturating_mul(GAP_INTERVALS), self.0.max(MIN_GAP));
        let first = last.plus(gap.max(MIN_GAP)).plus(self.0);
        let times = std::iter::successors(Some(first), move |at| Some(at.plus(step)));
        times
            .take(MAX_EMPTY_CYCLES)
            .take_while(move |at| *at < next)
    }
}

/// The last value of a series in a cycle.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Step {
    /// The position of the series.
    pub(super) series: usize,
    pub(super) at: Timestamp,
    pub(super) value: f64,
}

/// Yields the cycles that have values, in order of time.
pub(super) struct Cycles<'a> {
    length_ms: i64,
    spacing: Spacing,
    /// The rows of each series that are still to come.
    rest: Vec<&'a [(Timestamp, f64)]>,
    /// The next cycle of each series that has rows left.
    due: BinaryHeap<Reverse<(i64, usize)>>,
}

impl<'a> Cycles<'a> {
    /// Uses the smallest median sampling interval of any series as the length of a cycle.
    pub(super) fn new(series: &'a [Recorded]) -> Self {
        let finest = series.iter().filter_map(median_interval_ms).min();
        let finest = finest.unwrap_or(CYCLE_MS.1).max(CYCLE_MS.0);
        let mut cycles = Self {
            length_ms: finest.min(CYCLE_MS.1),
            spacing: Spacing(Duration::from_millis(finest.unsigned_abs())),
            rest: series.iter().map(|s| s.rows.as_slice()).collect(),
            due: BinaryHeap::new(),
        };
        for n in 0..series.len() {
            cycles.schedule(n);
        }
        cycles
    }

    pub(super) fn spacing(&self) -> Spacing {
        self.spacing
    }

    fn cycle_of(&self, at: Timestamp) -> i64 {
        at.as_millis().div_euclid(self.length_ms)
    }

    fn schedule(&mut self, series: usize) {
        if let Some(&(at, _)) = self.rest[series].first() {
            let cycle = self.cycle_of(at);
            self.due.push(Reverse((cycle, series)));
        }
    }
}

impl Iterator for Cycles<'_> {
    type Item = Vec<Step>;

    fn next(&mut self) -> Option<Vec<Step>> {
        let Reverse((cycle, _)) = *self.due.peek()?;
        let mut steps = Vec::new();
        while let Some(&Reverse((next, series))) = self.due.peek()
            && next == cycle
        {
            self.due.pop();
            let rows = self.rest[series];
            let inside = rows.iter().take_while(|row| self.cycle_of(row.0) == cycle);
            let (taken, rest) = rows.split_at(inside.count());
            steps.extend(taken.last().map(|&(at, value)| Step { series, at, value }));
            self.rest[series] = rest;
            self.schedule(series);
        }
        Some(steps)
    }
}

pub(super) fn median_interval_ms(series: &Recorded) -> Option<i64> {
    let pairs = series.rows.windows(2);
    let mut intervals: Vec<i64> = pairs
        .map(|pair| pair[1].0.since(pair[0].0).as_millis() as i64)
        .collect();
    let middle = intervals.len() / 2;
    (!intervals.is_empty()).then(|| *intervals.select_nth_unstable(middle).1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{Sample, SeriesKey};

    #[test]
    fn a_cycle_has_the_last_value_of_each_series() {
        let series = |seconds: &[i64]| Recorded {
            host: "db".into(),
            sample: Sample::gauge(SeriesKey::new("x"), 0.0),
            zone: None,
            rows: seconds
                .iter()
                .map(|s| (Timestamp::from_secs(*s), *s as f64))
                .collect(),
        };
        let all = [
            series(&[15, 900]),
            series(&[0, 10, 12, 22, 32]),
            series(&[]),
        ];
        let cycles: Vec<Vec<_>> = Cycles::new(&all)
            .map(|steps| steps.iter().map(|s| (s.series, s.value)).collect())
            .collect();
        let expected = [
            vec![(1, 0.0)],
            vec![(0, 15.0), (1, 12.0)],
            vec![(1, 22.0)],
            vec![(1, 32.0)],
            vec![(0, 900.0)],
        ];
        assert_eq!(cycles, expected);
    }
}
