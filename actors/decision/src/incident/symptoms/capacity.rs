//! Finds resources that are exhausted or nearly so. A busy CPU or disk is none: work only waits.

use super::sign::{End, Sign, naming};
use hale_model::quantity::Unit;
use hale_model::{Harm, Observed, Reading, SymptomKind, Timestamp, Urgency, human};
use std::time::Duration;

/// A limit is near from this share of it.
const NEAR_SHARE: f64 = 0.9;
/// The same for a resource whose usual share is above [`NEAR_SHARE`].
const FULL_SHARE: f64 = 0.97;
/// The share must fall this far below its threshold to end the symptom.
const HYSTERESIS: f64 = 0.03;
/// Growth is measured over periods of this length.
const GROWTH_PERIOD: Duration = Duration::from_secs(60);
/// A forecast pages once growth has lasted this many periods, and a third of the time that is left.
const MIN_GROWTH_PERIODS: u32 = 3;
const MAX_FORECAST: Duration = Duration::from_secs(2 * 3600);

/// The use of a limited resource.
pub(super) struct Usage<'a> {
    reading: &'a Reading,
    /// The series and events of one resource share it.
    pub(super) key: String,
    name: String,
    max: f64,
}

/// The recent growth of a resource's use.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Growth {
    mark: Option<(Timestamp, f64)>,
    periods: u32,
    time_left: Option<Duration>,
}

impl<'a> Usage<'a> {
    pub(super) fn of(reading: &'a Reading, observed: &Observed) -> Option<Self> {
        let label = |name: &str| reading.series.labels.get(name).map_or("", String::as_str);
        let (mount, unit) = (label("mount"), label("unit"));
        let fixed = |key: &str, name: &str| (key.to_owned(), name.to_owned());
        let (key, name) = match reading.series.metric.as_str() {
            "system.disk_usage_percent" | "system.disk_free_bytes" => {
                (format!("disk:{mount}"), format!("disk {mount}"))
            }
            "system.disk_inodes_percent" => (
                format!("inodes:{mount}"),
                format!("the inode table of {mount}"),
            ),
            "system.memory_percent" | "system.memory_available_bytes" => {
                fixed("memory:host", "memory")
            }
            "system.file_descriptors_percent" | "system.file_descriptors_used" => {
                fixed("files:host", "the kernel's table of open files")
            }
            "system.conntrack_percent" => fixed("conntrack:host", "the connection tracking table"),
            "systemd.unit_open_files_percent" => (
                format!("files:{unit}"),
                format!("the file descriptor table of {unit}"),
            ),
            "database.connections_utilization" | "database.connections_total" => {
                fixed("connections:postgresql", "the server's connection pool")
            }
            "mysql.connections_total" => fixed("connections:mysql", "the server's connection pool"),
            "redis.memory_percent" if !evicts(observed, label("instance")) => {
                fixed("memory:redis", "memory (maxmemory)")
            }
            _ => return None,
        };
        let max = reading.bounds?.max;
        let is_valid = max > 0.0 && max.is_finite() && reading.value.is_finite();
        is_valid.then_some(Self {
            reading,
            key,
            name,
            max,
        })
    }

    fn share(&self, value: f64) -> f64 {
        match self.reading.harm {
            Harm::Low => 1.0 - value / self.max,
            _ => value / self.max,
        }
    }

    fn sign(&self, outlook: &str, end: End) -> Sign {
        let percent = 100.0 * self.share(self.reading.value);
        let text = format!(
            "{} is {} full{outlook}",
            self.name,
            Unit::Percent.format(percent.round())
        );
        let text = naming(self.reading.service.as_ref(), &text);
        Sign::new(
            self.key.clone(),
            SymptomKind::Limit,
            Urgency::Page,
            text,
            end,
        )
    }

    /// Returns a sign if the limit is reached or near.
    pub(super) fn near_limit(&self) -> Option<Sign> {
        let (series, usual) = (
            &self.reading.series,
            self.share(self.reading.baseline.expected),
        );
        let threshold = if usual >= NEAR_SHARE {
            FULL_SHARE
        } else {
            NEAR_SHARE
        };
        let relieved = (threshold - HYSTERESIS)
            .max(usual.midpoint(threshold))
            .min(threshold);
        let end = match (series.labels.get("unit"), self.reading.harm) {
            (Some(unit), _) => End::of_open_files(unit),
            (None, Harm::Low) => End::Above(series.clone(), (1.0 - relieved) * self.max),
            (None, _) => End::Below(series.clone(), relieved * self.max),
        };
        (self.share(self.reading.value) >= threshold).then(|| self.sign("", end))
    }

    /// Returns a sign if sustained growth will soon reach the limit. The baseline's trend would also
    /// extrapolate a few seconds of writing.
    pub(super) fn forecast(&self, growth: &mut Growth) -> Option<Sign> {
        let (at, share) = (self.reading.at, self.share(self.reading.value));
        let (then, before) = *growth.mark.get_or_insert((at, share));
        if at.since(then) >= GROWTH_PERIOD || share < before - HYSTERESIS {
            let seconds = (1.0 - share) / (share - before) * at.since(then).as_secs_f64();
            let time_left = Duration::try_from_secs_f64(seconds).ok();
            growth.time_left = time_left.filter(|left| share > before && *left <= MAX_FORECAST);
            growth.periods = growth
                .time_left
                .map_or(0, |_| growth.periods.saturating_add(1));
            growth.mark = Some((at, share));
        }
        let left = growth.time_left?;
        let is_sustained =
            growth.periods >= MIN_GROWTH_PERIODS && GROWTH_PERIOD * growth.periods >= left / 3;
        let outlook = format!(" and will be full in {}", human::span(left));
        is_sustained.then(|| self.sign(&outlook, End::Polled(vec![self.reading.series.clone()])))
    }
}

/// Returns whether Redis evicts keys. Such a cache is meant to be full.
fn evicts(observed: &Observed, instance: &str) -> bool {
    let total = &observed.snapshot["metrics"]["redis"]["evicted_keys"];
    total
        .get(instance)
        .unwrap_or(total)
        .as_f64()
        .is_some_and(|keys| keys > 0.0)
}
