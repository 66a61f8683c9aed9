//! The changes that Hale has undone, so that it recognizes one that returns.

use super::Store;
use crate::known_good::{Revert, Snapshot};
use hale_host::time::now;
use hale_model::change::{Change, State};
use hale_model::sync::lock;
use hale_model::{Digest, ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;

const MAX_REJECTIONS: usize = 256;
const RETENTION_PERIOD: Duration = Duration::from_hours(7 * 24);

/// When each state was rejected, by its [fingerprint](crate::known_good::Revert::fingerprint).
pub type Rejections = BTreeMap<Digest, Timestamp>;

impl Store {
    /// Returns the states of a service's paths that were rejected in the last 7 days.
    pub fn rejections(&self, service: &ServiceName) -> Rejections {
        let all = self.read(service, |entry| entry.history.rejections.clone());
        let all = all.into_iter().flatten();
        all.filter(|(_, at)| now().since(*at) < RETENTION_PERIOD)
            .collect()
    }

    /// Records that a restore has undone a change, or that its reversal has brought it back. This blocks.
    pub fn set_undone(&self, service: &ServiceName, revert: &Revert) {
        self.update(service, |entry| entry.history.undo(revert, now()));
        if let Err(error) = self.flush(service) {
            tracing::warn!(%service, %error, "failed to write a rejected change; keeping it in memory");
        }
    }

    /// Returns the reverts that bring back the changes that are not in force. This blocks.
    pub fn reversals(&self, service: &ServiceName) -> Vec<Revert> {
        let all = self.read(service, |entry| {
            Vec::from_iter(
                entry
                    .history
                    .undone()
                    .filter_map(|(_, revert)| revert.reversal()),
            )
        });
        all.into_iter()
            .flatten()
            .filter(Revert::is_current)
            .collect()
    }

    /// Returns when a restore of any service last changed one of a snapshot's trees.
    pub fn restored_at(&self, known: &Snapshot) -> Option<Timestamp> {
        let services = lock(&self.0.services);
        let undone = services.values().flat_map(|entry| entry.history.undone());
        undone
            .filter(|(_, revert)| known.trees.contains_key(&revert.path))
            .filter_map(|(change, _)| change.rejected_at)
            .max()
    }

    /// Returns another service that has loaded the same change, and has worked with it.
    pub fn working_with(&self, change: &Change) -> Option<ServiceName> {
        let services = lock(&self.0.services);
        let mut all = services
            .values()
            .flat_map(|entry| entry.history.list(change.at));
        let same = all.find(|other| {
            other.state == State::Good
                && other.service != change.service
                && (other.part, &other.subject) == (change.part, &change.subject)
        });
        same.map(|other| other.service)
    }

    /// Records when a state was rejected, or forgets it. Returns whether that is new. This blocks.
    pub fn set_rejected(
        &self,
        service: &ServiceName,
        state: Digest,
        at: Option<Timestamp>,
    ) -> bool {
        let previous = self.rejections(service).get(&state).copied();
        self.update(service, |entry| {
            let all = &mut entry.history.rejections;
            all.retain(|(known, _)| *known != state);
            all.splice(0..0, at.map(|at| (state, at)));
            all.truncate(MAX_REJECTIONS);
        });
        if let Err(error) = self.flush(service) {
            tracing::warn!(%service, %error, "failed to write a rejected change; keeping it in memory");
        }
        previous != at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_content_outlasts_the_write_of_its_rejection() {
        let directory = tempfile::tempdir().unwrap();
        let shop = ServiceName::new("shop").unwrap();
        let store = Store::open(directory.path().to_owned());

        let content = store.add_content(&shop, b"broken");
        store.set_rejected(&shop, content, Some(now()));
        assert_eq!(store.content(&shop, &content).unwrap(), b"broken");
    }

    #[test]
    fn a_rejection_survives_a_restart_until_it_expires() {
        let (directory, shop) = (
            tempfile::tempdir().unwrap(),
            ServiceName::new("shop").unwrap(),
        );
        let open = || Store::open(directory.path().to_owned());
        let (recent, at) = (Digest::of(b"a"), now());
        open().set_rejected(&shop, recent, Some(at));
        open().set_rejected(
            &shop,
            Digest::of(b"b"),
            Some(at.minus(RETENTION_PERIOD * 2)),
        );
        assert_eq!(open().rejections(&shop), Rejections::from([(recent, at)]));
    }
}
