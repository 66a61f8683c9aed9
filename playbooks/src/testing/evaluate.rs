//! Walks a playbook as diagnosis and a run would, with recorded facts in place of a host.

use super::{Case, Line, Outcome, Report, Status};
use crate::expr::{Env, EvalError, Expr, Template, aliases};
use crate::facts::{FACTS, names, target_settings};
use crate::language::{Action, FailAction, Playbook, Step, Weight};
use crate::settle::{SettleError, settle};
use crate::steps::Preview;
use crate::steps::tag_check::TagStep;
use hale_model::redact::{self, MASK};
use hale_model::review::ReviewStep;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Keys of a serialized action whose text is not a template.
const LITERAL_KEYS: [&str; 5] = ["condition", "query", "pattern", "expect_body", "text"];

/// Returns what a playbook would do in a case.
pub fn evaluate(playbook: &Playbook, case: &Case) -> Report {
    let mut report = Report {
        outcome: Outcome::Runs,
        because: None,
        reason: None,
        warnings: warnings(playbook, case),
        params: BTreeMap::new(),
        unit: None,
        probes: vec![],
        checks: vec![],
        steps: vec![],
        verification: vec![],
    };
    if let Err(Stop(outcome, name, reason)) = walk(playbook, case, &mut report) {
        (report.outcome, report.because, report.reason) = (outcome, Some(name), Some(reason));
    } else if playbook.steps.is_empty() {
        report.outcome = Outcome::Escalates;
    }
    report
}

fn warnings(playbook: &Playbook, case: &Case) -> Vec<String> {
    let given = case.params.keys();
    given.filter_map(|p| playbook.obsolete_warning(p)).collect()
}

/// The outcome, and the name and explanation of its cause.
struct Stop(Outcome, String, String);

impl Stop {
    fn at(line: &Line, outcome: Outcome) -> Self {
        Self(outcome, line.name.clone(), line.detail.clone())
    }
}

fn walk(playbook: &Playbook, case: &Case, report: &mut Report) -> Result<(), Stop> {
    check_results(playbook, case)?;
    let mut env = case.env();
    report.params = settle(playbook, &env, &case.params).map_err(parameter_error)?;
    env.insert("params".into(), json!(report.params));
    playbook.bind_target(&mut env, |_| None);
    report.unit = (target_settings(&env).get("unit")).and_then(|u| Some(u.as_str()?.to_owned()));
    let mut run = Run {
        playbook,
        case,
        env,
        unknown: BTreeSet::new(),
    };
    report.probes = (playbook.diagnose.iter().map(|p| run.probe(&p.step))).collect();
    for (probe, line) in playbook.diagnose.iter().zip(&report.probes) {
        if probe.weight >= Weight::Strong && line.status == Status::Contradicts {
            return Err(Stop::at(line, Outcome::Declines));
        }
    }
    if playbook.steps.is_empty() {
        return Ok(());
    }
    run.section(&playbook.pre_execution_checks, true, &mut report.checks)?;
    run.section(&playbook.steps, false, &mut report.steps)?;
    report.verification = (playbook.verification.iter().map(|v| run.verification(v))).collect();
    Ok(())
}

/// Fails if the case has a result for a name that the playbook lacks.
fn check_results(playbook: &Playbook, case: &Case) -> Result<(), Stop> {
    let probes = playbook.diagnose.iter().map(|probe| &probe.step);
    let steps = (probes.chain(&playbook.pre_execution_checks)).chain(&playbook.steps);
    let known: Vec<&String> = steps.map(|step| &step.name).collect();
    match case.results.keys().find(|name| !known.contains(name)) {
        Some(name) => {
            let why = "`results` names a probe, check or step that the playbook does not have";
            Err(Stop(Outcome::Fails, name.clone(), why.into()))
        }
        None => Ok(()),
    }
}

