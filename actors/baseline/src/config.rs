//! The baseline configuration and its per-series overrides.

use crate::engine::Profile;
use crate::error::BaselineError;
use glob_match::glob_match;
use hale_model::{Sample, SeriesKey, ServiceName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of overrides. Each new series is matched against all of them.
pub const MAX_OVERRIDES: usize = 256;

/// A host's tags.
pub type Tags = BTreeMap<String, String>;

/// The threshold at which a reading is an anomaly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "snake_case")]
pub enum Sensitivity {
    /// From 5σ, which reports only critical anomalies.
    Low,
    /// From 3σ.
    #[default]
    Medium,
    /// From 2σ.
    High,
}

impl Sensitivity {
    /// Returns the name used in the configuration.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
        }
    }

    /// Returns the threshold in spreads (σ).
    pub fn threshold(self) -> f64 {
        match self {
            Self::Low => 5.0,
            Self::Medium => 3.0,
            Self::High => 2.0,
        }
    }
}

/// The `[baseline]` section of the configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BaselineConfig {
    /// The sensitivity of series without an override.
    pub sensitivity: Sensitivity,
    /// The weighting of the anomaly score: `balanced` for hosts and services, or `novelty` to
    /// emphasize values that have not been seen before.
    pub profile: Profile,
    /// The age beyond which samples have little weight, from 1 to 60 days.
    pub window_days: u32,
    /// The time zone of daily and weekly patterns: an IANA name, `UTC` or `system`.
    pub timezone: String,
    /// The maximum number of series, up to 200,000. The least recently seen are evicted.
    pub max_series: usize,
    /// The number of readings per series that are kept for display, up to 2,000. Fewer are kept if
    /// there are many series.
    pub history_points: usize,
    /// The interval between saves, from 1 to 86,400 seconds.
    pub save_every_seconds: u64,
    /// Per-series settings. The first matching override applies.
    pub overrides: Vec<Override>,
}

impl Default for BaselineConfig {
    fn default() -> Self {
        Self {
            sensitivity: Sensitivity::default(),
            profile: Profile::default(),
            window_days: 7,
            timezone: "system".into(),
            max_series: 10_000,
            history_points: 240,
            save_every_seconds: 300,
            overrides: vec![],
        }
    }
}

/// Settings for the series that match all of the given patterns.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Override {
    /// A pattern for the metric: `system.disk_*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// Patterns for labels: `mount = "/backup*"`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// A pattern for the service: `nginx`, `batch-*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Patterns for the host's tags, so that one configuration can serve a whole fleet:
    /// `role = "database"`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// Replaces the default sensitivity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sensitivity: Option<Sensitivity>,
    /// Replaces the default profile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Tracks and displays the series, but never reports an anomaly for it.
    pub ignore: bool,
}

impl Override {
    fn check(&self) -> Result<(), &'static str> {
        if self.series.is_none()
            && self.labels.is_empty()
            && self.service.is_none()
            && self.tags.is_empty()
        {
            return Err(
                "the override selects no series; set series = \"system.disk_*\", labels, \
                 service or tags, or set baseline.sensitivity for all series",
            );
        }
        match (self.sensitivity, self.profile, self.ignore) {
            (None, None, false) => Err(
                "the override has no effect; set sensitivity = \"low\", \"medium\" or \
                 \"high\", profile = \"balanced\" or \"novelty\", or ignore = true",
            ),
            (Some(_), _, true) => {
                Err("the override sets both sensitivity and ignore = true; remove one")
            }
            _ => Ok(()),
        }
    }

    fn applies_to(&self, sample: &Sample, tags: &Tags) -> bool {
        let all_match = |patterns: &BTreeMap<String, String>, actual: &BTreeMap<String, String>| {
            let is_match = |(name, pattern): (&String, &String)| {
                actual
                    .get(name)
                    .is_some_and(|value| matches_glob(pattern, value))
            };
            patterns.iter().all(is_match)
        };
        matches(
            self.series.as_deref(),
            self.service.as_deref(),
            &sample.series,
            sample.service.as_ref(),
        ) && all_match(&self.labels, &sample.series.labels)
            && all_match(&self.tags, tags)
    }
}

/// Returns whether a series and its service match the given patterns.
pub(crate) fn matches(
    metric: Option<&str>,
    service: Option<&str>,
    series: &SeriesKey,
    actual: Option<&ServiceName>,
) -> bool {
    metric.is_none_or(|pattern| matches_glob(pattern, &series.metric))
        && service
            .is_none_or(|pattern| actual.is_some_and(|name| matches_glob(pattern, name.as_str())))
}

/// Matches a glob in which `*` also spans slashes, because label values are not treated as paths.
fn matches_glob(pattern: &str, text: &str) -> bool {
    if pattern.contains('/') || text.contains('/') {
        let flat = |s: &str| s.replace('/', "\u{1}");
        return glob_match(&flat(pattern), &flat(text));
    }
    glob_match(pattern, text)
}

