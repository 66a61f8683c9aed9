//! Outside monitoring lags behind its service, so only what it has seen since a repair counts.

use hale_model::Timestamp;
use hale_model::diagnosis::Verdict;
use hale_model::signal::OutageAlert;
use hale_monitor::{Failure, FailureKind, Input, Monitors, Observation, Source};
use std::time::Duration;

fn at(second: i64) -> Timestamp {
    Timestamp::from_secs(1_000_000 + second)
}

fn seen(source: Source, fails: bool) -> Observation {
    let failure = fails.then(|| Failure::new(FailureKind::Other, "it fails"));
    Observation::new(source, "subject", failure)
}

fn own_check(fails: bool) -> Input {
    Input::Observed(seen(Source::Url, fails))
}

/// Plays 10 min with some inputs, and an alert that fires from a second on and resolves within 200 s.
/// Returns each verdict that differs from the one before, with its second.
fn verdicts(alert_at: Option<i64>, inputs: &[(i64, Input)]) -> Vec<String> {
    let (mut monitors, mut changes) = (Monitors::default(), vec![]);
    let mut last = "works";
    for second in 0..600 {
        for (_, input) in inputs.iter().filter(|(due, _)| *due == second) {
            monitors.take(at(second), "shop", input.clone());
        }
        if let Some(start) = alert_at.filter(|start| *start <= second) {
            let alert = OutageAlert {
                started_at: at(start),
                resolves_within: Duration::from_secs(200),
            };
            let observation = Observation {
                began_at: Some(alert.failed_since(at(second))),
                ..seen(Source::Alert, true)
            };
            monitors.take(at(second), "shop", Input::Observed(observation));
        }

        let verdict = match monitors.report(at(second), "shop").verdict(at(0)) {
            Verdict::Fails(_) => "fails",
            Verdict::Doubtful(_) => "doubt",
            _ => "works",
        };
        if std::mem::replace(&mut last, verdict) != verdict {
            changes.push(format!("{verdict} {second}"));
        }
    }
    changes
}

#[test]
fn an_alert_only_casts_doubt_after_a_repair_until_its_end_is_overdue() {
    for repair in [Input::Started, Input::Treated(at(50))] {
        assert_eq!(
            verdicts(Some(40), &[(50, repair)]),
            ["fails 40", "doubt 50", "fails 251"]
        );
    }
}

#[test]
fn an_alert_that_begins_just_after_a_start_may_be_about_the_process_before() {
    let start = [(50, Input::Started)];
    assert_eq!(verdicts(Some(70), &start), ["doubt 70", "fails 251"]);
    assert_eq!(verdicts(Some(90), &start), ["fails 90"]);
}

#[test]
fn a_check_that_has_seen_the_fault_end_outranks_the_alert_for_a_while() {
    let inputs = [
        (30, own_check(true)),
        (35, own_check(true)),
        (45, Input::Treated(at(45))),
        (50, own_check(false)),
    ];
    assert_eq!(
        verdicts(Some(40), &inputs),
        ["doubt 30", "fails 35", "works 50", "fails 251"]
    );
}

#[test]
fn a_check_that_has_only_seen_the_restart_confirms_no_fix() {
    let inputs = [
        (45, Input::Treated(at(45))),
        (46, own_check(true)),
        (47, own_check(true)),
        (50, own_check(false)),
    ];
    assert_eq!(
        verdicts(Some(40), &inputs),
        ["fails 40", "doubt 45", "fails 47", "doubt 50", "fails 251"]
    );
}

#[test]
fn a_scraped_probe_must_fail_twice_and_twice_again_after_a_repair() {
    let failure = |second| (second, Input::Observed(seen(Source::Scrape, true)));
    let mut inputs = Vec::from([10, 20, 30, 40].map(failure));
    inputs.push((25, Input::Treated(at(25))));
    inputs.push((50, Input::Observed(seen(Source::Scrape, false))));
    let expected = ["doubt 10", "fails 20", "doubt 25", "fails 40", "works 50"];
    assert_eq!(verdicts(None, &inputs), expected);
}
