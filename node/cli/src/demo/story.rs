//! Follows one fault in the node's event stream until its audit record is written, and kills the
//! leader on the way if the scenario calls for it.

use crate::demo::DemoError;
use crate::demo::client::Events;
use crate::demo::loss::{self, Loss};
use crate::demo::screen::Screen;
use crate::demo::world::World;
use hale_model::{Change, IncidentId, Stage, TimelineEvent, Timestamp};
use serde::Deserialize;
use std::time::Duration;
use tokio::time::Instant;

/// Time from the injection of a fault to its audit record.
const REMEDIATION_TIMEOUT: Duration = Duration::from_secs(45);
/// Extra time when the leader is killed.
const FAILOVER_DELAY: Duration = Duration::from_secs(10);

/// Follows the events of one fault.
pub(super) struct Follower<'a> {
    pub(super) world: &'a mut World,
    pub(super) screen: &'a mut Screen,
    pub(super) events: &'a mut Events,
    /// The affected service.
    pub(super) service: &'static str,
    /// When the fault was injected.
    pub(super) broken: Instant,
    /// The same moment on the node's clock.
    pub(super) began_at: Timestamp,
    /// The leader is killed at the first event of this stage.
    pub(super) lose_leader_at: Option<Stage>,
}

/// The events of one fault.
pub(super) struct Timeline {
    /// Each event with the seconds since the injection.
    pub(super) story: Vec<(TimelineEvent, f64)>,
    /// The changes that Hale found to be the cause.
    pub(super) changes: Vec<Change>,
    /// The leader that was killed.
    pub(super) loss: Option<Loss>,
}

impl Timeline {
    /// Returns whether a playbook succeeded.
    pub(super) fn ended_well(&self) -> bool {
        self.story.iter().any(|(event, _)| {
            event.stage == Stage::Recorded && event.detail["status"].as_str() == Some("success")
        })
    }
}

impl Follower<'_> {
    /// Prints events until the audit record is written or the timeout expires.
    pub(super) async fn until_recorded(&mut self) -> Result<Timeline, DemoError> {
        let mut deadline = self.broken + REMEDIATION_TIMEOUT;
        // Incidents that were already open do not belong to this fault.
        let mut ours: Vec<IncidentId> = Vec::new();
        let mut timeline = Timeline {
            story: Vec::new(),
            changes: Vec::new(),
            loss: None,
        };
        loop {
            let next = tokio::select! {
                next = tokio::time::timeout_at(deadline, self.events.next()) => next,
                led = next_leader(&mut timeline.loss) => {
                    loss::report_election(led.as_ref(), self.screen, self.broken);
                    continue;
                }
            };
            let Ok(next) = next else {
                self.screen.note("Timed out waiting for the remediation");
                return Ok(timeline);
            };
            let event = next?;
            if !self.belongs(&event, &mut ours) {
                continue;
            }
            let stage = event.stage;
            let status = event.detail["status"].as_str().unwrap_or_default();
            let status = status.to_owned();
            let since = self.broken.elapsed();
            if let (Stage::Confident, Some(id), []) =
                (stage, &event.incident, &timeline.changes[..])
            {
                timeline.changes = self.show_causes(id, since).await?;
            }
            self.screen.event(&event, since);
            timeline.story.push((event, since.as_secs_f64()));
            // When its pre-checks abort a playbook, Hale tries another.
            if stage == Stage::Recorded && status != "aborted" {
                return Ok(timeline);
            }
            if self.lose_leader_at == Some(stage) {
                self.lose_leader_at = None;
                deadline += FAILOVER_DELAY;

                // A busy machine can cause an election at any time, so this cannot be done earlier.
                loss::move_leadership_away(self.world, self.screen).await?;
                timeline.loss = Loss::kill_leader(self.world).await?;
                match &timeline.loss {
                    Some(loss) => loss::report_kill(self.world, loss, self.screen, self.broken),
                    None => self
                        .screen
                        .note("No other node is the leader, so none is killed"),
                }
            }
        }
    }

    /// Prints and returns the changes that caused an incident.
    async fn show_causes(
        &mut self,
        id: &IncidentId,
        since: Duration,
    ) -> Result<Vec<Change>, DemoError> {
        let path = format!("/v1/incidents/{id}/why");
        let why = self.world.holder().api.get(&path).await?;
        let mut changes = Vec::<Change>::deserialize(&why["changes"]).unwrap_or_default();
        changes.retain(|change| change.evidence.is_some());
        for change in &changes {
            self.screen.change(change, since);
        }
        Ok(changes)
    }

    fn belongs(&self, event: &TimelineEvent, ours: &mut Vec<IncidentId>) -> bool {
        let service = event.service.as_ref().map(|s| s.as_str());
        if service != Some(self.service) {
            return false;
        }
        match &event.incident {
            Some(id) if event.stage == Stage::Detected && event.at >= self.began_at => {
                ours.push(id.clone());
                true
            }
            Some(id) => ours.contains(id),
            None => false,
        }
    }
}

async fn next_leader(loss: &mut Option<Loss>) -> Option<loss::Election> {
    match loss {
        Some(loss) => loss.led().await,
        None => std::future::pending().await,
    }
}
