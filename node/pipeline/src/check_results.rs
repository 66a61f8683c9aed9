//! The latest results of each service's checks, for the guards and the autonomy policy.

use hale_executor::guards::Checks;
use hale_facts::recorder::Verdict;
use hale_facts::startup::quiet;
use hale_model::sync::lock;
use hale_model::{Sample, SeriesKey, ServiceName, Timestamp};
use hale_services::served;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

/// A failing check is repeated sooner than this, unless it can no longer run.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(300);
/// The value of `check.state` for a warning.
const WARNING: f64 = 1.0;

/// The results of all services that have checks.
#[derive(Debug, Default)]
pub(super) struct CheckResults(Mutex<BTreeMap<ServiceName, ServiceChecks>>);

#[derive(Debug, Default)]
struct ServiceChecks {
    /// The checks whose latest result is a failure.
    failing: BTreeMap<SeriesKey, Timestamp>,
    /// Those of them that only warn.
    warning: BTreeSet<SeriesKey>,
    /// Those of them whose previous result was an outage too.
    confirmed: BTreeSet<SeriesKey>,
    /// When each check last passed.
    passed: BTreeMap<SeriesKey, Timestamp>,
    /// The last batch after which no check was failing.
    healthy_at: Option<Timestamp>,
    /// When a check last passed after a failure.
    recovered_at: Option<Timestamp>,
}

impl ServiceChecks {
    /// Returns the value of [`Checks::passed_at`].
    fn passed_at(&self) -> Option<Timestamp> {
        let passes = self.failing.keys().map(|check| self.passed.get(check));
        // The service's earlier health says nothing about a check that was added since.
        let is_unproven = passes.clone().max() == Some(None);
        let at = self.healthy_at.max(passes.min().flatten().copied());
        at.filter(|_| !is_unproven)
    }
}

impl CheckResults {
    /// Records the results in a batch.
    pub(super) fn observe(&self, at: Timestamp, samples: &[Sample]) {
        self.observe_quiet(at, samples);
        let mut all = lock(&self.0);
        for (service, ..) in results(samples) {
            if let Some(checks) = all.get_mut(service).filter(|c| c.failing.is_empty()) {
                checks.healthy_at = Some(at);
                quiet::record_pass(service.as_str(), Some(at));
            }
        }
    }

    /// Records the results of a cycle without a batch. It queries no database, so a result counts
    /// only for its own check: a server can accept connections while it still recovers.
    pub(super) fn observe_quiet(&self, at: Timestamp, samples: &[Sample]) {
        let mut all = lock(&self.0);
        for (service, sample, has_passed) in results(samples) {
            let (checks, check) = (all.entry(service.clone()).or_default(), &sample.series);
            let is_warning = !has_passed && sample.value == WARNING;
            let was_outage = checks.failing.contains_key(check) && !checks.warning.contains(check);
            match was_outage && !has_passed && !is_warning {
                true => checks.confirmed.insert(check.clone()),
                false => checks.confirmed.remove(check),
            };
            match is_warning {
                true => checks.warning.insert(check.clone()),
                false => checks.warning.remove(check),
            };
            if has_passed {
                if checks.failing.remove(check).is_some() {
                    checks.recovered_at = Some(at);
                }
                checks.passed.insert(check.clone(), at);
            } else {
                checks.failing.insert(check.clone(), at);
            }
            quiet::record_pass(service.as_str(), checks.passed_at());
        }
    }

    /// Returns what the recorder of snapshots needs to know.
    pub(super) fn verdict(&self, service: &ServiceName) -> Verdict {
        let verdict = |checks: &ServiceChecks| Verdict {
            is_failing: !checks.failing.is_empty(),
            passed_at: checks.passed.values().max().copied(),
            recovered_at: checks.recovered_at,
        };
        let mut verdict = lock(&self.0).get(service).map(verdict).unwrap_or_default();
        verdict.is_failing |= served::is_in_doubt(service.as_str());
        verdict
    }

    /// Returns a service's checks that report an outage, each with the time of its latest result.
    fn outages(&self, service: &ServiceName, now: Timestamp) -> Vec<(SeriesKey, Timestamp)> {
        let all = lock(&self.0);
        let Some(checks) = all.get(service) else {
            return vec![];
        };
        let failing = checks
            .failing
            .iter()
            .map(|(check, at)| (check.clone(), *at));
        failing
            .filter(|(check, at)| {
                !checks.warning.contains(check) && now.since(*at) < MAX_FAILURE_AGE
            })
            .collect()
    }

    /// Returns a service's checks that have reported an outage twice in a row.
    pub(super) fn confirmed(&self, service: &ServiceName, now: Timestamp) -> Vec<SeriesKey> {
        let outages = self
            .outages(service, now)
            .into_iter()
            .map(|(check, _)| check);
        let all = lock(&self.0);
        let is_confirmed = |check: &SeriesKey| {
            all.get(service)
                .is_some_and(|own| own.confirmed.contains(check))
        };
        outages.filter(is_confirmed).collect()
    }

