//! `wait`: pauses the run.

use super::{ActionResult, Attempt, Tried};
use hale_playbooks::steps::wait::WaitStep;

pub(super) async fn run(_: &Attempt<'_>, step: &WaitStep) -> Tried {
    tokio::time::sleep(step.duration).await;
    let seconds = step.duration.as_secs_f64();
    let result = serde_json::json!({"seconds": seconds});
    Ok(ActionResult::success(result, format!("{seconds} s")))
}
