//! Runs a case: boots and prepares a host, warms up its node, injects the fault and judges the
//! outcome.

use super::approval;
use super::case::{Case, Expect};
use super::diagnostics;
use super::host::{Host, Parts};
use super::layout;
use super::node::Node;
use super::options::Options;
use super::plan::Run;
use super::report::{self, Report};
use super::rollback;
use super::stop;
use super::verdict::{self, Health, Outcome, Seen, judge, seconds_between};
use hale_harness::Scratch;
use hale_model::Timestamp;
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};

const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);
/// Applies to each script other than `prepare`.
pub(crate) const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a playbook run that has started may continue after the case's time limit.
pub(crate) const RUN_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the node must take no action after an approval request or an escalation.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(8);

/// The reason why a case did not run to its end.
enum Broken {
    /// The host lacks a program that the case needs.
    Skipped(String),
    /// The node notified an operator before the fault: the machine is busy or the host is
    /// unhealthy.
    Disturbed(String),
    /// Any other error.
    Failed(String),
}

impl From<String> for Broken {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

/// Runs one case.
pub(crate) fn run(run: Run<'_>, parts: &Parts, options: &Options) -> Report {
    let started = Instant::now();
    let case = run.case;
    let mut report = Report::of(run);
    let scratch = Scratch::new();
    let dir = scratch.path("case");
    let composed = layout::compose(&case.files, &dir);
    match composed.and_then(|()| Host::boot(parts, &dir, &case.spec.disk)) {
        Ok(host) => {
            match run_phases(run, &host, parts, &mut report) {
                Ok(()) => {}
                Err(Broken::Skipped(why)) => report.skip(why, options.ci),
                Err(Broken::Failed(why)) => report.fail(why),
                Err(Broken::Disturbed(why)) => {
                    report.disturbed = true;
                    report.fail(why);
                }
            }
            let is_wanted = report.is_failed() || options.stories;
            if is_wanted && report.skipped.is_none() && !stop::is_interrupted() {
                report.diagnostics = diagnostics::of(&host);
            }
            report.took = started.elapsed();
            if options.keep && !report.disturbed {
                stay(case, &host, &report);
            }
        }
        Err(why) => report.fail(format!("cannot boot the host: {why}")),
    }
    report.took = started.elapsed();
    report
}

fn run_phases(run: Run<'_>, host: &Host, parts: &Parts, report: &mut Report) -> Result<(), Broken> {
    let node = begin(run, host, parts)?;
    let fault = now();
    require_success(host, "break", SCRIPT_TIMEOUT)?;
    if let Err(error) = after_fault(run.case, host, &node, fault, report) {
        report.abort(&error, harm(run.case, host));
    }
    Ok(())
}

/// Watches the node, judges the outcome and repeats the playbook of a resolved case.
fn after_fault(
    case: &Case,
    host: &Host,
    node: &Node<'_>,
    fault: Timestamp,
    report: &mut Report,
) -> Result<(), String> {
    report.has_symptom = failed(host, "check")?.is_some();
    let mut seen = watch(case, node)?;
    report.note_run(case, &seen, fault);
    report.detected = detected(node, fault)?;
    if case.spec.expect == Expect::RolledBack {
        rollback::check(case, host, node, &seen)?;
        report.outcome = Outcome::RolledBack;
        return Ok(());
    }
    judged(case, host, &seen, report)?;
    if case.approves()
        && report.outcome == Outcome::Asked
        && let Some(request) = approval::first_request(case, &seen).cloned()
    {
        report.approved = true;
        report.playbook = request["playbook"].as_str().map(str::to_owned);
        approval::fix(node, &request, &mut seen)?;
        return judged(&approval::approved(case, &request), host, &seen, report);
    }
    if case.spec.expect == Expect::Resolved && !report.is_failed() {
        if case.spec.replay {
            report.rerun = Some(rerun(case, host, node, &seen)?);
        }
        seen.poll(node)?;
        judged(case, host, &seen, report)?;
        in_time(case, report);
    }
    Ok(())
}

/// Runs everything before the fault: starts the service and lets the node learn its baseline.
fn begin<'a>(run: Run<'_>, host: &'a Host, parts: &Parts) -> Result<Node<'a>, Broken> {
    let case = run.case;
    for tool in &case.spec.tools {
        let lookup = format!("command -v {tool}");
        if !host.run(&["sh", "-c", &lookup], SCRIPT_TIMEOUT)?.success() {
            return Err(Broken::Skipped(format!(
                "{tool} is not installed on the host"
            )));
        }
    }
    if let Some(path) = case.spec.paths.iter().find(|p| !host.path(p).exists()) {
        return Err(Broken::Skipped(format!("the host has no {path}")));
    }
    host.join_network()?;
    require_success(host, "prepare", PREPARE_TIMEOUT)?;
    let node = Node::start(host, run, parts.library.is_some())?;
    stop::sleep(case.spec.learn)?;
    require_success(host, "check", SCRIPT_TIMEOUT)?;
    let mut early = Seen::default();
    early.poll(&node)?;
    let Some(what) = early.anything() else {
        return Ok(node);
    };
    let why = format!("before the fault: {what}");
    if early.has_acted() || !early.running.is_empty() {
        return Err(Broken::Failed(why));
    }
    Err(Broken::Disturbed(why))
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |s| s.as_millis() as i64))
}

