//! The changes that Hale has undone, so that it recognizes one that returns.

use super::Store;
use crate::known_good::now;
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