fn parameter_error(error: SettleError) -> Stop {
    let reason = error.to_string();
    match error {
        SettleError::Unknown { name, .. } => Stop(Outcome::Fails, name, reason),
        SettleError::From { name, source } => {
            Stop(Outcome::Declines, name, format!("{reason}: {source}"))
        }
        SettleError::Missing { name, .. } | SettleError::Unfit { name, .. } => {
            Stop(Outcome::Declines, name, reason)
        }
    }
}

/// Adds each field of a result under the older name by which expressions read it.
fn with_stored_names(result: &Value) -> Value {
    let mut stored = result.clone();
    for (name, value) in result.as_object().into_iter().flatten() {
        if let Some((_, older)) = aliases::find(&["result", name]) {
            stored[older] = value.clone();
        }
    }
    stored
}

/// What is known about a step.
enum Verdict {
    Skipped,
    /// Its `when` reads a result that only a host has.
    Conditional,
    NeedsHost,
    Holds(bool),
    /// Its `expect` is null.
    NoOpinion,
    Error(String),
}

struct Run<'a> {
    playbook: &'a Playbook,
    case: &'a Case,
    env: Env,
    /// The names of the steps whose results only a host has.
    unknown: BTreeSet<&'a str>,
}

impl<'a> Run<'a> {
    fn probe(&self, step: &Step) -> Line {
        let when = step.when.as_ref().map(|when| when.holds(&self.env));
        let unread = |paths| self.unread(&names(paths)).map(Verdict::Error);
        let verdict = match (unread(step.facts_in_when()), when) {
            (Some(error), _) => error,
            // As in diagnosis, a `when` that cannot be evaluated skips the probe.
            (None, Some(Ok(false) | Err(_))) => Verdict::Skipped,
            (None, _) => unread(step.facts()).unwrap_or_else(|| self.perform(step).0),
        };
        let status = match verdict {
            Verdict::Skipped => Status::Skipped,
            Verdict::Conditional | Verdict::NeedsHost => Status::NeedsHost,
            Verdict::Holds(true) => Status::Matches,
            Verdict::Holds(false) => Status::Contradicts,
            Verdict::NoOpinion | Verdict::Error(_) => Status::Inconclusive,
        };
        self.line(step, status, verdict)
    }

    /// Evaluates checks or steps in order, until one stops the run.
    fn section(
        &mut self,
        steps: &'a [Step],
        is_check: bool,
        lines: &mut Vec<Line>,
    ) -> Result<(), Stop> {
        for step in steps {
            let (verdict, result) = match self.when(step) {
                Some(verdict) => (verdict, None),
                None => self.perform(step),
            };
            let status = match (&verdict, is_check) {
                (Verdict::Skipped, _) => Status::Skipped,
                (Verdict::Holds(false) | Verdict::NoOpinion | Verdict::Error(_), _) => {
                    Status::Fails
                }
                (Verdict::Holds(true), true) => Status::Passes,
                (Verdict::NeedsHost | Verdict::Conditional, true) => Status::NeedsHost,
                (Verdict::Holds(true) | Verdict::NeedsHost, false) => Status::Runs,
                (Verdict::Conditional, false) => Status::MayRun,
            };
            let is_unknown = matches!(verdict, Verdict::NeedsHost | Verdict::Conditional);
            let line = self.line(step, status, verdict);
            let outcome = [Outcome::Fails, Outcome::Declines][usize::from(is_check)];
            let stop = Stop::at(&line, outcome);
            if !step.is_default() || status == Status::Fails {
                lines.push(line);
            }
            if status == Status::Fails && step.fail_action != FailAction::Warn {
                return Err(stop);
            }
            match result {
                Some(result) => self.remember(&step.name, is_check, &result),
                None => self.unknown.extend(is_unknown.then_some(&*step.name)),
            }
        }
        Ok(())
    }

    fn verification(&self, step: &Step) -> Line {
        let verdict = self.when(step).unwrap_or(Verdict::NeedsHost);
        let status = match verdict {
            Verdict::Skipped => Status::Skipped,
            _ => Status::NeedsHost,
        };
        Line {
            facts: BTreeMap::new(),
            ..self.line(step, status, verdict)
        }
    }