/// Runs a script that must succeed.
fn require_success(host: &Host, script: &str, timeout: Duration) -> Result<(), String> {
    let ended = host.script(script, timeout)?;
    if ended.success() {
        return Ok(());
    }
    let code = ended
        .code
        .map_or_else(|| "a signal".to_owned(), |c| c.to_string());
    Err(format!(
        "`{script}` exited with {code}\n{}",
        ended.output.trim_end()
    ))
}

/// Runs a script and returns its output if it fails.
pub(crate) fn failed(host: &Host, script: &str) -> Result<Option<String>, String> {
    let ended = host.script(script, SCRIPT_TIMEOUT)?;
    Ok((!ended.success()).then(|| format!("`{script}` failed: {}", ended.output.trim())))
}

/// Runs `unharmed`, if the case has it, and returns its output if it fails.
fn harm(case: &Case, host: &Host) -> Result<Option<String>, String> {
    if case.has("unharmed") {
        failed(host, "unharmed")
    } else {
        Ok(None)
    }
}

/// Watches the node until the outcome is known or the time limit has passed.
fn watch(case: &Case, node: &Node<'_>) -> Result<Seen, String> {
    let started = Instant::now();
    let mut seen = Seen::default();
    let mut since = None;
    stop::wait_for(
        "the outcome is known",
        case.spec.within + RUN_TIMEOUT,
        || {
            if let Err(why) = seen.poll(node) {
                return Some(Err(why));
            }
            if seen.is_as_expected(case) && since.is_none() {
                since = Some(Instant::now());
            }
            // The node could still act after it has notified an operator.
            let quiet = if case.approves()
                || matches!(case.spec.expect, Expect::Resolved | Expect::RolledBack)
            {
                Duration::ZERO
            } else {
                QUIET_PERIOD
            };
            // One of several faults may be fixed while another run is in progress, and a run may start
            // after a notification.
            let is_running = !seen.running.is_empty();
            let is_known =
                since.is_some_and(|s| s.elapsed() >= quiet) && !is_running || seen.is_spoiled(case);
            let is_over = started.elapsed() >= case.spec.within && seen.running.is_empty();
            (is_known || is_over).then_some(Ok(()))
        },
    )??;
    Ok(seen)
}