impl BaselineConfig {
    /// Validates the configuration.
    ///
    /// # Errors
    /// Returns the first invalid setting, with a suggested fix.
    pub fn check(&self) -> Result<(), BaselineError> {
        let range = |field, found: u64, min, max| {
            if (min..=max).contains(&found) {
                Ok(())
            } else {
                Err(BaselineError::Range {
                    field,
                    found,
                    least: min,
                    most: max,
                })
            }
        };
        range("window_days", self.window_days.into(), 1, 60)?;
        range("max_series", self.max_series as u64, 1, 200_000)?;
        range("history_points", self.history_points as u64, 0, 2000)?;
        range("save_every_seconds", self.save_every_seconds, 1, 86_400)?;
        range(
            "overrides",
            self.overrides.len() as u64,
            0,
            MAX_OVERRIDES as u64,
        )?;
        for (index, o) in self.overrides.iter().enumerate() {
            o.check().map_err(|why| BaselineError::Override {
                index,
                why: why.into(),
            })?;
        }
        crate::moment::LocalTime::named(&self.timezone).map(drop)
    }

    /// Returns the learning window.
    pub fn window(&self) -> Duration {
        Duration::from_secs(u64::from(self.window_days) * 86_400)
    }

    /// Returns the scoring profile of a series.
    pub fn profile_for(&self, sample: &Sample, tags: &Tags) -> Profile {
        let first = self.overrides.iter().find(|o| o.applies_to(sample, tags));
        first.and_then(|o| o.profile).unwrap_or(self.profile)
    }

    /// Returns the sensitivity of a series, or `None` if it is ignored.
    pub fn sensitivity_for(&self, sample: &Sample, tags: &Tags) -> Option<Sensitivity> {
        match self.overrides.iter().find(|o| o.applies_to(sample, tags)) {
            Some(o) if o.ignore => None,
            Some(o) => Some(o.sensitivity.unwrap_or(self.sensitivity)),
            None => Some(self.sensitivity),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};
    use serde_json::json;

    fn check(config: serde_json::Value, expect: Expect) {
        let found = match serde_json::from_value::<BaselineConfig>(config) {
            Ok(config) => config
                .check()
                .map_or_else(|e| e.to_string(), |()| "fine".into()),
            Err(e) => e.to_string(),
        };
        expect.assert_eq(&found);
    }

    #[test]
    fn invalid_settings_are_reported_with_a_fix() {
        check(json!({}), expect!["fine"]);
        check(
            json!({"window_days": 0}),
            expect!["baseline.window_days: 0 is out of range; use a value from 1 to 60"],
        );
        check(
            json!({"sensitivty": "low"}),
            expect![
                "unknown field `sensitivty`, expected one of `sensitivity`, `profile`, `window_days`, `timezone`, `max_series`, `history_points`, `save_every_seconds`, `overrides`"
            ],
        );
        check(
            json!({"overrides": [{"sensitivity": "low"}]}),
            expect![[
                r#"baseline.overrides[0]: the override selects no series; set series = "system.disk_*", labels, service or tags, or set baseline.sensitivity for all series"#
            ]],
        );
        check(
            json!({"overrides": [{"series": "a.*"}]}),
            expect![[
                r#"baseline.overrides[0]: the override has no effect; set sensitivity = "low", "medium" or "high", profile = "balanced" or "novelty", or ignore = true"#
            ]],
        );
        check(
            json!({"timezone": "Mars/Olympus"}),
            expect![
                "baseline.timezone: unknown time zone `Mars/Olympus`; use a name such as `Europe/Berlin`, `UTC` or `system`, and check that the tzdata package is installed"
            ],
        );
    }

    #[test]
    fn the_first_matching_override_applies() {
        let config: BaselineConfig = serde_json::from_value(json!({"overrides": [
            {"series": "system.disk_*", "labels": {"mount": "/backup*"}, "ignore": true},
            {"series": "system.*", "sensitivity": "low"},
            {"service": "batch-*", "sensitivity": "high"},
            {"tags": {"role": "data*"}, "sensitivity": "high", "profile": "novelty"},
        ]}))
        .unwrap();
        let none = Tags::new();
        let disk = |mount| {
            Sample::percent(
                SeriesKey::new("system.disk_usage_percent").with("mount", mount),
                1.0,
            )
        };
        assert_eq!(config.sensitivity_for(&disk("/backup/daily"), &none), None);
        assert_eq!(
            config.sensitivity_for(&disk("/var"), &none),
            Some(Sensitivity::Low)
        );
        let batch =
            Sample::gauge(SeriesKey::new("custom.jobs"), 1.0).of(&"batch-a".parse().unwrap());
        assert_eq!(
            config.sensitivity_for(&batch, &none),
            Some(Sensitivity::High)
        );
        let other = Sample::gauge(SeriesKey::new("custom.jobs"), 1.0);
        assert_eq!(
            config.sensitivity_for(&other, &none),
            Some(Sensitivity::Medium)
        );
        let database = Tags::from([("role".into(), "database".into())]);
        assert_eq!(
            config.sensitivity_for(&other, &database),
            Some(Sensitivity::High)
        );
        assert_eq!(config.profile_for(&other, &database), Profile::Novelty);
        assert_eq!(config.profile_for(&other, &none), Profile::Balanced);
    }
}
