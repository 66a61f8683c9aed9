//! Records what a person did to end an outage, and recalls it on the next page for that cause.

use super::{Context, timeline};
use hale_model::change::{Change, State};
use hale_model::notify::Notice;
use hale_model::{Incident, ServiceName};
use hale_support::now;
use std::sync::Arc;

const MAX_NAMED_CHANGES: usize = 3;

impl Context {
    /// Looks for the edits and the restart since an outage began.
    pub(super) async fn note_manual_fix(self: Arc<Self>, incident: Incident) -> Option<()> {
        let (service, began_at) = (incident.service.as_ref()?, incident.began_at());
        let facts = self.known_good.facts(service);
        let current = Box::pin(hale_host::known_good::differences(&facts))
            .await
            .ok()?;
        let mut acts = edits(&incident, &current);
        // systemd counts only its own restarts.
        if let Ok(Some(unit)) = facts.unit().await
            && unit.is_active
            && unit.restarts == 0
            && unit.uptime_seconds < now().since(began_at).as_secs() / 2
        {
            acts.push(format!("{} was restarted", unit.name));
        }
        let text = Some(acts.join("; ")).filter(|text| !text.is_empty())?;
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
