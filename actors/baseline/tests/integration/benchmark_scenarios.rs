//! Runs each synthetic monitoring scenario with 3 seeds.

mod stories;

use hale_baseline::replay::replay;
use hale_baseline::{LocalTime, Sensitivity};
use hale_model::{Severity, Timestamp};
use std::time::Duration;
use stories::{Alert, Story};

fn alerts(story: &Story) -> Vec<Alert> {
    let rows: Vec<(Timestamp, f64)> = story
        .rows
        .iter()
        .map(|(t, x)| (Timestamp::from_secs(*t), *x))
        .collect();
    let results = replay(
        rows,
        story.sample.clone(),
        Sensitivity::Medium,
        LocalTime::named(story.zone).unwrap(),
        Duration::from_secs(7 * 86_400),
    );
    assert_eq!(results.len(), story.rows.len(), "{}", story.name);
    assert!(
        results.iter().all(|r| (0.0..=1.0).contains(&r.score)),
        "{}: a score is outside 0..=1",
        story.name
    );
    let rows = story.rows.iter().zip(&results);
    rows.filter_map(|((t, _), row)| Some((*t, row.severity?)))
        .filter(|(_, severity)| *severity >= Severity::Warning)
        .collect()
}

#[test]
fn every_benchmark_scenario_raises_the_expected_alerts() {
    let mut failures = vec![];
    for seed in 1..=3 {
        for story in stories::all(seed) {
            let results = story.grade(&alerts(&story));
            failures.extend(
                results
                    .iter()
                    .map(|w| format!("{}, seed {seed}: {w}", story.name)),
            );
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
