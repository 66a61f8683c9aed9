//! Builds what an approver is shown, with the templates of each step resolved.

use crate::actions::targets::Rules;
use crate::env;
use crate::plan::cut;
use crate::run::Setup;
use hale_model::review::{Review, ReviewStep};
use hale_model::targets::{RuleKind, Targets};
use hale_model::{Analysis, Anomaly, Digest, Incident, redact};
use hale_playbooks::flow;
use hale_playbooks::language::{Action, Step};
use hale_playbooks::steps::Subject;
use hale_playbooks::steps::service::{Control, unit_of};
use hale_playbooks::{Env, Expr, Playbook, Template};
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The maximum number of anomalies, of events and of top consumers.
const MAX_EVIDENCE_OF_A_KIND: usize = 5;
/// The longest line of evidence, in bytes.
const MAX_LINE_BYTES: usize = 400;
/// The longest description of a typed step whose values come from checks, in bytes.
const MAX_STEP_BYTES: usize = 4096;

/// Returns the review of a plan with targets. `env` holds the results of the checks, and `failure`
/// is the check that would end a run now.
pub(crate) fn of(setup: &Setup, env: &Env, failure: Option<String>) -> Review {
    let (intent, playbook) = (&setup.intent, &setup.playbook);
    let targets = intent.plan.targets.clone().unwrap_or_default();
    let resolved = |steps: &[Step]| {
        let shown = steps
            .iter()
            .filter_map(|step| shown(playbook, step, env, &targets));
        shown.collect()
    };
    Review {
        title: line(&intent.incident.title),
        severity: Some(intent.incident.severity),
        service: intent.plan.service.clone(),
        evidence: evidence(&intent.incident),
        analysis: Analysis::of(&intent.incident, intent.decision.as_ref()),
        summary: playbook.summary.as_deref().map(line),
        impact: playbook.impact.as_str().to_owned(),
        params: intent.plan.params.clone(),
        steps: resolved(&playbook.steps),
        targets: target_lines(playbook, &targets),
        failing_check: failure.as_deref().map(line),
        verification: playbook
            .verification
            .iter()
            .map(|step| shortened(step, env))
            .collect(),
        rollback: resolved(&playbook.rollback),
        no_rollback_reason: playbook.no_rollback_reason.clone(),
        requested_by: intent.actor.as_ref().map(|actor| actor.name.clone()),
        proposal: intent.plan.proposed.as_ref().map(|p| p.reason.clone()),
        ..Review::default()
    }
}

/// Returns whether a step's `when` is known to be false before anything has changed.
pub(crate) fn is_skipped(playbook: &Playbook, step: &Step, env: &Env) -> bool {
    let is_false = |when: &Expr| {
        when.holds(env) == Ok(false) && !flow::awaits_a_change(playbook, when.paths())
    };
    step.when.as_ref().is_some_and(is_false)
}

/// Returns a step as the approver sees it, or `None` if it neither applies nor has targets.
fn shown(playbook: &Playbook, step: &Step, env: &Env, targets: &Targets) -> Option<ReviewStep> {
    let is_bound = |name: &String| targets.contains_key(name);
    let mut shown = shortened(step, env);
    if matches!(step.action, Action::Undo(_)) {
        return step.undoes.iter().all(is_bound).then_some(shown);
    }
    if is_bound(&step.name) {
        return Some(shown);
    }
    if step.may_change() {
        shown.does = format!(
            "{}, on targets that are not known yet; Hale asks again once they are",
            step.action.kind()
        );
    }
    (!is_skipped(playbook, step, env)).then_some(shown)
}

/// Limits the long lists and file contents that checks can put into a step. A command stays whole.
fn shortened(step: &Step, env: &Env) -> ReviewStep {
    let mut shown = resolve(step, env);
    let mut paths = step.action.paths().into_iter();
    if !paths.any(|(_, access)| access == flow::Access::Argument)
        && flow::of_result(step, None)
            .iter()
            .any(|read| flow::is_measured(read))
    {
        shown.does = cut(&shown.does, MAX_STEP_BYTES);
    }
    shown
}