    /// Names the check program or database sensor that has reported an outage last. The verdict
    /// repeats health checks itself.
    pub(super) fn failing_sensor(
        &self,
        service: &ServiceName,
        now: Timestamp,
    ) -> Option<(String, Timestamp)> {
        let outages = self.outages(service, now).into_iter();
        let sensors = outages.filter(|(check, _)| check.metric.as_str() != "health.up");
        let (check, at) = sensors.max_by_key(|(_, at)| *at)?;
        let name = check.labels.get("check");
        let name = name.map_or_else(
            || "its database sensor".into(),
            |name| format!("its check {name}"),
        );
        Some((name, at))
    }

    /// Returns the services whose checks fail.
    pub(super) fn failing(&self) -> Vec<ServiceName> {
        lock(&self.0)
            .iter()
            .filter(|(_, checks)| !checks.failing.is_empty())
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Discards the results of the selected services.
    pub(super) fn forget(&self, is_selected: impl Fn(&ServiceName) -> bool) {
        lock(&self.0).retain(|service, _| !is_selected(service));
    }

    pub(super) fn get(&self, service: &ServiceName) -> Option<Checks> {
        lock(&self.0).get(service).map(|checks| Checks {
            failing_at: checks
                .failing
                .values()
                .max()
                .copied()
                .or_else(|| served::failure(service.as_str()).map(|_| hale_support::now())),
            passed_at: checks.passed_at(),
        })
    }
}

/// Returns the service, the sample and whether it passed, for each sample that is a check's result.
fn results(samples: &[Sample]) -> impl Iterator<Item = (&ServiceName, &Sample, bool)> {
    samples.iter().filter_map(|sample| {
        // The absence of such a finding does not show that a service works.
        if sample
            .series
            .labels
            .get("check")
            .is_some_and(|name| name.ends_with(served::CHECK_SUFFIX))
        {
            return None;
        }
        let has_passed = match sample.series.metric.as_str() {
            "health.up" | "database.up" | "redis.up" => sample.value > 0.0,
            "check.state" => sample.value == 0.0,
            _ => return None,
        };
        Some((sample.service.as_ref()?, sample, has_passed))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop() -> ServiceName {
        ServiceName::new("shop").unwrap()
    }

    fn up(metric: &str, value: f64) -> Sample {
        Sample::gauge(SeriesKey::new(metric), value).of(&shop())
    }

    #[test]
    fn a_new_check_has_not_passed_because_another_did() {
        let (results, at) = (CheckResults::default(), Timestamp::from_secs);
        results.observe(at(10), &[up("database.up", 1.0)]);
        results.observe(at(12), &[up("health.up", 0.0)]);
        assert_eq!(results.get(&shop()).unwrap().passed_at, None);
    }

    #[test]
    fn a_pass_between_batches_counts_only_for_its_own_check() {
        let at = Timestamp::from_secs;
        for (failing, passed_at) in [
            (&["health.up"][..], 12),
            (&["database.up"], 10),
            (&["health.up", "database.up"], 10),
            (&["health.up", "redis.up"], 10),
        ] {
            let results = CheckResults::default();
            results.observe(at(10), &[up("health.up", 1.0), up("database.up", 1.0)]);
            results.observe_quiet(at(12), &[up("health.up", 1.0)]);
            let samples: Vec<_> = failing.iter().map(|metric| up(metric, 0.0)).collect();
            results.observe(at(14), &samples);
            let expected = Checks {
                failing_at: Some(at(14)),
                passed_at: Some(at(passed_at)),
            };
            assert_eq!(results.get(&shop()), Some(expected), "{failing:?}");
        }
    }

    #[test]
    fn a_sensor_fails_while_its_latest_result_is_critical_and_recent() {
        let (results, at) = (CheckResults::default(), Timestamp::from_secs);
        let state = |value| {
            let series = SeriesKey::new("check.state").with("check", "orders");
            [
                Sample::gauge(series, value).of(&shop()),
                up("health.up", 0.0),
            ]
        };

        results.observe(at(10), &state(2.0));
        let expected = ("its check orders".to_owned(), at(10));
        assert_eq!(results.failing_sensor(&shop(), at(11)), Some(expected));
        assert_eq!(results.failing_sensor(&shop(), at(400)), None);
        for value in [1.0, 0.0] {
            results.observe(at(12), &state(value));
            assert_eq!(results.failing_sensor(&shop(), at(13)), None, "{value}");
        }
    }

    #[test]
    fn an_outage_is_confirmed_by_2_critical_results_in_a_row() {
        let (results, at) = (CheckResults::default(), Timestamp::from_secs(10));
        let counts = [2.0, 0.0, 1.0, 2.0, 2.0, 1.0].map(|state| {
            results.observe(at, &[up("check.state", state)]);
            results.confirmed(&shop(), at).len()
        });
        assert_eq!(counts, [0, 0, 0, 0, 1, 0]);
    }

    #[test]
    fn a_pass_between_batches_ends_a_failure() {
        let (results, at) = (CheckResults::default(), Timestamp::from_secs);
        results.observe(at(10), &[up("health.up", 0.0)]);
        assert_eq!(results.get(&shop()).unwrap().passed_at, None);
        results.observe_quiet(at(12), &[up("health.up", 1.0)]);
        assert_eq!(results.get(&shop()).unwrap().failing_at, None);
    }
}
