//! The guards on every start, restart, stop and kill: they protect work that is in progress.

use super::subject::Subject;
use super::{Guards, Verdict, blocking, operator_activity, packages, restart_safety};
use hale_playbooks::effects::Effect;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a package manager or an operator's short command is waited for.
const MAX_WAIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Guards<'_> {
    /// Waits until the effect disrupts nothing, or refuses it. Returns whether it waited.
    pub(super) async fn disruption(
        &self,
        effect: &Effect,
        subject: &Subject,
        is_first: bool,
    ) -> Result<bool, Verdict> {
        let is_needless = subject.chosen.as_ref().is_some_and(Vec::is_empty);
        if is_needless || matches!(effect, Effect::Resume(_)) {
            return Ok(false);
        }
        let began = Instant::now();
        while let Some((why, is_final)) = self.other_work(subject, is_first).await {
            if is_final || began.elapsed() >= MAX_WAIT {
                return Err(Verdict::Refused(why));
            }
            sleep(POLL_INTERVAL).await;
        }
        if !matches!(effect, Effect::Start(_)) {
            self.await_startup(subject).await?;
            let pids = match &subject.chosen {
                Some(chosen) => chosen.clone(),
                None => self.pids(subject).await,
            };
            let restarts = matches!(effect, Effect::Restart(_));
            if let Some(why) = restart_safety::termination_objection(pids, restarts).await {
                let name = &subject.name;
                return Err(Verdict::Refused(format!("{name} must keep running: {why}")));
            }
        }
        Ok(began.elapsed() >= POLL_INTERVAL)
    }

    /// Describes other work on the subject, and returns whether waiting for it is pointless.
    async fn other_work(&self, subject: &Subject, is_first: bool) -> Option<(String, bool)> {
        // After the first change, this run may have modified the package database itself.
        let installing = match is_first {
            true => blocking(packages::being_installed).await,
            false => blocking(packages::installer).await,
        };
        if let Some(line) = installing.flatten() {
            let line = crate::plan::cut(&line, 200);
            return Some((format!("a package manager is running: {line}"), false));
        }
        let unit = subject.unit.as_deref()?;
        let found = operator_activity::on_unit(unit, self.stop.clone()).await?;
        Some((found.message, found.must_escalate))
    }
}
