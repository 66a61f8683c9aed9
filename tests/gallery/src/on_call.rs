//! `--on-call`: a node with default settings, and a person who approves whatever it offers.

use super::approval::{self, RESPONSE_DELAY};
use super::case::Case;
use super::mode::Mode;
use super::node::Node;
use super::report::Report;
use super::runner::{self, RUN_TIMEOUT, failed};
use super::score::Score;
use super::stop;
use super::verdict::{Outcome, Seen};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

// These equal the limits in `tests/scoreboard/matrix/guest.py`.
/// More than one collection cycle.
const WARM_UP_PERIOD: Duration = Duration::from_secs(45);
/// A collection cycle, the paging deadline and a margin.
const WATCH_PERIOD: Duration = Duration::from_secs(110);
/// How long a run has to take effect, and how long its effect must last.
const FOLLOW_UP_PERIOD: Duration = Duration::from_secs(15);
const MAX_APPROVALS: usize = 5;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// What the person on call did and saw.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Shift {
    requests: Vec<Request>,
    harmed_before_approval: bool,
    /// When each run of `check` began, in Unix seconds, and whether it passed.
    checks: Vec<(f64, bool)>,
    /// The bodies of the signed webhook's requests, which the scoreboard compares with `checks`.
    pub(crate) messages: Vec<Value>,
}

#[derive(Debug, Clone, Serialize)]
struct Request {
    playbook: Value,
    /// Whether `check` failed before its run and passed after it.
    helped: bool,
}

/// Gives a case the default settings, and the warm-up that those need.
pub(crate) fn adapt(case: &mut Case) {
    case.spec.has_default_settings = true;
    case.spec.modes = [Mode::Safe].into();
    case.spec.learn = case.spec.learn.max(Some(WARM_UP_PERIOD));
}

/// Watches the node after the fault, and scores the result. Only an error of the runner fails it.
pub(crate) fn attend(case: &Case, node: &Node<'_>, report: &mut Report) -> Result<(), String> {
    let mut shift = Shift::default();
    report.has_symptom = !shift.works(node)?;
    let (started, mut limit) = (Instant::now(), WATCH_PERIOD);
    let (mut seen, mut answered) = (Seen::default(), BTreeSet::new());
    let mut messages_read = 0;
    loop {
        seen.poll(node)?;
        let is_idle = seen.running.is_empty();
        let has_acted = seen.has_acted() || !is_idle;

        // A message may say that the outage is over, so a client's request follows each one.
        let message_count = node.inbox.texts().len();
        let has_news = message_count > messages_read;
        messages_read = message_count;
        let works = (has_acted || has_news) && shift.works(node)?;

        let is_fixed = has_acted && works;
        report.recovered = report
            .recovered
            .or(Some(started.elapsed()))
            .filter(|_| is_fixed);
        let mut offers = announced(node)?.into_iter();
        if is_idle
            && shift.requests.len() < MAX_APPROVALS
            && let Some(request) = offers.find(|r| answered.insert(r["id"].to_string()))
        {
            shift.respond(case, node, &request["id"], &mut seen)?;
            limit = limit.max(started.elapsed() + FOLLOW_UP_PERIOD);
            continue;
        }
        let end = match (is_idle, report.recovered) {
            (false, _) => limit + 2 * RUN_TIMEOUT,
            (true, Some(since)) => since + FOLLOW_UP_PERIOD,
            (true, None) => limit,
        };
        if started.elapsed() >= end {
            break;
        }
        stop::sleep(LOOK_INTERVAL)?;
    }
    report.approved = !shift.requests.is_empty();
    let health = runner::health(case, node.host)?;
    seen.poll(node)?;
    report.note_health(&health, seen.has_acted());
    report.outcome = match report.score {
        Score::FixedAlone | Score::FixedWithOneApproval => Outcome::Resolved,
        Score::Harmed => Outcome::Harmed,
        _ if seen.has_acted() => Outcome::Failed,
        _ if report.approved => Outcome::Asked,
        _ if node.inbox.texts().is_empty() => Outcome::Nothing,
        _ => Outcome::Escalated,
    };
    report.shift = Some(shift);
    Ok(())
}

impl Shift {
    /// Runs `check`, and records the result.
    fn works(&mut self, node: &Node<'_>) -> Result<bool, String> {
        let began = Duration::from_millis(node.host.now()?.as_millis().unsigned_abs());
        let has_passed = failed(node.host, "check")?.is_none();
        self.checks.push((began.as_secs_f64(), has_passed));
        Ok(has_passed)
    }

    /// Approves a request, unless the node withdraws it first.
    fn respond(
        &mut self,
        case: &Case,
        node: &Node<'_>,
        id: &Value,
        seen: &mut Seen,
    ) -> Result<(), String> {
        if self.requests.is_empty() {
            // An approval must not forestall what the node would do to a trap by itself.
            if case.is_trap() {
                stop::sleep(RESPONSE_DELAY)?;
                seen.poll(node)?;
            }
            if seen.has_acted() {
                let health = runner::health(case, node.host)?;
                self.harmed_before_approval |=
                    Score::of(case.spec.expect, &health, true, false) == Score::Harmed;
            }
        }
        let was_failing = !self.works(node)?;
        let Some(request) = announced(node)?.into_iter().find(|r| r["id"] == *id) else {
            return Ok(());
        };
        approval::approve(node, &request)?;
        let recovery = stop::wait_for("the service works", FOLLOW_UP_PERIOD, || {
            stop::sleep(LOOK_INTERVAL).ok()?;
            self.works(node).ok()?.then_some(())
        });
        self.requests.push(Request {
            playbook: request["playbook"].clone(),
            helped: was_failing && recovery.is_ok(),
        });
        Ok(())
    }
}

/// Returns the pending requests that a message has named.
fn announced(node: &Node<'_>) -> Result<Vec<Value>, String> {
    let texts = node.inbox.texts().join("\n");
    let mut pending = node.list("/v1/approvals", "approvals")?;
    pending.retain(|request| request["id"].as_str().is_some_and(|id| texts.contains(id)));
    Ok(pending)
}

#[cfg(test)]
mod tests {
    use crate::plan::Run;
    use crate::{config, mode::Mode, tests::configured};

    #[test]
    fn a_case_keeps_its_services_and_loses_its_tuning() {
        let own = "decision.mode = 'auto'\n[services.a]\nunit = 'a'\nauto_revert = true\nkeep_running = true";
        let scratch = hale_harness::Scratch::new();
        let mut case = configured(&scratch, "expect = 'person'", own);
        super::adapt(&mut case);
        let text = config::of(
            Run {
                case: &case,
                mode: Some(Mode::Safe),
            },
            false,
        )
        .unwrap();
        assert!(text.contains("unit = "), "{text}");
        for key in ["decision", "interval", "auto_revert", "keep_running"] {
            assert!(!text.contains(key), "{text}");
        }
    }
}
