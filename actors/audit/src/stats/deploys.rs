//! Counts the results of deploys.

use hale_model::deploy::{Deploy, DeployState};
use hale_model::stats::DeployFigures;
use hale_model::{HostName, ServiceName, Timestamp};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Tally {
    figures: DeployFigures,
    /// Since when each service has had a failed release.
    failing: BTreeMap<(HostName, ServiceName), Timestamp>,
    recovery_seconds: Vec<f64>,
}

impl Tally {
    pub(super) fn add(&mut self, deploy: Deploy) {
        use DeployState::{Expired, NotUndone, Undone, Works};
        if deploy.is_return {
            return;
        }

        let (figures, state) = (&mut self.figures, deploy.state);
        let is_unchanged = state == Undone && !deploy.has_undo();
        figures.total += u64::from(!state.is_open());
        figures.failed += u64::from(matches!(state, Undone | NotUndone));
        figures.undone += u64::from(state == Undone && !is_unchanged);
        figures.unchanged += u64::from(is_unchanged);
        figures.expired += u64::from(state == Expired);
        if is_unchanged {
            return;
        }

        let place = (deploy.host, deploy.service);
        if let Some(at) = deploy.failed_at {
            self.failing.entry(place.clone()).or_insert(at);
        }
        if matches!(state, Works | Undone)
            && let Some(failed_at) = self.failing.remove(&place)
        {
            let took = deploy.recovered_at.unwrap_or(deploy.at).since(failed_at);
            self.recovery_seconds.push(took.as_secs_f64());
        }
    }

    pub(super) fn finish(self) -> Option<DeployFigures> {
        (self.figures.total > 0).then(|| DeployFigures {
            failed_share: self.figures.failed as f64 / self.figures.total as f64,
            time_to_recover: super::distribution(self.recovery_seconds),
            ..self.figures
        })
    }
}
