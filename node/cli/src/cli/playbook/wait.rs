//! `hale playbook run --wait`: follows a run to its end.
//!
//! The host's events show the steps as they finish. The audit record completes them, and has the
//! result even if the host is lost. Errors of the output are ignored, so that a closed pipe cannot
//! turn a failed run into exit code 0.

use crate::cli::client::part;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Client, Exit};
use hale_api::{EntryView, Progress, RunRequest, RunView};
use hale_model::record::Record;
use hale_model::{
    ExecutionId, IncidentId, Outcome, OutcomeStatus, Stage, StepStatus, TimelineEvent, Timestamp,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a host may report nothing about the run. It covers a restart of the node.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
const EXIT_UNKNOWN: u8 = 3;
const EXIT_REFUSED: u8 = 4;
/// The number of lines of a program's output that are shown without `--verbose`.
const MAX_OUTPUT_LINES: usize = 10;
const PHASES: [(Stage, &str); 4] = [
    (Stage::Checked, "pre_check"),
    (Stage::Acted, "step"),
    (Stage::Verified, "verification"),
    (Stage::Undone, "rollback"),
];

/// A finished check or step.
#[derive(Serialize)]
struct Finished {
    phase: &'static str,
    name: String,
    status: StepStatus,
    message: String,
    /// Null unless the caller may read the audit log.
    result: Value,
}

impl Finished {
    fn of(event: &TimelineEvent) -> Option<Self> {
        Some(Self {
            phase: PHASES.iter().find(|(stage, _)| *stage == event.stage)?.1,
            name: event.detail["step"].as_str()?.to_owned(),
            status: event.step_status()?,
            message: event
                .text
                .splitn(3, ": ")
                .nth(2)
                .unwrap_or_default()
                .to_owned(),
            result: Value::Null,
        })
    }
}

/// What is known about a run so far.
pub(super) struct Follower<'a> {
    client: &'a Client,
    out: &'a Out,
    /// A node numbers its events from 1 again after a restart.
    seen: BTreeSet<(u64, Timestamp)>,
    log: Vec<Finished>,
    /// Whether another approval request, with another execution, has replaced the first.
    is_renewed: bool,
    execution: Option<ExecutionId>,
    outcome: Option<Outcome>,
}

impl<'a> Follower<'a> {
    /// Prepares for a run that is about to be requested, and skips its incident's earlier events.
    pub(super) async fn before(
        request: &RunRequest,
        client: &'a Client,
        out: &'a Out,
    ) -> Result<Self, CliError> {
        let mut seen = BTreeSet::new();
        if let Some(incident) = &request.incident {
            let host = client
                .host(request.host.as_ref().map(ToString::to_string))
                .await?;
            // The request for the run reports what is wrong with the host or the incident.
            let earlier = progress(client, &host, incident).await.unwrap_or_default();
            seen.extend(earlier.events.iter().map(|event| (event.seq, event.at)));
        }
        Ok(Self {
            client,
            out,
            seen,
            log: vec![],
            is_renewed: false,
            execution: None,
            outcome: None,
        })
    }

    pub(super) async fn follow(mut self, run: &RunView) -> Exit {
        let (plan, mut heard_at) = (&run.plan, Instant::now());
        if run.approval.is_some() {
            self.out.note(&format!("waiting until {}", run.next));
        }
        let error = loop {
            let polled = progress(self.client, plan.host.as_str(), &plan.incident).await;
            let is_busy = polled.as_ref().is_ok_and(|progress| progress.is_busy);
            for event in polled.iter().flat_map(|progress| &progress.events) {
                if self.outcome.is_none() && self.seen.insert((event.seq, event.at)) {
                    self.on_event(event, run);
                }
            }
            if is_busy && self.outcome.is_none() {
                heard_at = Instant::now();
            } else if let Some(record) = self.record(run).await {
                self.on_record(record);
            }
            if self.outcome.is_some() || heard_at.elapsed() >= SILENCE_TIMEOUT {
                break polled.err();
            }
            sleep(POLL_INTERVAL).await;
        };
        Ok(ExitCode::from(self.conclude(run, error)))
    }

    fn on_event(&mut self, event: &TimelineEvent, run: &RunView) {
        let detail = &event.detail;
        let is_its_playbook = detail["playbook"] == run.plan.playbook.as_str();
        let is_other_request = run
            .approval
            .as_ref()
            .is_some_and(|id| detail["approval"] != id.as_str());
        let is_its_run = detail["execution"] == run.plan.execution.as_str()
            || self.is_renewed && is_its_playbook;
        match event.stage {
            Stage::Asked if is_its_playbook && is_other_request => {
                self.is_renewed = true;
                self.out
                    .note(&format!("the plan has changed; {}", event.text));
            }
            // An event with a status only repeats the outcome.
            Stage::Answered if run.approval.is_some() && detail["status"].is_null() => {
                self.out
                    .fact("approval", &self.out.paint(Style::Plain, &event.text))
                    .ok();
            }
            Stage::Recorded if is_its_run => {
                self.execution = ExecutionId::deserialize(&detail["execution"]).ok();
                self.outcome = Outcome::deserialize(&detail["outcome"]).ok();
            }
            _ => {
                let step = Finished::of(event).inspect(|step| self.print_step(step));
                self.log.extend(step);
            }
        }
    }

