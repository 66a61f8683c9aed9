//! The restores of the last hour. A later fault may be their consequence, so its messages name them.

use super::Store;
use crate::known_good::{RECENT_PERIOD, compare};
use hale_model::change::{Change, Part, State};
use hale_model::{ServiceName, Timestamp};

const MAX_RESTORES: usize = 3;

impl Store {
    /// Records that a playbook has taken a change back, and what it did for that. This blocks.
    pub fn add_restore(&self, service: &ServiceName, playbook: &str, done: &str, at: Timestamp) {
        let restore = Change {
            at,
            state: State::Good,
            rejected_at: Some(at),
            ..compare::change(
                service,
                Part::Release,
                &format!("Hale's {playbook}"),
                &format!("undid a change: {done}"),
            )
        };
        self.update(service, |entry| {
            // A report is delivered again after a restart of the node.
            let all = &mut entry.history.restores;
            all.retain(|known| known.at != at);
            all.insert(0, restore);
            all.truncate(MAX_RESTORES);
        });

        if let Err(error) = self.flush(service) {
            tracing::warn!(%service, %error, "failed to write a restore; keeping it in memory");
        }
    }

    /// Returns the restores of the hour before a time, newest first.
    pub fn restores_before(&self, service: &ServiceName, at: Timestamp) -> Vec<Change> {
        let all = self.read(service, |entry| entry.history.restores.clone());
        let mut all = all.unwrap_or_default();
        all.retain(|restore| (at.minus(RECENT_PERIOD)..at).contains(&restore.at));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_is_named_for_the_faults_of_the_next_hour_also_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let shop = ServiceName::new("shop").unwrap();
        let open = || Store::open(directory.path().to_owned());
        let at = Timestamp::from_secs;
        open().add_restore(&shop, "release_restore", "install shop 1 again", at(100));

        let named = |second| open().restores_before(&shop, at(second));
        assert_eq!(
            named(3700)[0].summary,
            "Hale's release_restore undid a change: install shop 1 again"
        );
        assert!(named(99).is_empty() && named(3701).is_empty());
    }
}
