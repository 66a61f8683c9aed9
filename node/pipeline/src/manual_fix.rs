//! Records what a person did to end an outage, and recalls it on the next page for that cause.

use super::{Context, timeline};
use hale_facts::facts::Facts;
use hale_host::manager::Managed;
use hale_host::proc::{self, Process};
use hale_model::change::{Change, State};
use hale_model::diagnosis::Verdict;
use hale_model::notify::Notice;
use hale_model::{Incident, ServiceName, Urgency};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

const MAX_NAMED_CHANGES: usize = 3;

impl Context {
    /// Looks for the edits and the restart since an outage began.
    pub(super) async fn note_manual_fix(self: Arc<Self>, incident: Incident) -> Option<()> {
        let (service, began_at) = (incident.service.as_ref()?, incident.began_at());
        let facts = self.known_good.facts(service);
        let current = Box::pin(hale_facts::facts::snapshots::differences(&facts))
            .await
            .ok()?;
        let mut acts = edits(&incident, &current);
        acts.extend(Box::pin(restart(&facts, now().since(began_at))).await);
        let text = Some(acts.join("; ")).filter(|text| !text.is_empty())?;

        // A service in a crash loop also has a new process whenever its symptoms pause.
        tokio::time::sleep(self.recovery_period()).await;
        let is_failing =
            |(_, name, urgency): &(_, ServiceName, _)| name == service && *urgency == Urgency::Page;
        if self.paging.failing_services().iter().any(is_failing) {
            return None;
        }
        let verdict = Box::pin(self.verdict(service, began_at)).await;
        matches!(verdict, Verdict::Serves | Verdict::Works).then_some(())?;

        self.publish(timeline::manual_fix(&incident, text.clone(), now()));
        self.deps
            .history
            .change(&incident.id, |summary| summary.harm.manual_fix = Some(text));
        Some(())
    }

    pub(super) fn recall_manual_fix(&self, incident: &Incident, notice: &mut Notice) {
        self.deps.history.note_cause(incident);
        if notice.kind.opens()
            && let Some(line) = self.deps.history.earlier_fix(&incident.id)
            && let Some(briefing) = &mut notice.detail.briefing
        {
            briefing.cause.push(line);
            *briefing = briefing.clone().bounded();
            notice.text = briefing.text();
        }
    }

    pub(super) fn is_in_maintenance(&self, service: Option<&ServiceName>) -> bool {
        let windows: Vec<_> = self.read_stale(|l| self.deps.windows.active(l));
        windows
            .iter()
            .any(|window| window.covers(&self.deps.host, service))
    }
}

/// Describes a start in the second half of an outage. An earlier one may have been its cause.
async fn restart(facts: &Facts, outage: Duration) -> Option<String> {
    let (name, age) = match Managed::with_manager(facts.target()) {
        Some(Managed::Unit(_)) => {
            // systemd counts only its own restarts. A server may serve before its unit is active.
            let unit = facts.unit().await.ok()??;
            // A socket starts its service for the next client.
            let is_on_demand = unit.triggered_by.iter().any(|by| by.ends_with(".socket"));
            (!unit.is_down() && unit.restarts == 0 && !is_on_demand).then_some(())?;
            (unit.name.as_str(), Duration::from_secs(unit.uptime_seconds))
        }
        // It may have been restarted by its manager.
        Some(_) => return None,
        None => {
            let processes = proc::existing(&facts.service().await.ok()??.pids).ok()?;
            let oldest = processes.iter().map(Process::elapsed).max()?;
            (facts.target().text("name")?, oldest)
        }
    };
    (age < outage / 2).then(|| format!("{name} was restarted"))
}

/// Returns the changes since the outage began, and the earlier ones that are gone.
fn edits(incident: &Incident, current: &[Change]) -> Vec<String> {
    let made = current
        .iter()
        .filter(|c| c.at > incident.began_at() && c.subject.starts_with('/'));
    let is_undone = |old: &&Change| {
        old.state != State::Good
            && old.subject.starts_with('/')
            && !current
                .iter()
                .any(|c| c.subject == old.subject && c.at >= old.at)
    };
    let undone = incident
        .changes
        .iter()
        .filter(is_undone)
        .map(|old| format!("{} was changed back", old.subject));
    undone
        .chain(made.map(|change| change.summary.clone()))
        .take(MAX_NAMED_CHANGES)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::Target;

    #[tokio::test]
    async fn a_service_without_a_manager_was_restarted_only_if_its_process_is_new() {
        let mut server = std::process::Command::new("sleep")
            .arg("600")
            .spawn()
            .unwrap();
        let directory = tempfile::tempdir().unwrap();
        let pid_file = directory.path().join("pid");
        std::fs::write(&pid_file, server.id().to_string()).unwrap();
        let mut target = Target::default();
        for (key, value) in [("name", "shop"), ("pid_file", pid_file.to_str().unwrap())] {
            target.settings.insert(key.into(), value.into());
        }
        let after = async |seconds| {
            let facts = Facts::new(target.clone(), Arc::default());
            restart(&facts, Duration::from_secs(seconds)).await
        };
        let running = [after(3600).await, after(0).await];
        server.kill().unwrap();
        server.wait().unwrap();
        assert_eq!(running, [Some("shop was restarted".into()), None]);
        assert_eq!(after(3600).await, None);
    }
}