    fn remember(&mut self, name: &str, is_check: bool, result: &Value) {
        for group in &["steps", "checks"][..=usize::from(is_check)] {
            if let Some(Value::Object(results)) = self.env.get_mut(*group) {
                results.insert(name.to_owned(), result.clone());
            }
        }
    }

    /// Returns the verdict on a step that its `when` decides.
    fn when(&self, step: &Step) -> Option<Verdict> {
        let when = step.when.as_ref()?;
        match when.holds(&self.env) {
            _ if self.needs_host(when) => Some(Verdict::Conditional),
            Ok(true) => None,
            Ok(false) => Some(Verdict::Skipped),
            Err(error) => Some(Verdict::Error(error.to_string())),
        }
    }

    /// Returns the verdict on a step's action and `expect`, and its result if that is known.
    fn perform(&self, step: &Step) -> (Verdict, Option<Value>) {
        let error = |why: String| (Verdict::Error(why), None);
        let given = self.case.results.get(&step.name);
        if given.is_none() && step.is_default() && matches!(step.action, Action::Facts(_)) {
            let unread = self.unread(&self.playbook.facts());
            return unread.map_or((Verdict::Holds(true), None), error);
        }
        let (succeeds, result) = match self.compute(&step.action) {
            Ok(Some(computed)) => computed,
            Err(e) => return error(e.to_string()),
            Ok(None) => match (self.render(&step.action).1, given) {
                (Some(why), _) => return error(why),
                (None, Some(result)) => match self.is_success(step, result) {
                    Ok(succeeds) => (succeeds, with_stored_names(result)),
                    Err(e) => return error(e.to_string()),
                },
                (None, None) => return (Verdict::NeedsHost, None),
            },
        };
        let verdict = match step.expect.as_ref().filter(|_| succeeds) {
            Some(expect) => self.judge(expect, &result),
            None => Verdict::Holds(succeeds),
        };
        (verdict, Some(result))
    }

    /// Returns whether a step succeeds with a result from the case, before its `expect` is applied.
    fn is_success(&self, step: &Step, result: &Value) -> Result<bool, EvalError> {
        if let Action::Command(command) = &step.action {
            let is_expected = |exit| command.expect_exit.iter().any(|e| i64::from(*e) == exit);
            return Ok(result["exit"].as_i64().is_none_or(is_expected));
        }
        if matches!(step.action, Action::Script(_)) {
            return Ok(result["exit"].as_i64().is_none_or(|exit| exit == 0));
        }
        if let Action::MetricCheck(check) = &step.action
            && result["value"].is_number()
        {
            let mut env = self.env.clone();
            for name in ["value", "sigma", "baseline"] {
                env.insert(name.into(), result[name].clone());
            }
            return check.condition.holds(&env);
        }
        let is_service = matches!(step.action, Action::Service(_));
        Ok(!is_service || result["valid"] != false || step.expect.is_some())
    }

    /// Returns whether an action succeeds, and its result, unless it needs a host.
    fn compute(&self, action: &Action) -> Result<Option<(bool, Value)>, EvalError> {
        if let Action::Condition(step) = action
            && !self.needs_host(&step.condition)
        {
            let holds = step.condition.holds(&self.env)?;
            return Ok(Some((holds, json!({ "holds": holds }))));
        }
        if let Action::Value(step) = action
            && !step.values.iter().any(|v| self.needs_host(&v.expression))
        {
            return Ok(Some((true, step.evaluate(&self.env)?)));
        }
        let Action::TagCheck(TagStep { tag, expect_value }) = action else {
            return Ok(None);
        };
        let value = self.env["tags"][tag].as_str().unwrap_or("false");
        let wanted = (expect_value.as_str()).map_or(expect_value.to_string(), str::to_owned);
        let result = json!({ "tag": tag, "value": value });
        Ok(Some((value.trim().eq_ignore_ascii_case(&wanted), result)))
    }

