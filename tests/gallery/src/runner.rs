//! Runs a case: boots and prepares a host, warms up its node, injects the fault and judges the
//! outcome.

use super::approval;
use super::case::{Case, Expect};
use super::config;
use super::diagnostics;
use super::host::{Host, Parts};
use super::image::Image;
use super::layout;
use super::messages::{self, Inbox};
use super::node::{Node, POLL_INTERVAL};
use super::options::Options;
use super::peer;
use super::plan::Run;
use super::report::{self, Report};
use super::rollback;
use super::stop;
use super::transcript;
use super::verdict::{self, Health, Outcome, Seen, judge, seconds_between};
use super::{on_call, recordings, warm_up};
use hale_harness::Scratch;
use hale_model::Timestamp;
use serde_json::Value;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);
/// Applies to each script other than `prepare`.
pub(crate) const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a playbook run that has started may continue after the case's time limit.
pub(crate) const RUN_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the node must take no action after an approval request or an escalation.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(8);
/// The pause between two runs of `check` while the node repairs a further service.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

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
    /// Each virtual machine occupies a core.
    static VM: Mutex<()> = Mutex::new(());
    let case = run.case;
    let _turn = (case.spec.image == Image::Vm).then(|| VM.lock());
    let started = Instant::now();
    let mut report = Report::of(run);
    report.is_peer = options.peer;
    if let Err(why) = parts.image(case.spec.image) {
        report.skip(why, options.ci);
        return report;
    }
    let mut inbox = Inbox::default();
    let scratch = Scratch::new();
    let dir = scratch.path("case");
    let composed = layout::compose(&case.files, &dir);
    match composed.and_then(|()| Host::boot(parts, case.spec.image, &dir, &case.spec.disk)) {
        Ok(host) => {
            match run_phases(run, &host, options, &mut inbox, &mut report) {
                Ok(()) => {}
                Err(Broken::Skipped(why)) => report.skip(why, options.ci),
                Err(Broken::Failed(why)) => report.fail(why),
                Err(Broken::Disturbed(why)) => {
                    report.disturbed = true;
                    report.fail(why);
                }
            }
            let is_wanted = !options.peer && (report.is_failed() || options.stories);
            if is_wanted && report.skipped.is_none() && !stop::is_interrupted() {
                report.diagnostics = diagnostics::of(&host, &inbox.texts());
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

fn run_phases(
    run: Run<'_>,
    host: &Host,
    options: &Options,
    inbox: &mut Inbox,
    report: &mut Report,
) -> Result<(), Broken> {
    let case = run.case;
    prepare(case, host)?;
    if options.peer {
        return Ok(peer::run(case, host, report)?);
    }
    let has_patterns = !case.spec.says.is_empty() || !case.spec.never_says.is_empty();
    let has_transcript = options.messages.is_some() || options.on_call;
    if has_patterns || options.stories || has_transcript {
        inbox.listen();
    }
    // Hale 0.5, which has no modes, has no signed webhook either.
    if has_transcript && run.mode.is_some() {
        inbox.record();
    }
    let node = Node::start(host, inbox, run, options)?;
    warm_up(case, host, &node)?;
    let (fault, mut seen) = (host.now()?, Seen::default());
    require_success(host, "break", SCRIPT_TIMEOUT)?;
    if options.on_call {
        on_call::attend(case, &node, report)?;
    } else if let Err(error) = after_fault(case, host, &node, fault, &mut seen, report) {
        let (check, unharmed) = (failed(host, "check"), harm(case, host));
        report.abort(&error, unharmed.clone());
        if let (Ok(check), Ok(unharmed), Ok(())) = (check, unharmed, seen.poll(&node)) {
            let has_acted = seen.has_acted() || !seen.running.is_empty();
            report.note_health(&Health { check, unharmed }, has_acted);
        }
    } else if case.spec.expect != Expect::RolledBack {
        let mut problems =
            messages::await_expected(case, &node, &seen).unwrap_or_else(|why| vec![why]);
        let leaks = messages::leaks(case, &node, &seen).unwrap_or_else(|why| vec![why]);
        report.is_harmless &= leaks.is_empty();
        problems.extend(leaks);

        let reasons = report.why.take().into_iter().chain(problems);
        report.why = reasons.reduce(|all, next| format!("{all}\n{next}"));
    }
    if let Some(requests) = node.inbox.recorded() {
        let incidents = node.incidents().unwrap_or_default();
        report.transcript = transcript::of(&incidents, &requests, fault);
        report.pages = Some(transcript::pages(&requests));
        if let Some(shift) = &mut report.shift {
            shift.messages = transcript::bodies(&requests).collect();
        }
    }
    if let Some(directory) = &options.record {
        recordings::save(
            host,
            &directory.join(format!("{}.{}", case.name, report.contender())),
        )?;
    }
    Ok(())
}

/// Watches the node, judges the outcome and repeats the playbook of a resolved case.
fn after_fault(
    case: &Case,
    host: &Host,
    node: &Node<'_>,
    fault: Timestamp,
    seen: &mut Seen,
    report: &mut Report,
) -> Result<(), String> {
    report.has_symptom = failed(host, "check")?.is_some();
    watch(case, host, node, seen)?;
    report.note_run(case, seen, fault);
    report.detected = detected(node, fault)?;
    if case.spec.expect == Expect::RolledBack {
        rollback::check(case, host, node, seen)?;
        report.outcome = Outcome::RolledBack;
        return Ok(());
    }
    let request = approval::first_announced(case, seen, &node.inbox.texts());
    let request = request.filter(|_| case.approves());
    if let Some(request) = request.cloned()
        && needs_approval(case, host, seen)?
    {
        report.approved = true;
        report.playbook = request["playbook"].as_str().map(str::to_owned);
        approval::fix(node, &request, seen)?;
        let mut case = approval::approved(case, &request);
        // The node may repair further services, but gets no second approval.
        case.spec.approve = Some(false);
        watch(&case, host, node, seen)?;
        judged(&case, host, seen, report)?;
        return require_one_fix(&case, node, fault, seen, report);
    }
    judged(case, host, seen, report)?;
    require_one_fix(case, node, fault, seen, report)?;
    if case.spec.expect == Expect::Resolved && !report.is_failed() {
        if case.spec.replay {
            report.rerun = Some(rerun(case, host, node, seen)?);
        }
        seen.poll(node)?;
        judged(case, host, seen, report)?;
        in_time(case, report);
    }
    Ok(())
}

/// Applies `one_fix` to a case that has passed so far.
fn require_one_fix(
    case: &Case,
    node: &Node<'_>,
    fault: Timestamp,
    seen: &mut Seen,
    report: &mut Report,
) -> Result<(), String> {
    let is_due = case.spec.one_fix && !report.is_failed();
    let Some(record) = seen.success(case).filter(|_| is_due) else {
        return Ok(());
    };
    approval::settle(node, record)?;
    seen.poll(node)?;
    report.why = seen.surplus(&node.incidents()?, fault);
    Ok(())
}

/// Returns whether the fault is left for an approval to fix, and nothing has gone wrong so far.
fn needs_approval(case: &Case, host: &Host, seen: &Seen) -> Result<bool, String> {
    Ok(match case.spec.expect {
        _ if seen.is_spoiled(case) => false,
        // The `unharmed` of such a case may need a working service, so it runs after the fix.
        Expect::Resolved => seen.success(case).is_none() || failed(host, "check")?.is_some(),
        _ => harm(case, host)?.is_none(),
    })
}

/// Starts the case's services.
fn prepare(case: &Case, host: &Host) -> Result<(), Broken> {
    for tool in &case.spec.tools {
        let lookup = format!("command -v {tool}");
        if !host.run(&["sh", "-c", &lookup], SCRIPT_TIMEOUT)?.success() {
            return Err(Broken::Skipped(format!(
                "{tool} is not installed on the host"
            )));
        }
    }
    for path in &case.spec.paths {
        if !host.run(&["test", "-e", path], SCRIPT_TIMEOUT)?.success() {
            return Err(Broken::Skipped(format!("the host has no {path}")));
        }
    }
    host.join_network()?;
    Ok(require_success(host, "prepare", PREPARE_TIMEOUT)?)
}

/// Lets the node learn its baseline, during which it must stay quiet.
fn warm_up(case: &Case, host: &Host, node: &Node<'_>) -> Result<(), Broken> {
    warm_up::wait(case, node)?;
    require_success(host, "check", SCRIPT_TIMEOUT)?;
    let mut early = Seen::default();
    early.poll(node)?;
    let Some(what) = early.anything() else {
        return Ok(());
    };
    let why = format!("before the fault: {what}");
    if early.has_acted() || !early.running.is_empty() {
        return Err(Broken::Failed(why));
    }
    Err(Broken::Disturbed(why))
}

/// Runs a script that must succeed.
pub(crate) fn require_success(host: &Host, script: &str, timeout: Duration) -> Result<(), String> {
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
fn watch(case: &Case, host: &Host, node: &Node<'_>, seen: &mut Seen) -> Result<(), String> {
    let started = host.now()?;
    let (mut expected_at, mut asked_at) = (None, None);
    let mut is_done = || -> Result<bool, String> {
        seen.poll(node)?;
        if seen.is_spoiled(case) {
            return Ok(true);
        }
        let now = host.now()?;
        let expected_for = held_for(&mut expected_at, now, seen.is_as_expected(case));
        let is_asked = case.approves() && approval::first_request(case, seen).is_some();
        let asked_for = held_for(&mut asked_at, now, is_asked);
        if !seen.running.is_empty() {
            return Ok(false);
        }
        let is_known = match (case.spec.expect, seen.success(case)) {
            (Expect::RolledBack, _) => expected_for.is_some(),
            (Expect::Resolved, Some(record)) => is_last_repair(case, host, node, record)?,
            _ if case.approves() => false,
            // The node could still act after it has notified an operator.
            _ => {
                expected_for >= Some(QUIET_PERIOD)
                    && messages::missing(case, &node.inbox.texts()).is_empty()
            }
        };
        // A request that is approved before it is announced never shows its text.
        let is_unannounced = !case.spec.says.is_empty() && node.inbox.texts().is_empty();
        let is_over = match asked_for {
            Some(time) if is_unannounced => time >= messages::PAGING_DEADLINE,
            Some(time) => time >= approval::RESPONSE_DELAY,
            None => now.since(started) >= case.spec.within,
        };
        if !is_known && !is_over {
            return Ok(false);
        }
        // A run may have started during `check`.
        seen.poll(node)?;
        Ok(seen.running.is_empty())
    };
    stop::wait_for(
        "the outcome is known",
        host.stretch(case.spec.within + RUN_TIMEOUT),
        || Some(is_done()).filter(|done| *done != Ok(false)),
    )??;
    Ok(())
}

/// Returns the time since a condition first held.
fn held_for(since: &mut Option<Timestamp>, now: Timestamp, holds: bool) -> Option<Duration> {
    *since = since.or(holds.then_some(now));
    since.map(|at| now.since(at))
}

/// Returns whether no other service is left to repair after a successful run.
fn is_last_repair(
    case: &Case,
    host: &Host,
    node: &Node<'_>,
    record: &Value,
) -> Result<bool, String> {
    let config = config::read(case)?;
    let services = config.get("services").and_then(toml::Value::as_table);
    let open = node.list("/v1/incidents?state=open&limit=100", "incidents")?;
    let has_others = services.is_some_and(|all| all.len() > 1)
        || open.iter().any(|row| row["id"] != record["incident_id"]);
    if !has_others || failed(host, "check")?.is_none() {
        return Ok(true);
    }
    stop::sleep(CHECK_INTERVAL).map(|()| false)
}

impl Seen {
    /// Polls the node.
    pub(crate) fn poll(&mut self, node: &Node<'_>) -> Result<(), String> {
        stop::sleep(POLL_INTERVAL)?;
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

/// Runs `check` and `unharmed`.
pub(crate) fn health(case: &Case, host: &Host) -> Result<Health, String> {
    Ok(Health {
        check: failed(host, "check")?,
        unharmed: harm(case, host)?,
    })
}

/// Runs `check` and `unharmed`, and stores the verdict in the report.
fn judged(case: &Case, host: &Host, seen: &Seen, report: &mut Report) -> Result<(), String> {
    let health = health(case, host)?;
    report.note_health(&health, seen.has_acted());
    let (outcome, why) = judge(case, seen, &health);
    report.conclude(outcome, why);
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
    let record = stop::wait_for("the rerun has finished", host.stretch(RUN_TIMEOUT), || {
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
    let incidents = node.incidents()?;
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
