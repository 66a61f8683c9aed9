//! The seasonal model: the range of each quarter hour of the day in the current and previous week,
//! and the centre of each hour of the week.
//!
//! Values are quantized to 16 bits on the histogram's asinh scale, with 1,000 steps per unit.

use super::array;
use super::values::Scale;
use crate::moment::{Moment, SLOT_S, SLOTS, WEEK_HOURS};
use serde::{Deserialize, Serialize};

/// The number of days on which a quarter hour must be observed before it is used.
const MIN_DAYS: u8 = 4;
const STEPS: f64 = 1000.0;
const NONE: i16 = i16::MIN;
/// The smoothing factor per quarter hour. A week's 4 updates move an hour's centre more than
/// halfway.
const ALPHA: f64 = 0.2;

/// The normal range and expected value at a time of the week.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Usual {
    pub(super) low: f64,
    pub(super) high: f64,
    pub(super) expected: f64,
}

/// The minimum and maximum of a quarter hour, in the current and the previous week.
type Ranges = [i16; 4];

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Season {
    #[serde(with = "array")]
    ranges: [Ranges; SLOTS],
    #[serde(with = "array")]
    days: [u8; SLOTS],
    #[serde(with = "array")]
    hours: [i16; WEEK_HOURS],
    week: i32,
    last: (i32, u16),
    #[serde(skip)]
    cache: SlotCache,
}

/// Caches the unpacked range around one quarter hour.
#[derive(Debug, Clone, Copy)]
struct SlotCache {
    /// The cached slot, or [`NO_SLOT`].
    slot: u16,
    /// NaN if the range is unknown.
    low: f64,
    high: f64,
    /// The centres of the 2 hours between which the slot lies.
    centres: [f64; 2],
}

const NO_SLOT: u16 = u16::MAX;

impl Default for SlotCache {
    fn default() -> Self {
        Self {
            slot: NO_SLOT,
            low: f64::NAN,
            high: f64::NAN,
            centres: [f64::NAN; 2],
        }
    }
}

impl Season {
    pub(super) fn new() -> Self {
        Self {
            ranges: [[NONE; 4]; SLOTS],
            days: [0; SLOTS],
            hours: [NONE; WEEK_HOURS],
            week: i32::MIN,
            last: (i32::MIN, 0),
            cache: SlotCache::default(),
        }
    }

    /// Learns the range and median of part of a quarter hour. Returns whether a new week has
    /// started.
    pub(super) fn learn(
        &mut self,
        scale: Scale,
        (day, slot_of_week): (i64, u16),
        (low, middle, high): (f64, f64, f64),
        duration_s: f64,
    ) -> bool {
        // Only unrealistic dates overflow.
        let day = i32::try_from(day).unwrap_or(i32::MAX);
        let week = day.div_euclid(7);
        let is_new_week = week != self.week;
        if is_new_week {
            self.rotate_week();
            self.week = week;
        }
        let slot = usize::from(slot_of_week) % SLOTS;
        if self.last != (day, slot_of_week) {
            self.last = (day, slot_of_week);
            self.days[slot] = self.days[slot].saturating_add(1);
        }
        let [min, max, ..] = &mut self.ranges[slot];
        let (low, high) = (pack(scale, low, f64::floor), pack(scale, high, f64::ceil));
        *min = if *min == NONE { low } else { low.min(*min) };
        *max = if *max == NONE { high } else { high.max(*max) };
        let hour = &mut self.hours[usize::from(slot_of_week) / 4 % WEEK_HOURS];
        let alpha = (ALPHA * duration_s / SLOT_S as f64).clamp(0.0, ALPHA);
        let moved = match *hour {
            NONE => middle,
            known => {
                let known = unpack(scale, known);
                known + (middle - known) * alpha
            }
        };
        *hour = pack(scale, moved, f64::round);
        self.cache = SlotCache::default();
        is_new_week
    }

