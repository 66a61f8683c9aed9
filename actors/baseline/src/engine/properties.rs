//! What a sample declares about its series.

use hale_model::{Bounds, Harm, Sample, SeriesKind};

/// The validated properties that a sample declares for its series.
#[derive(Debug, Clone, Copy)]
pub(super) struct Properties {
    pub(super) kind: SeriesKind,
    pub(super) bounds: Option<Bounds>,
    pub(super) harm: Harm,
    /// The smallest significant change.
    pub(super) grain: f64,
    /// The same, or 0 for an external series, whose grain is only a guess from its magnitude.
    pub(super) known_grain: f64,
    /// It is the percentage of a file system's space or inodes that is used.
    pub(super) is_disk_usage: bool,
    /// It is a share of CPU time, all of which ordinary work may use.
    pub(super) is_cpu_usage: bool,
}

impl Properties {
    pub(super) fn of(sample: &Sample) -> Self {
        let usable = |b: &Bounds| b.min.is_finite() && b.max.is_finite() && b.max > b.min;
        let grain = match sample.grain.is_finite() {
            true => sample.grain.max(0.0),
            false => 0.0,
        };
        Self {
            is_disk_usage: matches!(
                sample.series.metric.as_str(),
                "system.disk_usage_percent" | "system.disk_inodes_percent"
            ),
            is_cpu_usage: sample.bounds.is_some() && sample.series.metric.contains("cpu"),
            kind: sample.kind,
            bounds: sample.bounds.filter(usable),
            harm: sample.harm,
            grain,
            known_grain: if sample.is_external { 0.0 } else { grain },
        }
    }

    pub(super) fn range(&self) -> f64 {
        self.bounds.map_or(0.0, |b| b.max - b.min)
    }

    /// Returns whether a value is at the unhealthy end of its range, such as full or down. Such a
    /// value does not become normal merely by lasting for hours.
    pub(super) fn is_at_worst(&self, x: f64) -> bool {
        self.bounds.is_some_and(|b| b.is_at_worst(x, self.harm))
    }

    /// Returns whether a value is a fault even if it recurs on a schedule.
    pub(super) fn is_harmful(&self, x: f64) -> bool {
        self.is_at_worst(x) && !self.is_cpu_usage
    }
}
