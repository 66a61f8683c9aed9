//! The guard on logs that a `file` step would cut or remove.

use super::{Guards, Steps, Verdict, approval};
use crate::actions::file;
use hale_host::ReadError;
use hale_host::cutting::{self, CATCH_UP_TIMEOUT, Cut, Harm, Hazard};
use hale_playbooks::steps::Subject;
use std::time::Duration;

impl Guards<'_> {
    /// Requires approval if most of what the steps would free is in logs that must not be cut. With
    /// less, the steps leave those logs alone and free the rest.
    pub(super) async fn logs(&self, steps: &Steps<'_>) -> Result<(), Verdict> {
        let hazards = match Box::pin(self.log_hazards(steps)).await {
            Ok(hazards) => hazards,
            Err(error) => {
                return self.apply("the run", "cuts a log that is being read", Err(error));
            }
        };

        // Each kind of harm has its own gate, and one objection stands for all of its logs.
        for (harm, gate, needed) in [
            (
                Harm::LosesUnread,
                "unread_log",
                "readers that have caught up",
            ),
            (
                Harm::BreaksDockerLogs,
                "docker_logs",
                "a log that stays readable",
            ),
        ] {
            let mut own = hazards.iter().filter(|hazard| hazard.harm == harm);
            let Some(first) = own.next() else {
                continue;
            };

            let why = match own.count() {
                0 => first.text.clone(),
                others => format!("{} (and {others} more like it)", first.text),
            };
            let objection = approval(gate, why, needed, "approve the plan");
            self.apply("the run", "cuts a log", Ok(Some(objection)))?;
        }
        Ok(())
    }

    async fn log_hazards(&self, steps: &Steps<'_>) -> Result<Vec<Hazard>, ReadError> {
        let mut cuts = vec![];
        for step in &steps.certain {
            // A step reports by itself that it cannot find its files.
            if let Subject::Files(files) = step.action.subject() {
                let found = file::cuts(files, self.env, self.tools, &self.stop).await;
                cuts.extend(found.unwrap_or_default());
            }
        }

        // A reader that keeps up is a little behind at most moments.
        let mut hazards = cutting::hazards(&cuts, Duration::ZERO).await?;
        let mut lasting = hazards.clone();
        lasting.retain(|hazard| hazard.harm != Harm::LosesUnread);
        if !is_most(&lasting, &cuts) && is_most(&hazards, &cuts) && self.may_wait() {
            hazards = cutting::hazards(&cuts, CATCH_UP_TIMEOUT).await?;
        }
        Ok(if is_most(&hazards, &cuts) {
            hazards
        } else {
            vec![]
        })
    }
}

/// Returns whether the logs with a hazard have more than half of the bytes.
fn is_most(hazards: &[Hazard], cuts: &[Cut]) -> bool {
    let has_hazard = |cut: &&Cut| hazards.iter().any(|hazard| hazard.id == cut.id);
    let held: u64 = cuts.iter().filter(has_hazard).map(|cut| cut.bytes).sum();
    held > cuts.iter().map(|cut| cut.bytes).sum::<u64>() / 2
}