fn target_lines(playbook: &Playbook, targets: &Targets) -> Vec<String> {
    let mut lines = vec![];
    for (name, step) in flow::changes(playbook).filter_map(|s| targets.get_key_value(&s.name)) {
        let rule = step
            .rules
            .values()
            .map(|rule| rule.limit)
            .max()
            .map(|limit| match limit {
                1 => format!("{name} measures a value again when it runs"),
                _ => format!("{name} selects again when it runs, and takes at most {limit} items"),
            });
        for line in step.lines().into_iter().chain(rule) {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
    }
    lines
}

fn line(text: &str) -> String {
    cut(&redact::text(text), MAX_LINE_BYTES)
}

fn evidence(incident: &Incident) -> Vec<String> {
    let rounded = |value: f64| (value * 100.0).round() / 100.0;
    let anomaly = |Anomaly { reading, .. }: &Anomaly| {
        let (value, expected) = (rounded(reading.value), rounded(reading.baseline.expected));
        format!("{} is {value}; expected {expected}", reading.series)
    };
    let anomalies = incident.anomalies.iter().map(anomaly);
    let events = incident
        .events
        .iter()
        .map(|e| format!("{} × {}", e.count, e.message));
    let consumers = incident.top_consumers.iter().map(|c| c.text.clone());
    let traces = incident.traces.iter().map(ToString::to_string);
    traces
        .chain(anomalies.take(MAX_EVIDENCE_OF_A_KIND))
        .chain(events.take(MAX_EVIDENCE_OF_A_KIND))
        .chain(consumers.take(MAX_EVIDENCE_OF_A_KIND))
        .map(|text| line(&text))
        .collect()
}

/// Renders a step's templates with secrets masked.
pub(crate) fn resolve(step: &Step, env: &Env) -> ReviewStep {
    let env = with_masked_secrets(step, env);
    let rendered = step
        .action
        .templates()
        .into_iter()
        .map(|t| (t.as_str(), render(t, &env)));
    let mut action = json!(step.action);
    substitute(&mut action, &rendered.collect());
    match control(step, &env) {
        Some(Control::Unit(unit)) => action["unit"] = json!(unit),
        Some(Control::Command(argv)) => action["argv"] = json!(argv),
        None => {}
    }
    let when = step.when.as_ref().map(|when| when.as_str());
    ReviewStep::new(&step.name, &redact::value(action), when)
}

/// Returns the digest of a step's action with its values. It leaves out what `rules` leave open,
/// and the paths, which an approval binds one by one.
///
/// # Errors
/// If a template has no value.
pub(crate) fn action_digest(step: &Step, env: &Env, rules: &Rules) -> Result<Digest, String> {
    let env = with_masked_secrets(step, env);
    let mut rendered = BTreeMap::new();
    for template in step.action.templates() {
        let value = || template.render(&env).map_err(|e| e.to_string());
        let value = match rules.get(template.as_str()).map(|rule| rule.kind) {
            None => value()?,
            Some(RuleKind::Numbers) => without_numbers(&value()?).into(),
            Some(RuleKind::Sessions | RuleKind::Deferred) => Value::Null,
        };
        rendered.insert(template.as_str(), value);
    }
    let mut action = json!(step.action);
    substitute(&mut action, &rendered);
    match step.action.subject() {
        Subject::Files(_) | Subject::Paths(_) => action["path"] = Value::Null,
        Subject::Service(service) if rules.is_empty() => {
            action["unit"] = json!(unit_of(service.unit.as_ref(), &env)?);
            action["argv"] = json!(service.command(&env));
        }
        _ => {}
    }
    Ok(Digest::of(redact::value(action).to_string().as_bytes()))
}

/// Returns the distinct items of a value, with each number in them replaced by `0`.
pub(crate) fn without_numbers(value: &Value) -> Vec<String> {
    static NUMBER: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"[0-9]+(\.[0-9]+)?").ok());
    let items = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    let masked = |item: &Value| {
        NUMBER
            .iter()
            .fold(item.to_string(), |text, n| n.replace_all(&text, "0").into())
    };
    let mut items = Vec::from_iter(items.iter().map(masked));
    items.dedup();
    items
}

pub(crate) fn with_masked_secrets(step: &Step, env: &Env) -> Env {
    let secrets = step
        .action
        .templates()
        .into_iter()
        .flat_map(Template::secrets);
    let masked: BTreeMap<String, &str> = secrets.map(|name| (name, env::MASK)).collect();
    let mut env = env.clone();
    env.insert("secret".into(), json!(masked));
    env
}

/// Returns the unit or command by which a step changes a service.
fn control(step: &Step, env: &Env) -> Option<Control> {
    match step.action.subject() {
        Subject::Service(service) => service.control(env).ok(),
        _ => None,
    }
}

/// Renders a template. An expression that needs an earlier step's result stays as it is written.
fn render(template: &Template, env: &Env) -> Value {
    template.render(env).unwrap_or_else(|_| {
        let mut text = template.as_str().to_owned();
        for expression in template.expressions() {
            let value = match Expr::parse(expression).map(|e| e.evaluate(env)) {
                Ok(Ok(Value::String(value))) => value,
                Ok(Ok(value @ (Value::Number(_) | Value::Bool(_) | Value::Array(_)))) => {
                    value.to_string()
                }
                _ => continue,
            };
            text = text.replace(&format!("${{{expression}}}"), &value);
        }
        text.into()
    })
}

fn substitute(value: &mut Value, rendered: &BTreeMap<&str, Value>) {
    match value {
        Value::String(text) => {
            if let Some(result) = rendered.get(text.as_str()) {
                *value = result.clone();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| substitute(item, rendered)),
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| substitute(field, rendered)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples::step;
    use hale_playbooks::steps::command::CommandStep;

    #[test]
    fn known_values_are_filled_in_and_secrets_are_not() {
        let argv = [
            "kill",
            "${params.signal}",
            "${params.signal}:${steps.find.pid}",
            "${secret.key}",
            "--password=${params.word}",
        ];
        let action = Action::Command(CommandStep {
            argv: argv.map(|text| Template::parse(text).unwrap()).to_vec(),
            expect_exit: vec![0],
            cwd: None,
            env: vec![],
            stdin: None,
        });
        let mut env = Env::new();
        env.insert("params".into(), json!({"signal": 15, "word": "hunter2"}));
        env.insert("steps".into(), json!({}));
        let does = resolve(&step("end", action), &env).does;
        assert_eq!(
            does,
            format!(
                "kill 15 '15:${{steps.find.pid}}' '{}' '--password=***'",
                env::MASK
            )
        );
    }
}
