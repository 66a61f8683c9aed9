//! One observation of a symptom, and the measurement that ends the symptom.

use super::restated::Restatement;
use hale_model::{Extent, Observed, SeriesKey, ServiceName, SymptomKind, Urgency};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What one event or reading shows.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::incident) struct Sign {
    pub(super) key: String,
    pub(in crate::incident) kind: SymptomKind,
    pub(in crate::incident) urgency: Urgency,
    pub(in crate::incident) text: String,
    pub(in crate::incident) end: End,
    /// Until the symptom has lasted this long, it is at most a notice.
    pub(super) delay: Duration,
    /// It replaces the description of a lasting symptom only if it is more urgent.
    pub(super) is_weak: bool,
    /// It quotes a line without a word, such as a request's ID, so any other line describes it better.
    pub(super) is_bare: bool,
    /// For an alert, the measured symptoms that show the same fault.
    pub(super) restates: Option<Restatement>,
    pub(super) extent: Option<Extent>,
}

impl Sign {
    pub(super) fn new(
        key: String,
        kind: SymptomKind,
        urgency: Urgency,
        text: String,
        end: End,
    ) -> Self {
        Self {
            key,
            kind,
            urgency,
            text,
            end,
            delay: Duration::ZERO,
            is_weak: false,
            is_bare: false,
            restates: None,
            extent: None,
        }
    }

    pub(super) fn is_logged_error(&self) -> bool {
        self.kind == SymptomKind::Logged && self.urgency > Urgency::None
    }
}

/// Failing requests page after this time.
pub(super) const REQUESTS_DELAY: Duration = Duration::from_secs(15);
/// They have ended after this time without a failure. Senders export in batches.
const REQUESTS_GAP: Duration = Duration::from_secs(10);
/// Log lines and single events have ended after this time without another.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// What ends a symptom in a cycle that has no sign of it. Persisted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::incident) enum End {
    /// Nothing more, because every cycle has the sign while the symptom lasts.
    Absent,
    /// This check passes.
    Passes(String),
    /// Its sensor was read, as a sample of one of these series shows.
    Polled(Vec<SeriesKey>),
    /// This series still counts requests, and none has failed for a while.
    Served(SeriesKey),
    /// The series is at or below this value.
    Below(SeriesKey, f64),
    /// The series is at or above this value.
    Above(SeriesKey, f64),
    /// Time passes, because there is nothing to measure.
    Silence,
}

impl End {
    /// Returns whether a cycle ends a symptom whose last sign is `age` old.
    pub(super) fn is_met(&self, observed: &Observed, age: Duration) -> bool {
        let value = |series| value_of(observed, series);
        let metrics = &observed.snapshot["metrics"];
        match self {
            Self::Absent => true,
            Self::Passes(check) => {
                metrics["health"]["up"][check].as_f64() == Some(1.0)
                    || metrics["check"]["state"][check].as_f64() == Some(0.0)
            }
            Self::Polled(series) => series.iter().any(|series| {
                // An extra cycle samples the system's series without its events.
                let is_partial = observed.is_extra && series.metric.starts_with("system.");
                !is_partial && value(series).is_some()
            }),
            Self::Served(series) => age >= REQUESTS_GAP && value(series).is_some(),
            Self::Below(series, limit) => value(series).is_some_and(|v| v <= *limit),
            Self::Above(series, limit) => value(series).is_some_and(|v| v >= *limit),
            Self::Silence => age >= SILENCE_TIMEOUT,
        }
    }

    /// Returns the end of a shortage of file descriptors in a unit.
    pub(super) fn of_open_files(unit: &str) -> Self {
        Self::Polled(vec![
            SeriesKey::new("systemd.unit_descriptors").with("unit", unit),
        ])
    }
}

/// Returns the value of a series if the cycle measured it.
pub(super) fn value_of(observed: &Observed, series: &SeriesKey) -> Option<f64> {
    let found = observed.values.iter().rfind(|(key, _)| key == series);
    found.map(|(_, value)| *value).filter(|v| v.is_finite())
}

/// Puts the service's name before a statement that lacks it.
pub(super) fn naming(service: Option<&ServiceName>, text: &str) -> String {
    match service.filter(|service| !text.contains(service.as_str())) {
        Some(service) => format!("{service}: {text}"),
        None => text.to_owned(),
    }
}