    /// Returns the run's audit record, if it exists and the caller may read it.
    async fn record(&self, run: &RunView) -> Option<Record> {
        let incident = &run.plan.incident;
        let path = format!("/v1/audit/entries?kind=record&limit=20&incident={incident}");
        let entries: Vec<EntryView> = self.client.list(&path, "entries").await.ok()?;
        let id = self.execution.as_ref().unwrap_or(&run.plan.execution);
        let entry = entries
            .iter()
            .find(|e| e.body["execution_id"] == id.as_str())?;
        Record::deserialize(&entry.body).ok()
    }

    fn on_record(&mut self, record: Record) {
        let logs = [
            record.pre_check_log,
            record.execution_log,
            record.verification_log,
            record.rollback_log,
        ];
        for ((_, phase), lines) in PHASES.into_iter().zip(logs) {
            for line in lines {
                let step = Finished {
                    phase,
                    name: line.step,
                    status: line.status,
                    message: line.message,
                    result: line.result,
                };
                match self
                    .log
                    .iter()
                    .rposition(|s| s.phase == phase && s.name == step.name)
                {
                    Some(index) => self.log[index] = step,
                    None => {
                        self.print_step(&step);
                        self.log.push(step);
                    }
                }
            }
        }
        (self.execution, self.outcome) = (record.execution_id, Some(record.outcome));
    }

    fn print_step(&self, step: &Finished) {
        let out = self.out;
        let (style, status) = match step.status {
            StepStatus::Skipped if !out.verbose && step.phase != "step" => return,
            StepStatus::Skipped => (Style::Dim, "skipped"),
            StepStatus::Success => (Style::Good, "ok"),
            StepStatus::Warned => (Style::Warn, "warning"),
            StepStatus::Failed => (Style::Bad, "failed"),
            StepStatus::TimedOut => (Style::Bad, "timed out"),
            StepStatus::Interrupted => (Style::Bad, "stopped"),
        };
        let mut text = format!("{} {}", step.phase.replace('_', "-"), step.name);
        let is_notable = out.verbose || step.phase == "step" || step.status != StepStatus::Success;
        if is_notable && !step.message.is_empty() {
            text += &format!(": {}", out.readable(&step.message));
        }
        out.wrapped(
            &out.paint(style, &format!("  {status:<10}  ")),
            &out.paint(Style::Plain, &text),
        )
        .ok();
    }

    /// Prints the end of what the programs of the steps wrote.
    fn print_output(&self) {
        let out = self.out;
        for step in self
            .log
            .iter()
            .filter(|s| matches!(s.phase, "step" | "rollback"))
        {
            let streams = ["stdout", "stderr"].map(|stream| {
                step.result[format!("{stream}_end")]
                    .as_str()
                    .or(step.result[stream].as_str())
            });
            let lines = Vec::from_iter(streams.into_iter().flatten().flat_map(str::lines));
            for line in &lines[lines.len().saturating_sub(out.limit(MAX_OUTPUT_LINES))..] {
                out.fact(
                    "output",
                    &out.paint(Style::Plain, &format!("{}: {line}", step.name)),
                )
                .ok();
            }
        }
    }

    /// Prints the result and returns the exit code. `error` is that of the last request to the host.
    fn conclude(&self, run: &RunView, error: Option<CliError>) -> u8 {
        let (out, plan) = (self.out, &run.plan);
        let never_started = run.approval.is_some() && self.log.is_empty();
        let (code, text) = match (&self.outcome, error) {
            (Some(outcome), _) => {
                let (code, word) = verdict(outcome.status, never_started);
                (code, format!("{word}: {}", out.readable(&outcome.reason)))
            }
            (None, None) if never_started => (
                EXIT_REFUSED,
                "Not run: the approval request was withdrawn".into(),
            ),
            (None, error) => {
                let why = error.map_or("it has recorded no outcome".into(), |e| e.to_string());
                (
                    EXIT_UNKNOWN,
                    format!("The result on {} is unknown: {why}", plan.host),
                )
            }
        };
        let mut value = json!(run);
        value["next"] = format!("hale audit tail --incident {}", plan.incident).into();
        value["execution"] = json!(
            self.execution
                .as_ref()
                .filter(|_| !never_started)
                .or(run.execution.as_ref())
        );
        (value["log"], value["outcome"]) = (json!(self.log), json!(self.outcome));
        out.value(&value).ok();
        self.print_output();
        let style = if code == 0 { Style::Good } else { Style::Bad };
        match self.outcome {
            Some(_) => drop(out.wrapped("", &out.paint(style, &text))),
            None => out.warn(&text),
        }
        if code != 0 {
            out.hint(&format!(
                "Next: {}",
                value["next"].as_str().unwrap_or_default()
            ))
            .ok();
        }
        code
    }
}

async fn progress(
    client: &Client,
    host: &str,
    incident: &IncidentId,
) -> Result<Progress, CliError> {
    let path = format!("/v1/hosts/{}/incidents/{incident}/progress", part(host));
    client.get(&path).await
}

/// Returns the exit code and the heading for an outcome.
fn verdict(status: OutcomeStatus, never_started: bool) -> (u8, &'static str) {
    match status {
        OutcomeStatus::Success => (0, "Succeeded"),
        OutcomeStatus::SelfResolved => (0, "Not needed"),
        OutcomeStatus::Denied | OutcomeStatus::Expired | OutcomeStatus::WouldHaveRun => {
            (EXIT_REFUSED, "Not run")
        }
        OutcomeStatus::Escalated if never_started => (EXIT_REFUSED, "Not run"),
        OutcomeStatus::Aborted => (1, "Aborted"),
        OutcomeStatus::RolledBack => (1, "Rolled back"),
        OutcomeStatus::Abandoned => (1, "Abandoned"),
        OutcomeStatus::Failed | OutcomeStatus::Escalated => (1, "Failed"),
    }
}