    /// Merges a peer's model, which uses the scale `theirs`. `before` is the number of models that
    /// `self` already combines.
    pub(super) fn merge(&mut self, scale: Scale, other: &Self, theirs: Scale, before: u32) {
        let as_own = |packed: i16, round: fn(f64) -> f64| match packed {
            NONE => NONE,
            packed => pack(scale, unpack(theirs, packed), round),
        };
        for (own, their) in self.ranges.iter_mut().zip(&other.ranges) {
            for i in [0, 2] {
                let (low, high) = (
                    as_own(their[i], f64::floor),
                    as_own(their[i + 1], f64::ceil),
                );
                if low != NONE {
                    own[i] = if own[i] == NONE { low } else { own[i].min(low) };
                    own[i + 1] = own[i + 1].max(high);
                }
            }
        }
        for (own, their) in self.days.iter_mut().zip(&other.days) {
            *own = (*own).max(*their);
        }
        let share = 1.0 / f64::from(before + 1);
        for (own, their) in self.hours.iter_mut().zip(&other.hours) {
            *own = match (*own, as_own(*their, f64::round)) {
                (own, NONE) => own,
                (NONE, their) => their,
                (own, their) => {
                    let own = unpack(scale, own);
                    let mean = own + (unpack(scale, their) - own) * share;
                    pack(scale, mean, f64::round)
                }
            };
        }
        self.cache = SlotCache::default();
    }

    fn rotate_week(&mut self) {
        for [min, max, previous_min, previous_max] in &mut self.ranges {
            (*previous_min, *previous_max) = (*min, *max);
            (*min, *max) = (NONE, NONE);
        }
        self.cache = SlotCache::default();
    }

    /// Returns the normal range at `now`, or `None` until this time of day has enough history.
    pub(super) fn usual(&mut self, scale: Scale, now: Moment) -> Option<Usual> {
        let slot = now.slot_of_week();
        if self.cache.slot != slot {
            self.cache = self.unpack_slot(scale, now).unwrap_or(SlotCache {
                slot,
                ..SlotCache::default()
            });
        }
        let SlotCache {
            low,
            high,
            centres: [before, after],
            ..
        } = self.cache;
        if low.is_nan() {
            return None;
        }
        Some(Usual {
            low,
            high,
            expected: before + (after - before) * between_hours(now).1,
        })
    }

    fn unpack_slot(&self, scale: Scale, now: Moment) -> Option<SlotCache> {
        let slot = now.slot_of_week();
        let (low, high) = self.around(scale, usize::from(slot) % SLOTS)?;
        let hour = between_hours(now).0;
        let a = self.hour(scale, hour % WEEK_HOURS);
        let b = self.hour(scale, (hour + 1) % WEEK_HOURS);
        let (a, b) = (a.or(b)?, b.or(a)?);
        Some(SlotCache {
            slot,
            low,
            high,
            centres: [a, b],
        })
    }

    /// Returns the range of a quarter hour and its neighbours, since a job's start time may vary.
    fn around(&self, scale: Scale, slot: usize) -> Option<(f64, f64)> {
        let (mut low, mut high) = (i16::MAX, NONE);
        for slot in [(slot + SLOTS - 1) % SLOTS, slot, (slot + 1) % SLOTS] {
            if self.days[slot] < MIN_DAYS {
                return None;
            }
            let [a, b, c, d] = self.ranges[slot];
            for (min, max) in [(a, b), (c, d)].into_iter().filter(|(l, _)| *l != NONE) {
                low = low.min(min);
                high = high.max(max);
            }
        }
        (low <= high).then(|| (unpack(scale, low), unpack(scale, high)))
    }

    /// Returns the centre of an hour of the week, or else the mean of that hour on other days.
    fn hour(&self, scale: Scale, hour: usize) -> Option<f64> {
        if self.hours[hour] != NONE {
            return Some(unpack(scale, self.hours[hour]));
        }
        let (mut sum, mut n) = (0.0, 0);
        for day in 0..7 {
            let packed = self.hours[day * 24 + hour % 24];
            if packed != NONE {
                sum += unpack(scale, packed);
                n += 1;
            }
        }
        (n > 0).then(|| sum / f64::from(n))
    }

