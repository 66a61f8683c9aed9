//! Writes a playbook, and its tests, that runs an operator's script for the fault of an incident.
//!
//! `fault` selects the signals that identify the fault, and `verification` the checks that it has
//! ended. Anyone who can write to a log controls an incident's text, so all of it passes `text`.

mod fault;
mod recorded;
mod text;
mod verification;

use crate::finding::Finding;
use crate::node::{Node, quoted};
use crate::testing::Scaffold;
use crate::{Place, scripts};
use fault::Fault;
use hale_model::Incident;
use serde_json::{Value, json};

/// The longest part of a description that comes from the incident.
const MAX_DESCRIPTION_CHARS: usize = 600;

/// What a playbook is written from.
#[derive(Debug, Clone, Copy)]
pub struct Runbook<'a> {
    /// The playbook's name.
    pub name: &'a str,
    /// The incident.
    pub incident: &'a Incident,
    /// The text by which ranking matches the incident.
    pub description: &'a str,
    /// The signals of an incident that only the audit log has, as text.
    pub evidence: &'a [String],
    /// The script's path, relative to the playbook.
    pub script_path: &'a str,
    /// The script's text.
    pub script: &'a str,
}

/// Why no playbook can be written.
#[derive(Debug, thiserror::Error)]
pub enum RunbookError {
    /// The incident is a manual run, or is about Hale itself.
    #[error(
        "the incident has no check, unit, alert, metric or log line that a playbook could match"
    )]
    NoSignal,
    /// The result has a lint error.
    #[error("{}", .0.iter().find(|f| f.is_error()).map_or("", |f| &f.message))]
    Invalid(Vec<Finding>),
}

impl Runbook<'_> {
    /// Returns the playbook with its tests, and the conditions under which it applies, in words.
    ///
    /// # Errors
    /// If the incident has no usable signal, or the name or the script is not valid.
    pub fn write(&self) -> Result<(Scaffold, Vec<String>), RunbookError> {
        let fault = Fault::of(self.incident, self.evidence).ok_or(RunbookError::NoSignal)?;
        let playbook = self.playbook(&fault);
        scripts::embed(self.name, &playbook, |_| Ok(self.script.into()))
            .and_then(|whole| crate::parse(self.name, &whole))
            .map_err(RunbookError::Invalid)?;
        let tests = self.tests(&fault);
        let conditions = fault.probes().into_iter().map(|probe| probe.reason);
        Ok((Scaffold { playbook, tests }, conditions.collect()))
    }

    fn playbook(&self, fault: &Fault) -> String {
        let (name, script) = (quoted(self.name), quoted(self.script_path));
        let subject = fault.service.as_deref().unwrap_or("the host");
        let summary = format!("Run {} to repair {subject}.", self.script_path);
        let summary = quoted(text::start(&summary, crate::relations::MAX_SUMMARY_CHARS));
        let scope = match &fault.service {
            Some(service) => format!("services: [{}]\n  scope: service", quoted(service)),
            None => "scope: host".into(),
        };
        let (id, description) = (&self.incident.id, self.description(subject));
        let (signature, probes) = (indented(&fault.signature(), 4), probes(fault));
        let verification = verification::of(fault);
        format!(
            "\
# Written from {id}. The reference is docs/playbook-reference.md.
metadata:
  name: {name}
  version: \"1.0.0\"
  language: 2
  summary: {summary}
  # Incidents are matched against this text and the signature.
  description: >
{description}
  impact: change
  idempotent: false # every run needs approval; use `true` if the script is safe to run twice
  {scope}
  max_duration: 20m
  signature:
{signature}
# The playbook applies only if all of these hold.
diagnose:
{probes}
steps:
  - name: run_script
    type: script
    script: {script}
    timeout: 5m

verification:
{verification}
no_rollback_reason: Hale cannot undo what the script does.
"
        )
    }

    fn description(&self, subject: &str) -> String {
        let symptoms = format!("{} {}", self.description, self.evidence.join(". "));
        let symptoms = text::prose(&text::without_host(&symptoms, self.incident));
        let symptoms = text::start(&symptoms, MAX_DESCRIPTION_CHARS).trim_end_matches(['.', ' ']);
        text::folded(&format!(
            "{symptoms}. Runs the script that repairs this fault of {subject}, and checks that the symptom has ended."
        ))
    }

    fn tests(&self, fault: &Fault) -> String {
        let case = |name: &str, incident: &Value, expect: &str| {
            let incident = indented(incident, 6);
            format!("  - name: {name}\n    incident:\n{incident}    expect: {{ {expect} }}\n")
        };
        let mut sample = fault.sample();
        let other = json!({ "service": fault.service, "events": [], "anomalies": [] });
        let mut cases = vec![
            case(
                "runs for the fault",
                &sample,
                "outcome: runs, steps: [run_script]",
            ),
            case("declines without its symptoms", &other, "outcome: declines"),
        ];
        if let Some(service) = &fault.service {
            sample["service"] = format!("not-{service}").into();
            let expect = "outcome: declines, because: same_service";
            cases.push(case("declines for another service", &sample, expect));
        }
        format!(
            "# Run with `hale playbook test {}.yaml`.\ncases:\n{}",
            self.name,
            cases.join("\n")
        )
    }
}

/// Writes the probes. The operator has named the fix for this fault, so together they are decisive.
fn probes(fault: &Fault) -> String {
    let probes = fault.probes().into_iter().map(|probe| {
        let (name, condition, reason) = (probe.name, quoted(&probe.condition), quoted(&probe.reason));
        format!("  - name: {name}\n    reason: {reason}\n    type: condition\n    condition: {condition}\n")
    });
    Vec::from_iter(probes).concat() + "    weight: decisive\n"
}

fn indented(value: &Value, columns: usize) -> String {
    let yaml = Node::from_json(Place::START, value).to_yaml();
    Vec::from_iter(yaml.lines().map(|line| format!("{:columns$}{line}\n", ""))).concat()
}
