//! `value`: evaluates named expressions.

use super::{ActionResult, Attempt, Tried};
use hale_playbooks::steps::value::ValueStep;

pub(super) async fn run(attempt: &Attempt<'_>, step: &ValueStep) -> Tried {
    let values = step.evaluate(attempt.env).map_err(|e| e.to_string())?;
    Ok(ActionResult::success(values, "evaluated"))
}