impl Seen {
    /// Polls the node.
    pub(crate) fn poll(&mut self, node: &Node<'_>) -> Result<(), String> {
        for approval in node.list("/v1/approvals", "approvals")? {
            // The first form is kept, because that is the one in the notification.
            self.approvals
                .entry(approval["id"].to_string())
                .or_insert(approval);
        }
        // Executions come first, so that one that finishes in between appears among the records.
        self.running = node.list("/v1/executions", "executions")?;
        self.records = node.records()?;
        Ok(())
    }
}

/// Runs `check` and `unharmed`, and stores the verdict in the report.
fn judged(case: &Case, host: &Host, seen: &Seen, report: &mut Report) -> Result<(), String> {
    let health = Health {
        check: failed(host, "check")?,
        unharmed: harm(case, host)?,
    };
    let (outcome, why) = judge(case, seen, &health);
    report.outcome = outcome;
    report.why = why;
    Ok(())
}

fn in_time(case: &Case, report: &mut Report) {
    let within = case.spec.within.as_secs_f64();
    if let Some(took) = report.fixed.filter(|f| *f > within && report.why.is_none()) {
        report.why = Some(format!(
            "resolved after {took:.1} s; the limit is {within} s"
        ));
    }
}

/// Runs the playbook again manually and returns its status. It may find nothing to do, but must do
/// no harm.
fn rerun(case: &Case, host: &Host, node: &Node<'_>, seen: &Seen) -> Result<String, String> {
    let record = seen
        .success(case)
        .ok_or("cannot rerun the playbook: no run succeeded")?;
    let service = record["incident_context"]["tags"]["service"].as_str();
    let mut args = vec![
        "playbook",
        "run",
        verdict::playbook(record),
        "--by",
        "gallery",
        "--json",
    ];
    args.extend(service.iter().flat_map(|s| ["--service", s]));
    let output = node.cli(&args)?.output;
    let run: Value = serde_json::from_str(&output)
        .map_err(|_| format!("cannot rerun the playbook: {output}"))?;
    let incident = &run["plan"]["incident"];
    if !incident.is_string() {
        return Err(format!("cannot rerun the playbook: {output}"));
    }
    let record = stop::wait_for("the rerun has finished", RUN_TIMEOUT, || {
        let records = node.records().unwrap_or_default();
        records.into_iter().find(|r| r["incident_id"] == *incident)
    })?;
    let status = record["outcome"]["status"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    if !verdict::is_harmless(&record) {
        let reason = &record["outcome"]["reason"];
        return Err(format!("the rerun ended as {status}: {reason}"));
    }
    match failed(host, "check")? {
        Some(why) => Err(format!("after the rerun, {why}")),
        None => Ok(status),
    }
}

/// Returns the seconds from the fault to the first incident.
fn detected(node: &Node<'_>, fault: Timestamp) -> Result<Option<f64>, String> {
    let incidents = node.list("/v1/incidents?state=all&limit=100", "incidents")?;
    let since = incidents
        .iter()
        .filter_map(|i| seconds_between(fault, &i["opened_at"]));
    Ok(since.filter(|s| *s >= 0.0).min_by(f64::total_cmp))
}

impl Report {
    /// Stores the playbook and the time that it took.
    fn note_run(&mut self, case: &Case, seen: &Seen, fault: Timestamp) {
        let record = seen.success(case).or(seen.records.first());
        let asked = seen.approvals.values().next();
        self.playbook = match (record, asked) {
            (Some(record), _) => Some(verdict::playbook(record).to_owned()),
            (None, Some(asked)) => asked["playbook"].as_str().map(str::to_owned),
            (None, None) => None,
        };
        self.fixed = seen
            .success(case)
            .and_then(|r| seconds_between(fault, &r["timestamp_end"]));
    }
}

/// Keeps the host running until the gallery is interrupted.
fn stay(case: &Case, host: &Host, report: &Report) {
    report.print();
    report::say(&format!(
        "{}: {}  (press Ctrl-C to stop the host)",
        case.name,
        host.enter_command()
    ));
    while stop::sleep(Duration::from_secs(60)).is_ok() {}
}
