//! `value`: evaluates named expressions.

use super::{ActionResult, Attempt, Tried};
use hale_playbooks::steps::value::ValueStep;

pub(super) async fn run(attempt: &Attempt<'_>, step: &ValueStep) -> Tried {
    let values = step.evaluate(attempt.env)?;
    Ok(ActionResult::success(values, "evaluated"))
}
