//! `condition`: evaluates an expression in the run's environment.

use super::{Attempt, Tried};
use crate::run::ActionResult;
use hale_playbooks::steps::condition::ConditionStep;
use serde_json::json;

pub(super) async fn run(attempt: &Attempt<'_>, step: &ConditionStep) -> Tried {
    let (condition, env) = (&step.condition, attempt.env);
    let holds = condition.holds(env)?;
    let result = json!({ "holds": holds });
    let text = condition.as_str();
    Ok(match holds {
        true => ActionResult::success(result, format!("`{text}` is true")),
        false => ActionResult::failed(result, format!("`{text}` is false")),
    })
}
