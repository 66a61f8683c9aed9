//! `metric_check`: compares the latest value of a series with its baseline.

use super::{Attempt, Tried};
use crate::actions::ActionError::{self, Failed};
use crate::run::ActionResult;
use hale_model::{Reading, SeriesKey, Timestamp};
use hale_playbooks::steps::metric_check::MetricStep;
use hale_playbooks::{Env, Expr};
use serde_json::{Value, json};
use std::time::Duration;

/// The maximum number of series in a result.
const MAX_REPORTED_SERIES: usize = 20;

/// Returns whether a series matches a pattern such as `system.disk_*{mount="/var"}`. The metric and
/// the label values may be globs, and other labels are ignored.
pub fn series_matches(pattern: &str, series: &SeriesKey) -> bool {
    if pattern == series.to_string() {
        return true;
    }
    let (metric, labels) = match pattern.split_once('{') {
        None => (pattern, None),
        // The braces belong to the labels, not to a glob.
        Some((metric, labels)) => match SeriesKey::parse(&format!("labels{{{labels}")) {
            Some(key) => (metric, Some(key.labels)),
            None => return false,
        },
    };
    let has = |(name, wanted): (&String, &String)| {
        series
            .labels
            .get(name)
            .is_some_and(|v| v == wanted || glob_match::glob_match(wanted, v))
    };
    glob_match::glob_match(metric, &series.metric) && labels.iter().flatten().all(has)
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &MetricStep) -> Tried {
    let (pattern, env) = (attempt.text(&step.series)?, attempt.env);

    // A retry of this step should not find the same result of a failing check program.
    if pattern.starts_with("check.") {
        attempt.tools.resources.monitoring.request_recheck();
    }
    let readings = (attempt.tools.lookups.readings)(pattern.clone()).await;
    let (condition, max_age, now) = (&step.condition, step.max_age, super::now());
    Ok(check(&pattern, &readings, condition, max_age, now, env))
}

fn check(
    pattern: &str,
    readings: &[Reading],
    condition: &Expr,
    max_age: Duration,
    now: Timestamp,
    env: &Env,
) -> ActionResult {
    let found: Vec<&Reading> = readings
        .iter()
        .filter(|r| series_matches(pattern, &r.series))
        .collect();
    if found.is_empty() {
        let message =
            format!("no series matches `{pattern}`; `hale metrics` lists the collected series");
        return ActionResult::failed(json!({"series": []}), message);
    }
    let reported: Vec<Value> = found
        .iter()
        .take(MAX_REPORTED_SERIES)
        .map(|r| describe(r))
        .collect();
    let result = json!({"series": reported, "count": found.len(), "value": found[0].value});
    let failure = found
        .iter()
        .find_map(|r| evaluate(r, condition, max_age, now, env).err());
    match failure {
        Some(why) => ActionResult::failed(result, why),
        None => {
            let text = condition.as_str();
            ActionResult::success(
                result,
                format!("`{text}` is true for {} series", found.len()),
            )
        }
    }
}

fn describe(r: &Reading) -> Value {
    json!({"series": r.series.to_string(), "value": r.value, "sigma": r.sigma, "at": r.at})
}

fn evaluate(
    reading: &Reading,
    condition: &Expr,
    max_age: Duration,
    now: Timestamp,
    env: &Env,
) -> Result<(), ActionError> {
    let series = &reading.series;
    let age = now.since(reading.at);
    if age > max_age {
        return Err(Failed(format!(
            "the latest sample of {series} is {} s old, but the limit is {} s",
            age.as_secs(),
            max_age.as_secs()
        )));
    }
    let mut env = env.clone();
    env.insert("value".into(), json!(reading.value));
    env.insert("sigma".into(), json!(reading.sigma));
    env.insert("baseline".into(), json!(reading.baseline));
    match condition.holds(&env) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failed(format!(
            "`{}` is false: {series} is {}",
            condition.as_str(),
            reading.value
        ))),
        Err(e) => Err(e.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples;
    use hale_model::StepStatus;

    #[test]
    fn a_pattern_names_a_metric_and_the_labels_that_matter() {
        let series = SeriesKey::new("system.disk_usage_percent")
            .with("mount", "/var")
            .with("fs", "ext4");
        for fits in [
            "system.disk_usage_percent",
            "system.disk_*",
            "system.disk_usage_percent{mount=\"/var\"}",
            "system.disk_usage_percent{mount=\"/v*\"}",
        ] {
            assert!(series_matches(fits, &series), "{fits}");
        }
        for not in [
            "system.disk",
            "system.disk_usage_percent{mount=\"/\"}",
            "system.*{",
            "*{a=\"b\"}",
        ] {
            assert!(!series_matches(not, &series), "{not}");
        }
    }

    #[test]
    fn a_stale_sample_fails_the_check() {
        let incident = samples::incident();
        let readings = [incident.anomalies[0].reading.clone()];
        let condition = Expr::parse("value > 90.0 && sigma > 3.0").unwrap();
        let at = |seconds| {
            let now = samples::OPENED.plus(Duration::from_secs(seconds));
            let max_age = Duration::from_secs(60);
            check("system.*", &readings, &condition, max_age, now, &Env::new()).status
        };
        assert_eq!(at(59), StepStatus::Success);
        assert_eq!(at(61), StepStatus::Failed);
    }
}