    fn judge(&self, expect: &Expr, result: &Value) -> Verdict {
        let mut env = self.env.clone();
        env.insert("result".into(), result.clone());
        match expect.evaluate(&env) {
            _ if self.needs_host(expect) => Verdict::NeedsHost,
            Ok(Value::Bool(holds)) => Verdict::Holds(holds),
            Ok(_) => Verdict::NoOpinion,
            Err(error) => Verdict::Error(error.to_string()),
        }
    }

    /// Returns whether an expression reads a result that only a host has.
    fn needs_host(&self, expr: &Expr) -> bool {
        expr.paths().iter().any(|path| match &path[..] {
            [root, name, ..] if root == "steps" || root == "checks" => {
                self.unknown.contains(&**name)
            }
            _ => false,
        })
    }

    /// Returns the error of the first of these facts that could not be recorded.
    fn unread(&self, facts: &[String]) -> Option<String> {
        let error = |name| self.case.errors.get(name).map(|why| (name, why));
        let (name, why) = facts.iter().find_map(error)?;
        Some(format!("facts.{name} could not be read: {why}"))
    }

    /// Returns a serialized action with its templates rendered, and the first error.
    fn render(&self, action: &Action) -> (Value, Option<String>) {
        let (mut value, mut error) = (json!(action), None);
        self.render_value(&mut value, &mut error);
        if let Some(argv) = value.get_mut("argv").and_then(Value::as_array_mut) {
            let words = |word: Value| word.as_array().cloned().unwrap_or_else(|| vec![word]);
            *argv = std::mem::take(argv).into_iter().flat_map(words).collect();
        }
        (value, error)
    }

    fn render_value(&self, value: &mut Value, error: &mut Option<String>) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|v| self.render_value(v, error)),
            Value::Object(fields) => (fields.iter_mut())
                .filter(|(key, _)| !LITERAL_KEYS.contains(&key.as_str()))
                .for_each(|(_, field)| self.render_value(field, error)),
            Value::String(text) => match self.render_text(text) {
                Some(Ok(rendered)) => *value = rendered,
                Some(Err(why)) => drop(error.get_or_insert(why)),
                None => {}
            },
            _ => {}
        }
    }

    /// Renders a template, with secrets masked, unless it reads a result that only a host has.
    fn render_text(&self, text: &str) -> Option<Result<Value, String>> {
        let template = Template::parse(text).ok()?;
        let mut expressions = template.expressions().into_iter().flat_map(Expr::parse);
        if !text.contains("${") || expressions.any(|expr| self.needs_host(&expr)) {
            return None;
        }
        let secrets = template.secrets().into_iter().map(|name| (name, MASK));
        let mut env = self.env.clone();
        env.insert("secret".into(), json!(BTreeMap::from_iter(secrets)));
        Some(template.render(&env).map_err(|e| e.to_string()))
    }

    fn line(&self, step: &Step, status: Status, verdict: Verdict) -> Line {
        let when = step.when.as_ref().map_or("", Expr::as_str);
        let (detail, read) = match verdict {
            Verdict::Error(why) => (why, step.facts()),
            Verdict::Skipped => (format!("only if {when}"), step.facts_in_when()),
            Verdict::Conditional => (format!("if {when}: {}", self.describe(step)), step.facts()),
            _ => (self.describe(step), step.facts()),
        };
        let value = |path: Vec<String>| {
            let value = path.iter().fold(&self.env[FACTS], |v, key| &v[key]);
            (format!("{FACTS}.{}", path.join(".")), value.clone())
        };
        Line {
            name: step.name.clone(),
            status,
            detail: detail.split_whitespace().collect::<Vec<_>>().join(" "),
            facts: read.into_iter().map(value).collect(),
        }
    }

    fn describe(&self, step: &Step) -> String {
        let action = match step.action.preview() {
            Preview::Condition(condition) => condition.to_owned(),
            _ => ReviewStep::new("", &redact::value(self.render(&step.action).0), None).does,
        };
        match &step.expect {
            Some(expect) => format!("{action}; expects {}", expect.as_str()),
            None => action,
        }
    }
}