    /// Requantizes all values for a new scale.
    pub(super) fn rescale(&mut self, from: Scale, to: Scale) {
        let repack = |packed: &mut i16| {
            if *packed != NONE {
                *packed = pack(to, unpack(from, *packed), f64::round);
            }
        };
        self.ranges.iter_mut().flatten().for_each(repack);
        self.hours.iter_mut().for_each(repack);
        self.cache = SlotCache::default();
    }
}

/// Returns the hour of the week whose midpoint passed most recently, and the fraction of the way to
/// the next midpoint.
fn between_hours(now: Moment) -> (usize, f64) {
    let at = now.hours_of_week() - 0.5 + WEEK_HOURS as f64;
    (at as usize, at.fract())
}

fn pack(scale: Scale, x: f64, round: fn(f64) -> f64) -> i16 {
    let y = round((scale.of(x) * STEPS).clamp(-32_000.0, 32_000.0));
    y as i16
}

fn unpack(scale: Scale, packed: i16) -> f64 {
    scale.at(f64::from(packed) / STEPS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Timestamp;

    const SCALE: Scale = Scale {
        centre: 50.0,
        unit: 2.0,
    };

    fn at(hours: f64) -> Moment {
        // From Monday 2026-02-02.
        Moment::utc(Timestamp::from_millis(
            1_769_990_400_000 + (hours * 3.6e6) as i64,
        ))
    }

    fn train(season: &mut Season, hours: std::ops::Range<u32>, level: impl Fn(f64) -> f64) {
        for quarter in hours.start * 4..hours.end * 4 {
            let hour = f64::from(quarter) / 4.0;
            let (now, x) = (at(hour), level(hour));
            season.learn(
                SCALE,
                (now.day(), now.slot_of_week()),
                (x - 1.0, x, x + 1.0),
                900.0,
            );
        }
    }

    #[test]
    fn a_time_of_day_is_known_after_some_days() {
        let mut season = Season::new();
        train(&mut season, 0..24 * 3, |_| 40.0);
        assert!(season.usual(SCALE, at(24.0 * 3.0 + 7.0)).is_none());
        train(&mut season, 24 * 3..24 * 5, |_| 40.0);
        let usual = season.usual(SCALE, at(24.0 * 5.0 + 7.0)).unwrap();
        assert!(
            (usual.low - 39.0).abs() < 0.1 && (usual.high - 41.0).abs() < 0.1,
            "{usual:?}"
        );
    }

    #[test]
    fn weekends_have_centres_of_their_own() {
        let mut season = Season::new();
        let busy = |hour: f64| {
            if (hour / 24.0) as u32 % 7 < 5 {
                60.0
            } else {
                15.0
            }
        };
        train(&mut season, 0..24 * 14, busy);
        for (day, level) in [(14.5, 60.0), (19.5, 15.0)] {
            let usual = season.usual(SCALE, at(24.0 * day)).unwrap();
            assert!((usual.expected - level).abs() < 0.5, "{usual:?}");
        }
    }

    #[test]
    fn ranges_expire_after_two_weeks() {
        let mut season = Season::new();
        train(&mut season, 0..24 * 7, |_| 90.0);
        train(&mut season, 24 * 7..24 * 21, |_| 50.0);
        let usual = season.usual(SCALE, at(24.0 * 21.0 + 3.0)).unwrap();
        assert!(usual.high < 52.0, "{usual:?}");
    }

    #[test]
    fn rescaling_preserves_the_ranges() {
        let mut season = Season::new();
        train(&mut season, 0..24 * 7, |_| 47.0);
        let before = season.usual(SCALE, at(170.0)).unwrap();
        let to = Scale {
            centre: 48.0,
            unit: 5.0,
        };
        season.rescale(SCALE, to);
        let after = season.usual(to, at(170.0)).unwrap();
        assert!(
            (before.low - after.low).abs() < 0.05,
            "{before:?} {after:?}"
        );
    }
}
