//! `inspect`: lists files, lines, processes or open files, and filters them with expressions.

mod files;
mod processes;

use super::attempt::blocking;
use super::{Attempt, Stop, Tried};
use crate::actions::ActionError::{self, Interrupted, Invalid, Refused};
use crate::run::ActionResult;
use hale_playbooks::steps::inspect::{InspectStep, Source};
use hale_playbooks::{Env, Expr, Prepared};
use regex::Regex;
use serde_json::{Value, json};
use std::cmp::Ordering;
use std::path::PathBuf;

pub(super) use files::kind;

const DEFAULT_LIMIT: u32 = 1000;
const MAX_RESULT_BYTES: usize = 256 << 10;
/// The limit while items are collected for sorting.
const MAX_COLLECTED_BYTES: usize = 32 << 20;

/// Why a listing ends early.
enum End {
    /// The step has all the items that it wants.
    Complete,
    Failed(ActionError),
}

impl<E: Into<ActionError>> From<E> for End {
    fn from(why: E) -> Self {
        Self::Failed(why.into())
    }
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &InspectStep) -> Tried {
    let (step, env, stop) = (step.clone(), attempt.env.clone(), attempt.stop.clone());
    let (protected, mut stopped) = (attempt.tools.protected.clone(), stop.clone());
    // A hung file system blocks the thread, but must not block the run.
    let items = tokio::select! {
        biased;
        () = stopped.requested() => return Ok(ActionResult::interrupted()),
        items = blocking(move || list(&step, &env, &protected, &stop)) => items?,
    };
    let message = format!("found {}", items.len());
    Ok(ActionResult::success(
        json!({"count": items.len(), "items": items}),
        message,
    ))
}

fn list(
    step: &InspectStep,
    env: &Env,
    protected: &[PathBuf],
    stop: &Stop,
) -> Result<Vec<Value>, ActionError> {
    let mut items = Collector::new(step, env, stop)?;
    let listed = match step.source {
        Source::Files | Source::Lines => files::list(step, env, protected, &mut items),
        Source::Processes => processes::list(&mut items),
        Source::OpenFiles => processes::open_files(&mut items),
        Source::List => match step.items.as_ref().map(|list| list.render(env)) {
            Some(Ok(Value::Array(list))) => list.into_iter().try_for_each(|item| {
                match items.matches(item.as_str().unwrap_or_default()) {
                    true => items.offer(item),
                    false => Ok(()),
                }
            }),
            Some(Err(error)) => Err(error.into()),
            _ => Err(Invalid("`items` is not a list".into()).into()),
        },
    };
    match listed {
        Ok(()) | Err(End::Complete) => items.finish(),
        Err(End::Failed(why)) => Err(why),
    }
}

/// Filters, sorts and maps the items of a source.
struct Collector<'a> {
    step: &'a InspectStep,
    stop: &'a Stop,
    pattern: Option<Regex>,
    filter: Option<Prepared<'a>>,
    sort: Option<Prepared<'a>>,
    select: Option<Prepared<'a>>,
    /// The sort key and the entry of each item so far.
    kept: Vec<(Value, Value)>,
    kept_bytes: usize,
}

impl<'a> Collector<'a> {
    fn new(step: &'a InspectStep, env: &'a Env, stop: &'a Stop) -> Result<Self, ActionError> {
        let pattern = step.pattern.as_ref().map(|pattern| {
            Regex::new(&super::text(pattern, env)?)
                .map_err(|e| Invalid(format!("invalid `pattern`: {e}")))
        });
        Ok(Self {
            step,
            stop,
            pattern: pattern.transpose()?,
            filter: prepare(step.filter.as_ref(), env)?,
            sort: prepare(step.sort.as_ref(), env)?,
            select: prepare(step.select.as_ref(), env)?,
            kept: vec![],
            kept_bytes: 0,
        })
    }

    fn matches(&self, text: &str) -> bool {
        self.pattern
            .as_ref()
            .is_none_or(|regex| regex.is_match(text))
    }

    fn check_stop(&self) -> Result<(), End> {
        match self.stop.is_requested() {
            true => Err(Interrupted("interrupted".into()).into()),
            false => Ok(()),
        }
    }

    fn offer(&mut self, item: Value) -> Result<(), End> {
        self.check_stop()?;
        if !self
            .filter
            .as_ref()
            .map_or(Ok(true), |filter| holds(filter, &item))?
        {
            return Ok(());
        }
        let of_item = |expr: &Option<Prepared<'_>>| {
            expr.as_ref().map(|expr| evaluate(expr, &item)).transpose()
        };
        let (key, selected) = (of_item(&self.sort)?, of_item(&self.select)?);
        let (key, entry) = (key.unwrap_or_default(), selected.unwrap_or(item));
        self.kept_bytes += entry.to_string().len() + key.to_string().len();
        self.kept.push((key, entry));
        let limit = self.step.limit.unwrap_or(DEFAULT_LIMIT) as usize;
        match self.step.first {
            _ if self.kept_bytes > MAX_COLLECTED_BYTES => Err(too_large().into()),
            Some(first) if self.sort.is_none() && self.kept.len() >= first as usize => {
                Err(End::Complete)
            }
            None if self.kept.len() > limit => Err(Refused(format!(
                "more than {limit} items match; narrow the step or raise `limit`"
            ))
            .into()),
            _ => Ok(()),
        }
    }

    fn finish(mut self) -> Result<Vec<Value>, ActionError> {
        self.kept.sort_by(|(a, _), (b, _)| compare(a, b));
        self.kept
            .truncate(self.step.first.map_or(usize::MAX, |first| first as usize));
        let items: Vec<Value> = self.kept.into_iter().map(|(_, entry)| entry).collect();
        let bytes: usize = items.iter().map(|item| item.to_string().len()).sum();
        (bytes <= MAX_RESULT_BYTES)
            .then_some(items)
            .ok_or_else(too_large)
    }
}

fn too_large() -> ActionError {
    Refused("the result is larger than 256 KiB; use `select` or `first`".into())
}

/// Orders numbers before strings.
fn compare(a: &Value, b: &Value) -> Ordering {
    let number = |value: &Value| value.as_f64().unwrap_or(f64::INFINITY);
    number(a)
        .total_cmp(&number(b))
        .then_with(|| a.as_str().cmp(&b.as_str()))
}

fn prepare<'a>(expr: Option<&'a Expr>, env: &'a Env) -> Result<Option<Prepared<'a>>, ActionError> {
    expr.map(|expr| expr.prepare(env))
        .transpose()
        .map_err(Into::into)
}

fn evaluate(expr: &Prepared<'_>, item: &Value) -> Result<Value, ActionError> {
    expr.evaluate(&[("item", item)]).map_err(Into::into)
}

pub(super) fn holds(condition: &Prepared<'_>, item: &Value) -> Result<bool, ActionError> {
    let value = evaluate(condition, item)?.as_bool();
    value.ok_or_else(|| Invalid("`where` and `skip` must be true or false".into()))
}
