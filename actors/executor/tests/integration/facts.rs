//! When probes and runs read the facts. `facts.host.uptime_seconds` shows it, because it changes.

use crate::world::*;
use hale_executor::actor::Message;
use hale_model::{EarlyStop, ExecutionReport, LogLine, OutcomeStatus, PlaybookName, Route};
use hale_playbooks::Playbook;
use serde_json::json;
use std::time::Duration;

const ECHO_UPTIME: &str = r#"type: command, argv: [echo, "${facts.host.uptime_seconds}"]"#;

fn parsed(sections: &str) -> Playbook {
    let text = format!(
        "metadata:\n  name: revive\n  version: \"1.0.0\"\n  idempotent: true\n  \
         description: {}\n{sections}",
        "The shop is down. ".repeat(5)
    );
    hale_playbooks::parse("revive.yaml", &text).unwrap()
}

async fn run(playbook: Playbook) -> ExecutionReport {
    let world = World::start(vec![playbook]).await;
    world.decide(&incident(1), Route::Execute, "revive").await;
    world.finished(1).await.remove(0).report
}

fn line<'a>(log: &'a [LogLine], name: &str) -> &'a LogLine {
    log.iter().find(|line| line.step == name).unwrap()
}

fn read(line: &LogLine) -> u64 {
    let uptime = &line.result["facts"]["host"]["uptime_seconds"];
    uptime.as_u64().unwrap()
}

fn echoed(line: &LogLine) -> u64 {
    let stdout = line.result["stdout"].as_str().unwrap();
    stdout.trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_and_rollback_see_the_recorded_facts_and_verification_sees_new_ones() {
    let report = run(parsed(&format!(
        "steps:
  - {{ name: first, {ECHO_UPTIME} }}
  - {{ name: pause, type: wait, duration: 1100ms }}
  - {{ name: second, {ECHO_UPTIME} }}
verification:
  - {{ name: is_later, type: condition, condition: facts.host.uptime_seconds > int(steps.first.stdout.trim()) }}
  - {{ name: fails, type: condition, condition: \"false\" }}
rollback:
  - {{ name: undo, {ECHO_UPTIME} }}
"
    )))
    .await;
    assert_eq!(report.outcome.status, OutcomeStatus::RolledBack);
    let recorded = read(line(&report.pre_check_log, "default:facts"));
    assert_eq!(echoed(line(&report.execution_log, "second")), recorded);
    assert_eq!(echoed(line(&report.rollback_log, "undo")), recorded);
    assert!(read(line(&report.verification_log, "is_later")) > recorded);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_that_waits_reads_the_facts_again_for_the_steps() {
    let report = run(parsed(&format!(
        "pre_execution_checks:
  - {{ name: before, {ECHO_UPTIME} }}
  - name: time_passed
    type: condition
    condition: facts.host.uptime_seconds > int(checks.before.stdout.trim())
    fail_action: wait
    max_wait: 20s
    retry_delay: 200ms
steps:
  - {{ name: act, {ECHO_UPTIME} }}
verification:
  - {{ name: done, type: condition, condition: \"true\" }}
no_rollback_reason: Nothing changes.
"
    )))
    .await;
    assert_eq!(report.outcome.status, OutcomeStatus::Success, "{report:?}");
    let latest = read(line(&report.pre_check_log, "time_passed"));
    assert!(latest > echoed(line(&report.pre_check_log, "before")));
    assert_eq!(echoed(line(&report.execution_log, "act")), latest);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_reports_the_facts_that_it_read() {
    let world = World::start(vec![parsed(
        "diagnose:
  - { name: booted, type: condition, condition: facts.host.uptime_seconds > 0 }
  - { name: skipped, type: condition, condition: \"true\", when: has(facts.unit) }
steps:
  - { name: act, type: command, argv: [\"true\"] }
verification:
  - { name: done, type: condition, condition: \"true\" }
no_rollback_reason: Nothing changes.
",
    )])
    .await;
    let names = vec![PlaybookName::new("revive").unwrap()];
    let never = EarlyStop::new(|_, _| false);
    let message = |reply| Message::Diagnose(Box::new(incident(1)), names, never, reply);
    let answer = world.actor.call(message, Some(Duration::from_secs(20)));
    let diagnosis = answer.await.unwrap().success_or(()).unwrap();
    let [finding] = diagnosis.found[0].1.as_slice() else {
        panic!("{diagnosis:?}");
    };
    assert_eq!(finding.found, Some(true));
    assert_eq!(
        json!(Vec::from_iter(finding.facts.keys())),
        json!(["host.uptime_seconds"])
    );
}
