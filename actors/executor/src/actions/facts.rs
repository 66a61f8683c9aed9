//! `facts`: reports the facts that were read for this attempt.

use super::{ActionResult, Attempt, Tried};
use hale_playbooks::steps::facts::FactsStep;

pub(super) async fn run(attempt: &Attempt<'_>, _: &FactsStep) -> Tried {
    let names = attempt.perform.facts.as_deref().unwrap_or_default();
    let message = format!("read {}", names.join(", "));
    Ok(ActionResult::success(serde_json::Value::Null, message))
}
